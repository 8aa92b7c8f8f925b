//! `muster drain`.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_client::AsyncClient;

use crate::cli::Failure;
use crate::cli::output::print_line;
use crate::cli::output::table::printable;
use crate::cli::support::switchover;

const EXAMPLES: &str = "\
The processes keep running, and the member stays in the cluster. A drained member stays drained
when its agent restarts, and endpoints that register on it are drained too. Its workers give up
their shards, even if no other worker is left.

Examples:
  muster drain                 before maintenance
  muster drain --locks         also move its locks to the members that wait for them
  muster drain --off           afterwards
  muster drain --app web       only one endpoint, until --off or until a new process attaches it";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct DrainArgs {
    /// Undo the drain
    #[arg(long)]
    off: bool,

    /// Also move this member's locks to waiters on other members, and pass over its own waiters
    #[arg(long, conflicts_with_all = ["off", "app"])]
    locks: bool,

    /// Drain only this app
    #[arg(long, value_name = "APP", value_parser = NonEmptyStringValueParser::new())]
    app: Option<String>,
}

pub(crate) async fn run(client: &AsyncClient, args: &DrainArgs) -> Result<(), Failure> {
    match args.locks {
        true => client.drain_locks().await?,
        false => client.drain(args.app.as_deref(), !args.off).await?,
    }
    let status = client.status().await?;
    if args.locks {
        for lock in switchover::until_drained(client, &status.name).await? {
            let name = printable(&lock.name);
            print_line(format!(
                "{name} stays here until a waiter on another member can take it."
            ))?;
        }
    }
    let name = printable(args.app.as_ref().unwrap_or(&status.name));
    print_line(match args.off {
        true if status.draining => format!(
            "{name} stays unlisted, because its member is drained; undo that with `muster drain --off`."
        ),
        true => format!("{name} is no longer drained."),
        false => format!("{name} is drained; undo this with --off."),
    })
}
