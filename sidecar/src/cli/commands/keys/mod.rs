//! `muster keys`: generates keys, lists them, and changes those of a running cluster.

mod rotate;
mod show;
#[cfg(test)]
mod tests;

use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueHint};
use muster_client::{AsyncClient, Error};
use muster_swim::{Key, KeyId};
use serde::Serialize;
use zeroize::Zeroizing;

use crate::agent;
use crate::cli::output::table::Style;
use crate::cli::output::{Format, print_json, print_line, print_lines};
use crate::cli::{Failure, OutputArgs, with_client};
use crate::clock::Clock;
use crate::settings;
use crate::shapes::Keys;

const EXAMPLES: &str = "\
Examples:
  muster keys generate /etc/muster/keys      write a new key to a new file with mode 0600
  muster keys list                           list the cluster's keys, and which members have them
  muster keys list /etc/muster/keys          list the keys in a file; the first one encrypts
  muster keys rotate                         replace the cluster's key without downtime

`rotate` has three steps, and all members finish each step before the next begins: add the new key,
encrypt with it, and remove the old key. The old key still decrypts while a member that is offline
needs it, or for --grace. If a rotation is interrupted or fails, run it again to resume it.
`add`, `use` and `remove` perform the same steps one at a time.

Never pass a key as an argument: `add` and `rotate` read it from a file, or from standard input with
`-`. Keys are shown by their ids, which reveal nothing about them. Each agent saves the new keys to
its own key file, so it needs permission to replace that file.";

/// The maximum number of bytes read from standard input.
const FILE_BYTES: u64 = 16 * 1024;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct KeysArgs {
    #[command(subcommand)]
    command: KeysCommand,
}

#[derive(Debug, Subcommand)]
enum KeysCommand {
    /// Generate a cluster key
    Generate {
        /// File to create [default: print the key]
        #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
        file: Option<PathBuf>,
        /// Do nothing if the file exists, instead of failing
        #[arg(long, requires = "file")]
        if_missing: bool,
    },
    /// List the ids of the keys in the cluster or in a file
    List {
        /// Key file to list [default: query the agent]
        #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
        file: Option<PathBuf>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Install a key on all members, for decryption only
    Add {
        /// File that contains exactly one key; `-` reads it from standard input
        #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
        file: PathBuf,
    },
    /// Make all members encrypt with a key that is already installed on all of them
    Use {
        /// Id of the key, as shown by `muster keys list`
        #[arg(value_name = "ID")]
        id: String,
    },
    /// Remove a key that is no longer used for encryption from all members
    Remove {
        /// Id of the key, as shown by `muster keys list`
        #[arg(value_name = "ID")]
        id: String,
        #[command(flatten)]
        grace: Grace,
        /// Remove it even if a member may still need it or does not respond
        #[arg(long)]
        force: bool,
    },
    /// Replace the key on all members, or resume an interrupted rotation
    Rotate {
        /// File that contains the new key; `-` reads it from standard input [default: the agent
        /// generates a key, and never prints it]
        #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
        file: Option<PathBuf>,
        #[command(flatten)]
        grace: Grace,
        /// How long each step waits for all members
        #[arg(
            long, default_value = "1m", value_name = "DURATION",
            value_parser = humantime::parse_duration
        )]
        timeout: Duration,
    },
}

#[derive(Debug, Args)]
struct Grace {
    /// How long a removed key still decrypts, at most 30d [default: the agent's --key-grace, or
    /// else while an offline member needs it, for up to a day]
    #[arg(long, value_name = "DURATION", value_parser = parse_grace)]
    grace: Option<Duration>,
}

#[derive(Serialize)]
struct Listed {
    id: String,
    primary: bool,
    forgotten_in_s: Option<u64>,
}

pub(crate) fn run(socket: Option<&Path>, args: &KeysArgs) -> Result<(), Failure> {
    match &args.command {
        KeysCommand::Generate {
            file: Some(file),
            if_missing: true,
        } if file.is_file() => Ok(()),
        KeysCommand::Generate { file, .. } => generate(file.as_ref()),
        KeysCommand::List {
            file: Some(file),
            output,
        } => list_file(file, output.output),
        KeysCommand::List { file: None, output } => {
            with_client(socket, async |client| list(client, output.output).await)
        }
        KeysCommand::Add { file } => {
            let key = read_one(file)?;
            with_client(socket, async |client| add(client, &key).await)
        }
        KeysCommand::Use { id: given } => {
            let id = id(given)?;
            with_client(socket, async |client| {
                show(&client.use_key(&id).await?, Format::Table)
            })
        }
        KeysCommand::Remove {
            id: given,
            grace,
            force,
        } => {
            let id = id(given)?;
            with_client(socket, async |client| {
                let keys = client.remove_key(&id, grace.grace, *force).await?;
                show(&keys, Format::Table)
            })
        }
        KeysCommand::Rotate {
            file,
            grace,
            timeout,
        } => {
            let key = file.as_deref().map(read_one).transpose()?;
            let rotation = rotate::Rotation {
                key,
                grace: grace.grace,
                timeout: *timeout,
            };
            with_client(socket, async |client| rotation.run(client).await)
        }
    }
}

/// Rejects a secret key that was passed as an argument, where it is visible in the process list.
/// This is not a clap value parser, because clap would repeat the key in its error message.
fn check_no_secret(text: &str, what: &str) -> Result<(), Failure> {
    if !settings::is_secret(text) {
        return Ok(());
    }
    Err(Failure::Message(format!(
        "expected {what}, but got a secret key, which other users may have seen in the process \
         list; do not use this key, and generate a new one with `muster keys generate FILE`"
    )))
}

fn check_file(path: &Path) -> Result<(), Failure> {
    check_no_secret(&path.to_string_lossy(), "a file name")
}

fn id(text: &str) -> Result<String, Failure> {
    check_no_secret(text, "a key id")?;
    let id: Result<KeyId, _> = text.parse();
    id.map(|id| id.to_string())
        .map_err(|error| Failure::Message(error.to_string()))
}

fn parse_grace(text: &str) -> Result<Duration, String> {
    let grace = settings::key_grace(text);
    grace.ok_or_else(|| "expected a duration from 0s to 30d, such as 12h or 1d".to_owned())
}

fn generate(file: Option<&PathBuf>) -> Result<(), Failure> {
    file.map_or(Ok(()), |path| check_file(path))?;
    let key = agent::generate_key()
        .map_err(|error| Failure::Message(format!("cannot generate a key: {error}")))?;
    let Some(path) = file else {
        return print_line(key.reveal().as_str());
    };
    let text = Zeroizing::new(format!("{}\n", *key.reveal()));
    let mut options = std::fs::OpenOptions::new();
    let opened = options.write(true).create_new(true).mode(0o600).open(path);
    let written = opened.and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()
    });
    written.map_err(|error| {
        let path = path.display();
        Failure::Message(format!(
            "cannot create {path}: {error}; an existing file is never overwritten"
        ))
    })?;
    print_line(format!("wrote key {} to {}", key.id(), path.display()))
}

/// Reads exactly one key from a file, or from standard input if `path` is `-`.
fn read_one(path: &Path) -> Result<Key, Failure> {
    check_file(path)?;
    let clock = Clock::start();
    let ring = if path == Path::new("-") {
        let mut text = Zeroizing::new(String::with_capacity(FILE_BYTES as usize + 1));
        let read = std::io::stdin().take(FILE_BYTES).read_to_string(&mut text);
        read.map_err(|error| Failure::Message(format!("cannot read standard input: {error}")))?;
        agent::parse_keys(Path::new("standard input"), &text, &clock).map(|parsed| parsed.ring)
    } else {
        agent::read_keys(path, &clock)
    };
    let ring = ring.map_err(|error| Failure::Message(error.to_string()))?;
    let mut keys = ring.keys();
    match (keys.next(), keys.count()) {
        (Some(key), 0) => Ok(key.clone()),
        (_, more) => Err(Failure::Message(format!(
            "{} contains {} keys; use a file that contains only the new key",
            path.display(),
            more + 1
        ))),
    }
}

async fn list(client: &AsyncClient, format: Format) -> Result<(), Failure> {
    show(&client.keys().await?, format)
}

async fn add(client: &AsyncClient, key: &Key) -> Result<(), Failure> {
    let keys = add_key(client, Some(key)).await?;
    show(&keys, Format::Table)
}

/// Without a key, the agent generates one. The key's text is zeroized after the request.
async fn add_key(client: &AsyncClient, key: Option<&Key>) -> Result<Keys, Error> {
    let text = key.map(Key::reveal);
    let text = text.as_ref().map(|text| text.as_str());
    client.add_key(text).await
}

fn show(keys: &Keys, format: Format) -> Result<(), Failure> {
    match format {
        Format::Json => print_json(keys),
        Format::Table => print_lines(&show::lines(keys, Style::of_stdout())),
    }
}

fn list_file(path: &Path, format: Format) -> Result<(), Failure> {
    check_file(path)?;
    let clock = Clock::start();
    let ring =
        agent::read_keys(path, &clock).map_err(|error| Failure::Message(error.to_string()))?;
    let listed: Vec<Listed> = ring
        .infos()
        .enumerate()
        .map(|(at, info)| Listed {
            id: info.id.to_string(),
            primary: at == 0,
            forgotten_in_s: info.until.map(|until| until.since(clock.now()).as_secs()),
        })
        .collect();
    if format == Format::Json {
        return print_json(&listed);
    }
    let lines = listed.iter().map(|key| {
        let usage = if key.primary {
            "encrypts and decrypts"
        } else {
            "decrypts"
        };
        match key.forgotten_in_s {
            Some(left) => format!("{}  {usage}, expires in {left} s", key.id),
            None => format!("{}  {usage}", key.id),
        }
    });
    print_line(lines.collect::<Vec<_>>().join("\n"))
}
