//! `muster members`: lists the members.

use std::time::{Duration, SystemTime};

use clap::Args;
use muster_client::{AsyncClient, operations};

use crate::cli::output::table::{Cell, Style, Table, Tone};
use crate::cli::output::{Format, ago, apps, notice, print_json, print_lines, rtt, tags, tone_of};
use crate::cli::{Failure, OutputArgs};
use crate::shapes::{Member, STATES, Status};

const EXAMPLES: &str = "\
Examples:
  muster members --state suspect,unreachable
  muster members --tag zone=a --tag role=db
  muster members --app web
  muster members --consistent
  muster members --at-least 17 --timeout 1m
  muster members --output json | jq -r '.members[] | select(.state == \"alive\") | .addr'";

/// The time allowed for the response, in addition to the wait for `--at-least` or `--consistent`.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MembersArgs {
    /// Show only members in one of these states, separated by commas
    #[arg(long, value_delimiter = ',', value_parser = STATES)]
    state: Vec<String>,

    /// Show only the member with this name; can be repeated
    #[arg(long)]
    name: Vec<String>,

    /// Show only members with this tag; if a key is repeated, any of its values matches
    #[arg(long, value_name = "K=V", value_parser = crate::settings::literal::pair)]
    tag: Vec<(String, String)>,

    /// Show only members that run this app; if repeated, any of the apps matches
    #[arg(long)]
    app: Vec<String>,

    /// Wait until the agent has this view or a later one
    #[arg(long, value_name = "VIEW")]
    at_least: Option<u64>,

    /// Check with the coordinator first, so that the list includes every committed verdict
    #[arg(long)]
    consistent: bool,

    /// How long to wait for --at-least and --consistent, at most 5m
    #[arg(
        long, default_value = "10s", value_name = "DURATION",
        value_parser = humantime::parse_duration
    )]
    timeout: Duration,

    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &AsyncClient, args: &MembersArgs) -> Result<(), Failure> {
    let waits = args.at_least.is_some() || args.consistent;
    let patient = client.clone().with_timeout(RESPONSE_TIMEOUT + args.timeout);
    let client = if waits { &patient } else { client };
    let filter = filter(args);
    let filter: Vec<(&str, &str)> = filter
        .iter()
        .map(|(key, value)| (&**key, &**value))
        .collect();
    let answer = client.members(&filter).await?;
    match args.output.output {
        Format::Json => print_json(&answer),
        Format::Table => {
            let style = Style::of_stdout();
            print_lines(&table(&answer.members, SystemTime::now(), style).lines(style))?;
            let status: Status = client.ask(&operations::status()).await?;
            if status.quorum == "lost" {
                notice!(
                    "quorum is lost, so the verdicts shown may be out of date; see `muster status`"
                );
            }
            Ok(())
        }
    }
}

fn filter(args: &MembersArgs) -> Vec<(String, String)> {
    let mut query = Vec::new();
    if !args.state.is_empty() {
        query.push(("state".to_owned(), args.state.join(",")));
    }
    for name in &args.name {
        query.push(("name".to_owned(), name.clone()));
    }
    for (key, value) in &args.tag {
        query.push((format!("tag.{key}"), value.clone()));
    }
    for app in &args.app {
        query.push(("app".to_owned(), app.clone()));
    }
    if let Some(view) = args.at_least {
        query.push(("at_least".to_owned(), view.to_string()));
    }
    if args.consistent {
        query.push(("consistent".to_owned(), "true".to_owned()));
    }
    if args.at_least.is_some() || args.consistent {
        let timeout = humantime::format_duration(args.timeout).to_string();
        query.push(("timeout".to_owned(), timeout));
    }
    query
}

/// Builds the table. The columns VERDICT and VIEW are left out if the terminal is too narrow.
fn table(members: &[Member], now: SystemTime, style: Style) -> Table {
    let whole = table_with(members, now, true);
    if whole.fits(style) {
        return whole;
    }
    table_with(members, now, false)
}

fn table_with(members: &[Member], now: SystemTime, with_verdicts: bool) -> Table {
    let headings: &[&str] = match with_verdicts {
        true => &[
            "NAME", "ADDR", "STATE", "VERDICT", ">VIEW", ">SINCE", ">RTT", "~TAGS",
        ],
        false => &["NAME", "ADDR", "STATE", ">SINCE", ">RTT", "~TAGS"],
    };
    // The APPS column appears only if some member has an app.
    let with_apps = members.iter().any(|member| !member.apps.is_empty());
    let mut headings = headings.to_vec();
    if with_apps {
        headings.insert(headings.len() - 1, "APPS");
    }
    let mut table = Table::new(&headings);
    for member in members {
        let name = if member.is_self {
            format!("{} (self)", member.name)
        } else {
            member.name.clone()
        };
        let mut row = vec![
            Cell::new(name, Tone::Strong),
            Cell::plain(member.addr.to_string()),
            Cell::new(&member.state, tone_of(&member.state)),
        ];
        if with_verdicts {
            let verdict = member.verdict.as_deref();
            let view = verdict.map_or_else(|| "-".to_owned(), |_| member.view.to_string());
            let tone = tone_of(verdict.unwrap_or_default());
            row.extend([Cell::new(verdict.unwrap_or("-"), tone), Cell::plain(view)]);
        }
        row.extend([
            Cell::plain(ago(&member.since, now)),
            Cell::new(rtt(member.rtt_us), Tone::Faint),
        ]);
        if with_apps {
            row.push(Cell::plain(apps(&member.apps)));
        }
        row.push(Cell::plain(tags(&member.tags)));
        table.row(row);
    }
    table
}

#[cfg(test)]
mod tests;
