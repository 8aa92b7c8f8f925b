//! `muster ledger`.

use std::io::Read;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use muster_client::{AsyncClient, LedgerOf};
use muster_swim::limits::LEDGER_BYTES;

use super::output::{Format, notice, say, say_json, say_lines, write};
use super::table::{Cell, Look, Table, Tone, printable};
use super::{Failure, OutputArgs};
use crate::shapes::{LeftLedger, LeftLedgers};

const EXAMPLES: &str = "\
A worker writes what it has in hand. When it dies, whoever takes over reads that, does it, and is
done with the ledger. It holds at most 64 KiB, and is kept for a day after its writer is gone.

Examples:
  echo 'jobs 4711 4712' | muster ledger put web    other members hold it when this returns
  muster ledger list                               whose writers are gone
  muster ledger get m3 web                         what m3 had in hand
  muster ledger done m3 web                        it is taken over";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct LedgerArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Write a ledger of this member, from standard input
    Put(PutArgs),
    /// Print what a member wrote last; of one that is gone nothing newer is written after that
    Get(WhichArgs),
    /// List the ledgers whose writers are gone, and that nobody has taken over
    List(ListArgs),
    /// Have nobody hold a ledger any more: what was in it is taken over
    Done(WhichArgs),
}

#[derive(Debug, Args)]
struct PutArgs {
    /// Its name; that of an app that is attached here: it belongs to the app
    #[arg(value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    name: String,

    /// How many other members are to hold it; all others where there are fewer
    #[arg(long, value_name = "N", default_value_t = 2)]
    copies: usize,

    /// Only in this life of the member
    #[arg(long, value_name = "INSTANCE")]
    instance: Option<u64>,

    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
struct ListArgs {
    /// Which; there is one choice so far
    #[arg(long, value_name = "STATE", default_value = "dead", value_parser = ["dead"])]
    state: String,

    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
struct WhichArgs {
    /// Who wrote it
    #[arg(value_name = "MEMBER", value_parser = NonEmptyStringValueParser::new())]
    member: String,

    /// Its name
    #[arg(value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    name: String,

    /// In this life of the member; without it the last that was left behind, or what is written now
    #[arg(long, value_name = "INSTANCE")]
    instance: Option<u64>,

    /// Of this attachment of the app of the same name; 0: written without one
    #[arg(long, value_name = "NUMBER")]
    attachment: Option<u64>,
}

impl WhichArgs {
    fn of(&self) -> LedgerOf<'_> {
        let mut of = LedgerOf::new(&self.member, &self.name);
        if let Some(instance) = self.instance {
            of = of.in_life(instance);
        }
        if let Some(attachment) = self.attachment {
            of = of.of_attachment(attachment);
        }
        of
    }
}

pub(super) async fn run(client: &AsyncClient, args: &LedgerArgs) -> Result<(), Failure> {
    match &args.action {
        Action::Put(args) => put(client, args).await,
        Action::Get(args) => {
            let ledger = client.ledger(&args.of()).await?;
            write(&ledger.body)
        }
        Action::List(args) => {
            let left = client.left_ledgers().await?;
            match args.output.output {
                Format::Json => say_json(&left),
                Format::Table => list(&left),
            }
        }
        Action::Done(args) => Ok(client.drop_ledger(&args.of()).await?),
    }
}

async fn put(client: &AsyncClient, args: &PutArgs) -> Result<(), Failure> {
    let mut body = Vec::new();
    // One byte more than may be is enough to be refused.
    let most = LEDGER_BYTES as u64 + 1;
    let read = std::io::stdin().take(most).read_to_end(&mut body);
    read.map_err(|error| Failure::Message(format!("standard input cannot be read: {error}")))?;
    let written = client.write_ledger(&args.name, &body, args.copies, args.instance);
    let written = written.await?;
    if args.output.output == Format::Json {
        return say_json(&written);
    }
    let others = match written.copies {
        0 => "no other member is there to hold it".to_owned(),
        1 => "1 other member holds it".to_owned(),
        many => format!("{many} other members hold it"),
    };
    say(format!("{}: {others}", printable(&args.name)))
}

fn list(left: &LeftLedgers) -> Result<(), Failure> {
    for silent in &left.silent {
        notice!("{} does not answer: it may know of more", printable(silent));
    }
    if left.ledgers.is_empty() {
        return say("No ledger is left behind.");
    }
    let headings = [
        "MEMBER",
        "LEDGER",
        "INSTANCE",
        "ATTACHMENT",
        "BYTES",
        "COPIES",
    ];
    let mut table = Table::new(&headings);
    for ledger in &left.ledgers {
        table.row(row(ledger));
    }
    say_lines(&table.lines(Look::of_stdout()))
}

fn row(ledger: &LeftLedger) -> Vec<Cell> {
    let attachment = match ledger.attachment {
        0 => "-".to_owned(),
        attachment => attachment.to_string(),
    };
    let copies = match ledger.copies {
        0 => Cell::new("lost", Tone::Bad),
        copies => Cell::plain(copies.to_string()),
    };
    vec![
        Cell::new(&ledger.member, Tone::Strong),
        Cell::new(&ledger.name, Tone::Strong),
        Cell::plain(ledger.instance.to_string()),
        Cell::plain(attachment),
        Cell::plain(ledger.bytes.to_string()),
        copies,
    ]
}
