//! `muster ring`: shows the local member's buddies and links.

use clap::Args;
use muster_client::AsyncClient;

use crate::cli::output::table::{Cell, Style, Table, Tone};
use crate::cli::output::{Format, print_json, print_lines, rtt, tone_of};
use crate::cli::{Failure, OutputArgs};
use crate::shapes::{Link, Neighbour, Rings};

const EXPLANATION: &str = "\
On each ring, this member probes its successor and is probed by its predecessor. One exchange proves
that both are alive. The neighbours on all rings are the member's buddies. A link is an idle TCP
connection to a buddy, which closes immediately if the buddy's process dies. While a link is down,
only probes monitor that buddy.

Example:
  muster ring --output json | jq -r '.buddies[]'";

#[derive(Debug, Args)]
#[command(after_help = EXPLANATION)]
pub(crate) struct RingArgs {
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &AsyncClient, args: &RingArgs) -> Result<(), Failure> {
    let rings = client.ring().await?;
    match args.output.output {
        Format::Json => print_json(&rings),
        Format::Table => {
            let mut lines = table(&rings).lines(Style::of_stdout());
            lines.push(String::new());
            lines.push(match rings.buddies.len() {
                0 => "No buddies: this member is alone.".to_owned(),
                count => format!("{count} buddies: {}", rings.buddies.join(", ")),
            });
            if !rings.links.is_empty() {
                lines.push(String::new());
                lines.extend(links(&rings.links).lines(Style::of_stdout()));
            }
            print_lines(&lines)
        }
    }
}

fn table(rings: &Rings) -> Table {
    let mut table = Table::new(&["RING", "NEIGHBOUR", "NAME", "~ADDR", "STATE", ">RTT"]);
    for ring in &rings.rings {
        for (role, neighbour) in [
            ("predecessor", &ring.predecessor),
            ("successor", &ring.successor),
        ] {
            table.row(row(ring.ring, role, neighbour.as_ref()));
        }
    }
    table
}

fn links(links: &[Link]) -> Table {
    let mut table = Table::new(&["LINK", "OPENED BY", "STATE", "~SINCE", "~AGAIN"]);
    for link in links {
        let tone = match link.state.as_ref() {
            "up" => Tone::Good,
            "down" => Tone::Warning,
            _ => Tone::Plain,
        };
        table.row(vec![
            Cell::new(&link.name, Tone::Strong),
            Cell::plain(if link.ours {
                "this member"
            } else {
                "the other"
            }),
            Cell::new(&link.state, tone),
            Cell::plain(&link.since),
            Cell::plain(link.again.as_deref().unwrap_or("-")),
        ]);
    }
    table
}

fn row(ring: usize, role: &str, neighbour: Option<&Neighbour>) -> Vec<Cell> {
    let mut cells = vec![Cell::plain(ring.to_string()), Cell::plain(role)];
    match neighbour {
        None => cells.extend(["-"; 4].map(Cell::plain)),
        Some(neighbour) => cells.extend([
            Cell::new(&neighbour.name, Tone::Strong),
            Cell::plain(neighbour.addr.to_string()),
            Cell::new(&neighbour.state, tone_of(&neighbour.state)),
            Cell::new(rtt(neighbour.rtt_us), Tone::Faint),
        ]),
    }
    cells
}

#[cfg(test)]
mod tests;
