//! `muster remove`: asks the coordinator to remove a member.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_client::AsyncClient;

use crate::cli::Failure;
use crate::cli::output::print_line;
use crate::cli::output::table::printable;

const EXAMPLES: &str = "\
Failed members are removed automatically; use this command if you do not want to wait. It asks the
coordinator, and returns once the removal is committed. A removed member that is still alive rejoins
as a new instance. The coordinator cannot be removed, even with --force: run `muster leave` on its
host, or stop it so that its successor removes it.

A dead member stays critical in Consul's API and among the Prometheus targets, and `muster doctor`
warns about it, until it returns, is forgotten, or is removed with this command.

Examples:
  muster remove n3
  muster remove n3 --force";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RemoveArgs {
    /// Name of the member
    #[arg(value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    name: String,

    /// Remove the member even if it responds, unless it is the coordinator
    #[arg(long)]
    force: bool,
}

pub(crate) async fn run(client: &AsyncClient, args: &RemoveArgs) -> Result<(), Failure> {
    let removed = client.remove(&args.name, args.force).await?;
    let name = printable(&removed.name);
    print_line(format!("Removed {name} in view {}.", removed.view))
}
