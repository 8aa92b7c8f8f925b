//! `muster remove`: asks the coordinator to remove members.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_client::{AsyncClient, Error};

use crate::cli::Failure;
use crate::cli::output::table::printable;
use crate::cli::output::{notice, print_line};
use crate::history::{millis_of, parse_time};

const EXAMPLES: &str = "\
Failed members are removed automatically; use this command if you do not want to wait. It asks the
coordinator, and returns once the removal is committed. A removed member that is still alive rejoins
as a new instance. The coordinator cannot be removed, even with --force: run `muster leave` on its
host, or stop it so that its successor removes it. If one member is refused, the others are still
removed, and the exit status is 1.

A dead member stays critical in Consul's API and among the Prometheus targets, and `muster doctor`
warns about it, until it returns, is forgotten, or is retired with this command. A member with the
setting `ephemeral` needs no removal.

Examples:
  muster remove n3 n4
  muster remove n3 --force
  muster remove --dead-for 1h";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RemoveArgs {
    /// Names of the members
    #[arg(
        value_name = "NAME",
        value_parser = NonEmptyStringValueParser::new(),
        required_unless_present = "dead_for"
    )]
    names: Vec<String>,

    /// Remove the members even if they respond, except the coordinator
    #[arg(long)]
    force: bool,

    /// Remove all members that have been dead, or unreachable outside the view, for this long
    #[arg(
        long,
        value_name = "DURATION",
        value_parser = humantime::parse_duration,
        conflicts_with_all = ["names", "force"]
    )]
    dead_for: Option<Duration>,
}

pub(crate) async fn run(client: &AsyncClient, args: &RemoveArgs) -> Result<(), Failure> {
    let names = match args.dead_for {
        Some(time) => dead_for(client, time).await?,
        None => args.names.iter().cloned().collect(),
    };
    if names.is_empty() {
        notice!("no member has been dead for that long, except those that are already removed");
    }
    let mut is_any_refused = false;
    for name in &names {
        match client.remove(name, args.force).await {
            Ok(removed) => {
                let name = printable(&removed.name);
                print_line(format!("Removed {name} in view {}.", removed.view))?;
            }
            Err(error) if concerns_one_member(&error) => {
                notice!("{}", Failure::from(error));
                is_any_refused = true;
            }
            Err(error) => return Err(error.into()),
        }
    }
    Failure::unless_zero(u8::from(is_any_refused))
}

/// Any other error, such as a missing quorum, would be repeated for each name.
fn concerns_one_member(error: &Error) -> bool {
    error.is_problem("no-such-member") || error.is_problem("still-alive")
}

async fn dead_for(client: &AsyncClient, time: Duration) -> Result<BTreeSet<String>, Failure> {
    let removed = client.status().await?.removed;
    let members = client.members(&[]).await?.members;
    // A member that fails again while it awaits readmission gets no second verdict.
    let dead = members.into_iter().filter(|member| {
        member.state == "dead" || member.state == "unreachable" && member.verdict.is_none()
    });
    let now = millis_of(SystemTime::now());
    let due = dead.filter(|member| {
        let since = parse_time(&member.since).unwrap_or(now);
        Duration::from_millis(now.saturating_sub(since)) >= time && !removed.contains(&member.name)
    });
    Ok(due.map(|member| member.name).collect())
}
