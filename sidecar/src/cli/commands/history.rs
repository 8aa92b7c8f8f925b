//! `muster history`.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_client::AsyncClient;
use muster_client::shapes::{History, Incident, Member};

use crate::cli::output::table::{Style, Tone, printable};
use crate::cli::output::{notice, print_json, print_lines};
use crate::cli::support::moments::time;
use crate::cli::{Failure, Format, OutputArgs};

/// The most incidents that `muster explain` adds.
const EXPLAINED: &str = "10";

const EXAMPLES: &str = "\
Each line is an incident, oldest first, with its effects below it. Times are in UTC.

Examples:
  muster history --since 12h
  muster history --since '2026-01-02 03:00' --until '2026-01-02 04:00' --all
  muster history --lock scheduler
  muster history --member db3 --output json | jq -r '.incidents[].type'";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct HistoryArgs {
    /// Start of the range, as for journalctl: 2h, yesterday, 03:00, @1767322800, or a date with an
    /// optional time and zone. A date without a zone is in UTC, and the other forms are local
    #[arg(long, value_name = "TIME", value_parser = time, allow_hyphen_values = true)]
    since: Option<String>,

    /// End of the range, in the same forms
    #[arg(long, value_name = "TIME", value_parser = time, allow_hyphen_values = true)]
    until: Option<String>,

    /// Only the incidents of this member
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    member: Option<String>,

    /// Only the incidents of this service or app
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    service: Option<String>,

    /// Only the failures and moves of this lock
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    lock: Option<String>,

    /// Only the failures and moves of this shard group
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    group: Option<String>,

    /// Also show routine changes, such as joins, deploys and graceful stops
    #[arg(long)]
    all: bool,

    /// Show at most the newest N incidents
    #[arg(long, value_name = "N", default_value_t = 1000)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100_000))]
    limit: u32,

    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &AsyncClient, args: &HistoryArgs) -> Result<(), Failure> {
    if args.until.is_some() && args.since > args.until {
        notice!("--since is later than --until; swap them");
        return Err(Failure::Ended(2));
    }
    let has_routine = args.all || args.lock.is_some() || args.group.is_some();
    let parameters = [
        ("from", &args.since),
        ("to", &args.until),
        ("member", &args.member),
        ("service", &args.service),
        ("lock", &args.lock),
        ("group", &args.group),
        ("routine", &Some(has_routine.to_string())),
        ("limit", &Some(args.limit.to_string())),
    ];
    let given = (parameters.iter()).filter_map(|(key, value)| Some((*key, value.as_deref()?)));
    let history = client.history(&given.collect::<Vec<_>>()).await?;
    if args.output.output == Format::Json {
        return print_json(&history);
    }
    let mut lines = incident_lines(&history, Style::of_stdout());
    if lines.is_empty() {
        lines.push("No incidents.".to_owned());
    }
    print_lines(&lines)?;
    if history.incidents.is_empty() && (args.since.is_some() || args.until.is_some()) {
        let (from, to) = (args.since.as_deref(), args.until.as_deref());
        notice!(
            "searched from {} to {}, in UTC",
            from.unwrap_or("the beginning"),
            to.unwrap_or("now")
        );
    }
    for limit in limits(&history, args.since.as_deref()) {
        notice!("{limit}");
    }
    Ok(())
}

/// What the history may lack.
fn limits(history: &History, from: Option<&str>) -> Vec<String> {
    let mut limits = Vec::new();
    if history.truncated {
        limits.push("there are older incidents; use --until or --limit".to_owned());
    } else if from.is_none_or(|from| from < history.since.as_str()) {
        limits.push(format!("the history begins at {}", history.since));
    }
    let gaps = history.gaps.iter();
    limits.extend(gaps.map(|gap| format!("nothing is known from {} to {}", gap.from, gap.to)));
    if !history.silent.is_empty() {
        let names = printable(&history.silent.join(", "));
        limits.push(format!(
            "the records of these voters may be missing: {names}"
        ));
    }
    if !history.stored {
        let advice = "it has no data directory, or cannot write to it";
        limits.push(format!(
            "this agent will forget its history when it stops: {advice}"
        ));
    }
    limits
}

/// One line for each incident, oldest first, with its effects below it.
fn incident_lines(history: &History, style: Style) -> Vec<String> {
    let all = || history.incidents.iter().rev();
    let width = all().map(|of| of.what.len()).fold(13, usize::max);
    let line = |incident: &Incident, indent: &str| {
        let tone = if incident.failure {
            Tone::Bad
        } else {
            Tone::Plain
        };
        let what = style.paint(&format!("{:<width$}", printable(&incident.what)), tone);
        let (start, summary) = (&incident.start, printable(&incident.summary));
        format!("{start}  {what} {indent}{summary}")
    };
    let ids: std::collections::BTreeSet<_> = all().map(|incident| &incident.id).collect();
    let (effects, causes): (Vec<_>, Vec<_>) =
        all().partition(|of| of.cause.as_ref().is_some_and(|id| ids.contains(id)));
    let mut lines = Vec::new();
    for incident in causes {
        lines.push(line(incident, ""));
        let own = effects
            .iter()
            .filter(|of| of.cause.as_ref() == Some(&incident.id));
        lines.extend(own.map(|effect| line(effect, "- ")));
    }
    lines
}

/// The latest incidents of a member, a lock or a shard group.
pub(crate) async fn latest(client: &AsyncClient, filter: (&str, &str)) -> Option<History> {
    let routine = (
        "routine",
        if filter.0 == "member" {
            "false"
        } else {
            "true"
        },
    );
    let parameters = [filter, routine, ("limit", EXPLAINED)];
    client.history(&parameters).await.ok()
}

/// The section that `muster explain` ends with.
pub(crate) fn section(history: Option<&History>) -> Vec<String> {
    let Some(history) = history.filter(|history| !history.incidents.is_empty()) else {
        return Vec::new();
    };
    let lines = incident_lines(history, Style::of_stdout());
    let heading = format!(
        "HISTORY since {}; `muster history` shows more",
        history.since
    );
    let lines = lines.into_iter().map(|line| format!("  {line}"));
    [String::new(), heading].into_iter().chain(lines).collect()
}

/// Whether the history has the end of this instance. If not, this agent did not see it.
pub(crate) async fn has_end_of(client: &AsyncClient, member: &Member) -> bool {
    let parameters = [("member", &*member.name), ("routine", "true")];
    let Ok(history) = client.history(&parameters).await else {
        return false;
    };
    let mut records = history.incidents.iter().flat_map(|of| &of.records);
    records.any(|record| {
        matches!(&*record.kind, "member-dead" | "member-left")
            && (&record.member, record.instance) == (&member.name, Some(member.instance))
            && member.since <= record.time
    })
}
