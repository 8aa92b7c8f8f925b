//! The results of checks, and how the report is printed.

use serde::Serialize;

use crate::cli::output::table::{Style, Tone, printable};

/// The severity of a finding, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Grade {
    Ok,
    Warn,
    Fail,
}

/// One line of the report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    /// The name of the check.
    pub(super) check: &'static str,
    pub(super) grade: Grade,
    /// What the check observed.
    pub(super) found: String,
    /// The recommended action, unless the grade is `Ok`.
    pub(super) advice: Option<String>,
}

/// All findings.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    /// The worst grade among the findings.
    pub(super) grade: Grade,
    pub(super) findings: Vec<Finding>,
}

impl Finding {
    pub(super) fn ok(check: &'static str, found: impl Into<String>) -> Finding {
        Finding {
            check,
            grade: Grade::Ok,
            found: found.into(),
            advice: None,
        }
    }

    pub(super) fn warn(
        check: &'static str,
        found: impl Into<String>,
        advice: impl Into<String>,
    ) -> Finding {
        Finding {
            grade: Grade::Warn,
            advice: Some(advice.into()),
            ..Finding::ok(check, found)
        }
    }

    pub(super) fn fail(
        check: &'static str,
        found: impl Into<String>,
        advice: impl Into<String>,
    ) -> Finding {
        Finding {
            grade: Grade::Fail,
            ..Finding::warn(check, found, advice)
        }
    }
}

impl Grade {
    fn label(self) -> (&'static str, Tone) {
        match self {
            Grade::Ok => ("ok", Tone::Good),
            Grade::Warn => ("warn", Tone::Warning),
            Grade::Fail => ("fail", Tone::Bad),
        }
    }
}

impl Report {
    pub(super) fn new(findings: Vec<Finding>) -> Report {
        let worst = findings.iter().map(|finding| finding.grade).max();
        Report {
            grade: worst.unwrap_or(Grade::Ok),
            findings,
        }
    }

    /// Formats each finding as `fail  udp        n2: ...` with its advice below, then the totals.
    pub(super) fn lines(&self, style: Style) -> Vec<String> {
        let mut lines = Vec::new();
        for finding in &self.findings {
            let (label, tone) = finding.grade.label();
            let label = style.paint(&format!("{label:<4}"), tone);
            let check = style.paint(&format!("{:<9}", finding.check), Tone::Strong);
            lines.push(format!("{label}  {check}  {}", printable(&finding.found)));
            if let Some(advice) = &finding.advice {
                lines.push(format!("{:17}-> {}", "", printable(advice)));
            }
        }
        let count = |grade| {
            let with = self
                .findings
                .iter()
                .filter(|finding| finding.grade == grade);
            with.count()
        };
        lines.push(String::new());
        lines.push(format!(
            "{} ok, {} warn, {} fail",
            count(Grade::Ok),
            count(Grade::Warn),
            count(Grade::Fail)
        ));
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::{Finding, Grade, Report};
    use crate::cli::output::table::Style;

    #[test]
    fn report_shows_findings_advice_totals_and_the_worst_grade() {
        let report = Report::new(vec![
            Finding::ok("clock", "fine"),
            Finding::warn("mtu", "n2: \u{1b}1000 bytes", "raise it"),
        ]);
        assert_eq!(report.grade, Grade::Warn);
        assert_eq!(
            report.lines(Style::PLAIN),
            [
                "ok    clock      fine",
                "warn  mtu        n2: \u{fffd}1000 bytes",
                "                 -> raise it",
                "",
                "1 ok, 1 warn, 0 fail",
            ]
        );
        assert!(Grade::Fail > Grade::Warn && Grade::Warn > Grade::Ok);
        assert_eq!(Report::new(Vec::new()).grade, Grade::Ok);
    }
}
