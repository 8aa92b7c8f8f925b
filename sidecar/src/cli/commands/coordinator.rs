//! `muster coordinator`: shows the elected leader and its epoch.

use std::time::Duration;

use clap::Args;
use muster_client::AsyncClient;

use crate::cli::output::table::{Cell, Style, Table, Tone};
use crate::cli::output::{Format, print_json, print_lines};
use crate::cli::{Failure, OutputArgs};
use crate::shapes::Coordinator;

const EXAMPLES: &str = "\
The epoch is a fencing token: it only increases, and no two coordinators have the same epoch. Store
it with each write, and reject writes with an older epoch. Read it once, when the local member
becomes the coordinator, and use it for that whole term. Reading it again before each write defeats
the fencing. Epochs are not comparable between two clusters that `muster recover` has split.

LEASE is how long the coordinator may keep deciding without hearing from the other voters. It is
shown only on the coordinator itself.

Examples:
  muster coordinator
  muster coordinator --wait --timeout 1m
  muster coordinator --output json | jq .epoch";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CoordinatorArgs {
    /// Wait until there is a coordinator
    #[arg(long)]
    wait: bool,

    /// How long to wait, at most 5m
    #[arg(
        long, requires = "wait", default_value = "30s", value_name = "DURATION",
        value_parser = humantime::parse_duration
    )]
    timeout: Duration,

    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &AsyncClient, args: &CoordinatorArgs) -> Result<(), Failure> {
    let wait = args.wait.then_some(args.timeout);
    let coordinator = client.coordinator(wait).await?;
    match args.output.output {
        Format::Json => print_json(&coordinator),
        Format::Table => print_lines(&table(&coordinator).lines(Style::of_stdout())),
    }
}

fn table(coordinator: &Coordinator) -> Table {
    let mut table = Table::new(&["NAME", "ADDR", ">EPOCH", ">LEASE"]);
    let mark = if coordinator.is_self { " (self)" } else { "" };
    let dash = || "-".to_owned();
    table.row([
        Cell::new(format!("{}{mark}", coordinator.name), Tone::Strong),
        Cell::plain(coordinator.addr.map_or_else(dash, |addr| addr.to_string())),
        Cell::plain(coordinator.epoch.to_string()),
        Cell::plain(
            coordinator
                .lease_ms
                .map_or_else(dash, |lease| format!("{lease} ms")),
        ),
    ]);
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_shows_coordinator_epoch_and_lease() {
        let parse = |json| serde_json::from_str(json).expect("valid coordinator JSON");
        let itself =
            parse(r#"{"name":"n1","addr":"127.0.0.1:7001","epoch":3,"lease_ms":2100,"self":true}"#);
        assert_eq!(
            table(&itself).lines(Style::PLAIN),
            [
                "NAME       ADDR            EPOCH    LEASE",
                "n1 (self)  127.0.0.1:7001      3  2100 ms",
            ]
        );
        let other = parse(r#"{"name":"n1","addr":null,"epoch":3,"lease_ms":null,"self":false}"#);
        assert_eq!(
            table(&other).lines(Style::PLAIN)[1],
            "n1    -         3      -"
        );
    }
}
