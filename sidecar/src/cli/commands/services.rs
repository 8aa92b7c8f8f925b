//! `muster services`.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_client::AsyncClient;
use muster_client::shapes::{Endpoint, Service};

use crate::cli::output::table::{Cell, Style, Table, Tone, printable};
use crate::cli::output::{notice, print_json, print_line, print_lines};
use crate::cli::{Failure, Format, OutputArgs};

const EXAMPLES: &str = "\
A failing endpoint is not listed in DNS or by the API. This command shows it, with the reason.

Examples:
  muster services                           count the endpoints of each service
  muster services web                       show where it runs
  muster services cache --key user:17       order the endpoints for a key; the first is its home
  muster services web --listed --output json | jq -r '.endpoints[].address'";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ServicesArgs {
    /// The service whose endpoints are shown
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: Option<String>,

    /// Only endpoints with this tag; can be repeated
    #[arg(long, value_name = "TAG")]
    tag: Vec<String>,

    /// Only the endpoints that clients are given
    #[arg(long)]
    listed: bool,

    /// Show the listed endpoints in rendezvous-hash order for this key
    #[arg(long, value_name = "KEY", requires = "name")]
    key: Option<String>,

    /// Show the endpoints in this member's zone first
    #[arg(long, requires = "name")]
    near: bool,

    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &AsyncClient, args: &ServicesArgs) -> Result<(), Failure> {
    let mut parameters: Vec<(&str, &str)> =
        args.tag.iter().map(|tag| ("tag", tag.as_str())).collect();
    parameters.extend(args.key.as_deref().map(|key| ("key", key)));
    parameters.extend((!args.listed && args.key.is_none()).then_some(("all", "true")));
    parameters.extend(args.near.then_some(("near", "true")));
    let Some(name) = &args.name else {
        let all = client.services(&parameters).await?;
        return match args.output.output {
            Format::Json => print_json(&all),
            Format::Table if all.services.is_empty() => {
                print_line("No services. Register one with `muster attach --port PORT -- CMD`.")
            }
            Format::Table => print_lines(&overview(&all.services).lines(Style::of_stdout())),
        };
    };
    let service = client.service(name, &parameters).await?;
    if service.stale {
        notice!(
            "this is the last known list: there is no quorum, and these members are unreachable"
        );
    }
    match args.output.output {
        Format::Json => print_json(&service),
        Format::Table if service.endpoints.is_empty() => print_line(format!(
            "No endpoint of {} was found; `muster services` lists the services.",
            printable(name)
        )),
        Format::Table => print_lines(&endpoints(&service).lines(Style::of_stdout())),
    }
}

fn overview(services: &[Service]) -> Table {
    let mut table = Table::new(&["SERVICE", ">LISTED", ">UNLISTED", "TAGS"]);
    for service in services {
        let unlisted = service
            .endpoints
            .iter()
            .filter(|endpoint| endpoint.health == "failing")
            .count();
        let listed = service.endpoints.len() - unlisted;
        let mut tags: Vec<String> = service
            .endpoints
            .iter()
            .flat_map(|endpoint| endpoint.tags.clone())
            .collect();
        tags.sort();
        tags.dedup();
        table.row([
            Cell::new(&service.name, Tone::Strong),
            Cell::new(
                listed.to_string(),
                if listed > 0 { Tone::Good } else { Tone::Bad },
            ),
            Cell::new(
                unlisted.to_string(),
                if unlisted > 0 {
                    Tone::Warning
                } else {
                    Tone::Plain
                },
            ),
            Cell::plain(words(&tags)),
        ]);
    }
    table
}

fn endpoints(service: &Service) -> Table {
    let mut table = Table::new(&["MEMBER", "APP", "ADDRESS", "HEALTH", "REASON", "TAGS"]);
    for endpoint in &service.endpoints {
        let tone = match &*endpoint.health {
            "passing" => Tone::Good,
            "failing" => Tone::Bad,
            _ => Tone::Warning,
        };
        table.row([
            Cell::new(&endpoint.member, Tone::Strong),
            Cell::plain(&endpoint.app),
            Cell::plain(endpoint.addr().to_string()),
            Cell::new(&endpoint.health, tone),
            Cell::plain(reason(endpoint)),
            Cell::plain(words(&endpoint.tags)),
        ]);
    }
    table
}

/// Why an endpoint has its health, without repeating that.
pub(crate) fn reason(endpoint: &Endpoint) -> String {
    let Endpoint {
        health,
        reason,
        note,
        ..
    } = endpoint;
    let parts = [
        (reason != health).then_some(&**reason),
        (!note.is_empty() && !reason.ends_with(note)).then_some(note),
        endpoint.retained.then_some("its agent is restarting"),
    ];
    match parts
        .into_iter()
        .flatten()
        .collect::<Vec<&str>>()
        .join(": ")
    {
        text if text.is_empty() => "-".to_owned(),
        text => text,
    }
}

fn words(tags: &[String]) -> String {
    if tags.is_empty() {
        "-".to_owned()
    } else {
        tags.join(" ")
    }
}
