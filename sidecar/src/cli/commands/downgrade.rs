//! `muster downgrade`: prepares the cluster for the previous release.

use std::time::Duration;

use clap::Args;
use muster_client::{AsyncClient, operations};
use muster_swim::limits;

use crate::cli::Failure;
use crate::cli::output::print_line;
use crate::cli::output::table::printable;

const EXAMPLES: &str = "\
Run this on one member of release 0.8 before you install 0.7 on any. It lowers the cluster version,
and waits until the members have converted their data directories. Programs keep running, and it is
safe to repeat.

The version stays low until you run `muster downgrade --cancel`, even after another upgrade.

Examples:
  muster downgrade
  muster downgrade --cancel";

/// Such an agent would prepare for 0.6, which cuts off the members of 0.8.
const EARLIER_AGENT: &str = "this agent runs an earlier release than this command: to prepare for \
    release 0.7, run `muster downgrade` on a member of 0.8. To go back further, use the `muster` \
    of the agent's own release";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct DowngradeArgs {
    /// Let the cluster version rise again
    #[arg(long)]
    cancel: bool,

    /// How long to wait for the members to confirm
    #[arg(
        long, default_value = "30s", value_name = "DURATION", conflicts_with = "cancel",
        value_parser = humantime::parse_duration
    )]
    timeout: Duration,
}

pub(crate) async fn run(client: &AsyncClient, args: &DowngradeArgs) -> Result<(), Failure> {
    if args.cancel {
        client.ask(&operations::cancel_downgrade()).await?;
        return print_line(
            "The cluster version is not held. It rises once all members allow that.",
        );
    }
    if client.status().await?.protocol < limits::PROTOCOL {
        return Err(Failure::Message(EARLIER_AGENT.to_owned()));
    }
    let downgrade = client.ask(&operations::downgrade(args.timeout)).await?;
    let version = downgrade.cluster_version;
    print_line(format!(
        "The cluster version is held at {version} until `muster downgrade --cancel`."
    ))?;
    if downgrade.absent.is_empty() {
        return print_line("You can now install release 0.7, on one host at a time.");
    }
    Err(Failure::Message(format!(
        "these members are absent: {}. Release 0.7 may refuse their data directories, so start \
         them with 0.8 or retire them with `muster remove`, and repeat `muster downgrade`",
        printable(&downgrade.absent.join(", "))
    )))
}
