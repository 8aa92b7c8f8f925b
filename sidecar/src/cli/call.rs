//! `muster call`.

use std::io::Read;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use humantime::parse_duration;
use muster_client::{AsyncClient, AsyncOutcomes, Call, Error};
use muster_swim::limits::CALL_BYTES;

use super::output::{Format, notice, say, say_lines, write};
use super::table::printable;
use super::{Failure, OutputArgs, words};
use crate::shapes::Called;

/// The exit status when nothing was done.
const NOT_DONE: u8 = 125;

/// The exit status when something may have been done.
const UNKNOWN: u8 = 124;

/// The exit status when no repetition would help, and the problems that say so.
const WRONG_USAGE: u8 = 2;
const WRONG: [&str; 3] = [
    "urn:muster:problem:invalid-request",
    "urn:muster:problem:body-too-large",
    "urn:muster:problem:not-allowed",
];

/// The exit status when not all of several did it.
const NOT_ALL: u8 = 1;

const EXAMPLES: &str = "\
TARGET is the name of a member, @coordinator, @lock.NAME (who has that lock), @any.KEY=VALUE (one
member with that tag), @all or @all.KEY=VALUE. A program there takes the calls of the topic:
`muster answer`, or one of your own.

Examples:
  muster call m3 kill 4711 --deadline 5s
  tar c conf | muster call m3 install -        the body from standard input, at most 64 KiB
  muster call @all.role=worker pause           a line for each member
  muster call @coordinator elect-master

Exit status: that of the command that answered; 125 nothing was done, so it may be repeated; 124 it
may have been done (a command's own 124 and 125 are told as 1); 2 also wrong usage. Of several
members 0 only if each gave 0, else 125 if none did anything, 124 if it is unknown of one, and 1.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct CallArgs {
    /// Who is called
    #[arg(value_name = "TARGET", value_parser = NonEmptyStringValueParser::new())]
    target: String,

    /// What for
    #[arg(value_name = "TOPIC", value_parser = NonEmptyStringValueParser::new())]
    topic: String,

    /// With what; `-` reads standard input
    #[arg(value_name = "BODY", allow_hyphen_values = true)]
    body: Option<String>,

    /// Nothing begins later, and the outcome is known by then
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    deadline: Duration,

    /// Only this life of the member
    #[arg(long, value_name = "INSTANCE")]
    instance: Option<u64>,

    /// Do it once, however often it is called with this key
    #[arg(long, value_name = "KEY", requires = "instance")]
    key: Option<String>,

    /// Do it again when the program that had begun it dies
    #[arg(long)]
    redeliver: bool,

    /// Tell it, and wait for no answer
    #[arg(long)]
    no_reply: bool,

    #[command(flatten)]
    output: OutputArgs,
}

impl CallArgs {
    fn call<'a>(&'a self, body: &'a [u8]) -> Call<'a> {
        let mut call = Call::new(&self.target, &self.topic).with_body(body);
        call = call.within(self.deadline);
        if let Some(instance) = self.instance {
            call = call.to_life(instance);
        }
        if let Some(key) = &self.key {
            call = call.with_key(key);
        }
        if self.redeliver {
            call = call.redelivered();
        }
        if self.no_reply {
            call = call.unanswered();
        }
        call
    }

    /// What is called with; one byte more than may be is enough to be refused.
    fn body(&self) -> Result<Vec<u8>, Failure> {
        let Some(text) = self.body.as_deref().filter(|text| *text != "-") else {
            let mut body = Vec::new();
            if self.body.is_some() {
                let most = CALL_BYTES as u64 + 1;
                let read = std::io::stdin().take(most).read_to_end(&mut body);
                read.map_err(|error| {
                    Failure::Message(format!("standard input cannot be read: {error}"))
                })?;
            }
            return Ok(body);
        };
        Ok(text.as_bytes().to_vec())
    }

    fn is_to_several(&self) -> bool {
        self.target == "@all" || self.target.starts_with("@all.")
    }
}

pub(super) fn run(socket: Option<&Path>, args: &CallArgs) -> Result<(), Failure> {
    Failure::unless_zero(smol::block_on(call(socket, args))?)
}

async fn call(socket: Option<&Path>, args: &CallArgs) -> Result<u8, Failure> {
    let body = args.body()?;
    let calling = async || {
        let client = AsyncClient::find(socket)?;
        client.call(&args.call(&body)).await
    };
    match calling().await {
        Ok(outcomes) => follow(outcomes, args).await,
        Err(error) => {
            notice!("{}", words::of_error(&error));
            Ok(match error {
                Error::Silent { .. } | Error::Broken { .. } => UNKNOWN,
                Error::Refused(problem) if WRONG.contains(&&*problem.kind) => WRONG_USAGE,
                Error::Invalid(_) => WRONG_USAGE,
                Error::NoAgent(_)
                | Error::NotMuster { .. }
                | Error::OtherVersion { .. }
                | Error::Refused(_)
                | Error::System { .. } => NOT_DONE,
            })
        }
    }
}

/// Prints what becomes of it, and gives the exit status.
async fn follow(mut outcomes: AsyncOutcomes, args: &CallArgs) -> Result<u8, Failure> {
    let mut codes = Vec::new();
    loop {
        match outcomes.next().await {
            Ok(Some(called)) => {
                tell(&called, args)?;
                codes.push(code_of(&called));
            }
            Ok(None) => break,
            Err(error) => {
                notice!("{}", words::of_error(&error));
                return Ok(UNKNOWN);
            }
        }
    }
    if let (Format::Json, Some(summary)) = (args.output.output, outcomes.summary()) {
        say(serde_json::to_string(summary).expect("it has only text as keys"))?;
    }
    Ok(match codes[..] {
        [only] if !args.is_to_several() => only,
        _ if codes.iter().all(|code| *code == 0) => 0,
        _ if codes.iter().all(|code| *code == NOT_DONE) => NOT_DONE,
        _ if codes.contains(&UNKNOWN) => UNKNOWN,
        _ => NOT_ALL,
    })
}

fn code_of(called: &Called) -> u8 {
    match (&*called.outcome, called.status) {
        ("answered", Some(UNKNOWN | NOT_DONE)) => 1,
        ("answered", status) => status.unwrap_or_default(),
        ("told", _) => 0,
        ("not-done", _) => NOT_DONE,
        // What a later agent says, too.
        _ => UNKNOWN,
    }
}

fn tell(called: &Called, args: &CallArgs) -> Result<(), Failure> {
    if args.output.output == Format::Json {
        return say(serde_json::to_string(called).expect("it has only text as keys"));
    }
    let member = printable(&called.member);
    let reason = called.reason.as_deref().unwrap_or_default();
    if args.is_to_several() {
        return say_lines(&lines(&member, called, reason));
    }
    match &*called.outcome {
        "answered" => write(&called.answer_bytes())?,
        "told" => {}
        "not-done" => notice!("{member} did nothing: {}", meaning(reason)),
        _ => notice!("{member} may have done it: {}", meaning(reason)),
    }
    Ok(())
}

/// What one of several did: a line for each of its answer.
fn lines(member: &str, called: &Called, reason: &str) -> Vec<String> {
    let answer = called.answer_bytes();
    let answer = String::from_utf8_lossy(answer.trim_ascii_end());
    let mut lines: Vec<String> = answer
        .lines()
        .map(|line| format!("{member}: {}", printable(line)))
        .collect();
    match called.status {
        Some(0) if lines.is_empty() => lines.push(format!("{member}: done")),
        Some(0) => {}
        Some(status) => lines.push(format!("{member}: failed with {status}")),
        None if reason.is_empty() => lines.push(format!("{member}: {}", called.outcome)),
        None => lines.push(format!("{member}: {}, {}", called.outcome, meaning(reason))),
    }
    lines
}

/// What a reason says to people, and what to do.
fn meaning(reason: &str) -> &str {
    match reason {
        "no-consumer" => "nobody there takes this topic; start `muster answer TOPIC -- CMD` there",
        "full" => "too many calls wait there; try again later",
        "expired" => "it could not begin before the deadline",
        "other-life" => "it lives another life than the one that was asked for",
        "not-holder" => "no program there has that lock any more; ask again",
        "member-gone" => "it is gone",
        "unreached" => "it could not be reached before the deadline",
        "leaving" => "an agent was leaving; ask again, or somebody else",
        "earlier-release" => "its agent is of an earlier release, which knows no calls",
        "consumer-gone" => "the program that had begun it is gone",
        "at-work" => "it was still at work at the deadline",
        "silent" => "it has not been heard since it was told",
        other => other,
    }
}
