//! `muster downgrade`: prepares the cluster for the previous release.

use std::time::Duration;

use clap::Args;
use muster_client::{AsyncClient, operations};

use crate::cli::Failure;
use crate::cli::output::print_line;
use crate::cli::output::table::printable;

const EXAMPLES: &str = "\
Run this on one member of release 0.6 before you install 0.5 on any. It lowers the cluster version,
and waits until the members have converted their data directories. Programs keep running, and it is
safe to repeat. It is refused while a member has more tags and services than 0.5 can hold.
It deletes the ledgers of locks, which 0.5 lacks.

The version stays low until you run `muster downgrade --cancel`, even after another upgrade.

Examples:
  muster downgrade
  muster downgrade --cancel";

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
    let downgrade = client.ask(&operations::downgrade(args.timeout)).await?;
    let version = downgrade.cluster_version;
    if !downgrade.held {
        return print_line(format!(
            "There is nothing to prepare: the coordinator runs release 0.5.\n\
             The cluster version is {version}, and still rises if all members are upgraded."
        ));
    }
    print_line(format!(
        "The cluster version is held at {version} until `muster downgrade --cancel`.\n\
         Any ledgers of locks are deleted, because release 0.5 has none.\n\
         You can now install release 0.5, on one host at a time."
    ))?;
    if downgrade.absent.is_empty() {
        return Ok(());
    }
    print_line(format!(
        "These members are absent: {}.\n\
         Release 0.5 may refuse their data directories until they have rejoined once with 0.6.",
        printable(&downgrade.absent.join(", "))
    ))
}
