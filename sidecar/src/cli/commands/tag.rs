//! `muster tag`: lists and changes the local member's tags.

use clap::{Args, Subcommand};
use muster_client::shapes::TagChanges;
use muster_client::{AsyncClient, operations};

use crate::cli::output::table::{Cell, Style, Table, Tone};
use crate::cli::output::{Format, print_json, print_line, print_lines};
use crate::cli::{Failure, OutputArgs};
use crate::settings::literal::pair;

const EXAMPLES: &str = "\
Tags are key-value pairs that all members see in `muster members`. A member can have up to 64 tags,
with a total size of 1 KiB. Changes survive a restart of the agent, but not a reboot of the host.
Put permanent tags in the settings. A command changes all of its tags, or none.

Examples:
  muster tag set zone=a role=db
  muster tag remove role
  muster tag list";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct TagArgs {
    #[command(subcommand)]
    command: TagCommand,
}

#[derive(Debug, Subcommand)]
enum TagCommand {
    /// List the tags of this member, and whether each is from the settings or the API
    List(OutputArgs),
    /// Set one or more tags
    Set {
        /// Tags to set; a value may be empty
        #[arg(required = true, value_name = "K=V", value_parser = pair)]
        tags: Vec<(String, String)>,
    },
    /// Remove one or more tags
    Remove {
        /// Keys of the tags to remove
        #[arg(required = true, value_name = "K")]
        keys: Vec<String>,
    },
}

pub(crate) async fn run(client: &AsyncClient, args: &TagArgs) -> Result<(), Failure> {
    let mut changes = TagChanges::default();
    match &args.command {
        TagCommand::List(output) => return list(client, output.output).await,
        TagCommand::Set { tags } => changes.set.extend(tags.iter().cloned()),
        TagCommand::Remove { keys } => changes.remove.clone_from(keys),
    }
    // An agent of release 0.7 changes only one tag at a time.
    match (&Vec::from_iter(&changes.set)[..], &changes.remove[..]) {
        ([(key, value)], []) => client.set_tag(key, value).await?,
        ([], [key]) => client.remove_tag(key).await?,
        _ => client.change_tags(&changes).await?,
    };
    Ok(())
}

async fn list(client: &AsyncClient, format: Format) -> Result<(), Failure> {
    let member = client.member(&client.status().await?.name).await?;
    if format == Format::Json {
        return print_json(&member.tags);
    }
    if member.tags.is_empty() {
        return print_line(format!(
            "{} has no tags; set one with `muster tag set K=V`.",
            member.name
        ));
    }
    let mut table = Table::new(&["KEY", "VALUE", "SOURCE"]);
    for tag in client.ask(&operations::tags()).await?.tags {
        table.row([
            Cell::new(&tag.key, Tone::Strong),
            Cell::plain(&tag.value),
            Cell::plain(&*tag.source),
        ]);
    }
    print_lines(&table.lines(Style::of_stdout()))
}
