//! `muster join`.
//!
//! `POST /v1/join` only adds seeds and returns. This command then polls the agent's status for the
//! outcome. One failed attempt is not final: the agent retries, a name can have several addresses,
//! and the seed may still be starting.

use std::time::{Duration, Instant};

use clap::{Args, ValueHint};
use muster_client::{AsyncClient, Error, operations};
use muster_swim::SeedError;
use smol::Timer;

use crate::cli::Failure;
use crate::cli::output::print_line;
use crate::cli::output::table::printable;
use crate::cli::support::own_address::OwnAddress;
use crate::cli::support::retry::RETRY_INTERVAL;
use crate::settings;
use crate::shapes::{CONFLICT_ADVICE, Status, describe_conflict};

const EXAMPLES: &str = "\
Waits until the agent has joined through at least one of the seeds. After a timeout, it prints the
error for each seed, and the agent keeps retrying them until it is restarted.

Exit status: 0 joined, 1 not joined, 2 usage error.

Example:
  muster join 10.0.0.1 seed.example.org:7946";

/// How long to keep watching after a seed has answered. A duplicate member name shows only a few
/// round trips later.
const SETTLE: Duration = Duration::from_secs(1);

/// How long two clusters may take to merge. Their members meet at most every 2 s.
const MERGE: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct JoinArgs {
    /// Members of the cluster; the default port is 7946
    #[arg(required = true, value_name = "HOST[:PORT]", value_hint = ValueHint::Hostname)]
    seeds: Vec<String>,

    /// How long to wait for a seed to answer
    // Longer than the 10 s after which the agent gives up on a silent connection.
    #[arg(
        long, default_value = "15s", value_name = "DURATION",
        value_parser = humantime::parse_duration
    )]
    timeout: Duration,
}

pub(crate) async fn run(client: &AsyncClient, args: &JoinArgs) -> Result<(), Failure> {
    if let Some(zoned) = args.seeds.iter().find(|seed| seed.contains('%')) {
        return Err(Failure::Message(format!("{zoned}: {}", settings::ZONED)));
    }
    if args.seeds.iter().any(|seed| seed.contains('=')) {
        return Err(Failure::Message(settings::CLOUD_DISCOVERY.to_owned()));
    }
    // The agent rejects malformed seeds.
    let with_port = |seed: &String| settings::seed(seed).unwrap_or_else(|| seed.clone());
    let seeds: Vec<String> = args.seeds.iter().map(with_port).collect();
    client.join(&seeds).await?;
    let seed = wait_for_seed(client, &seeds, args.timeout).await?;
    let answered = Instant::now();
    while answered.elapsed() < SETTLE {
        Timer::after(RETRY_INTERVAL).await;
        check_membership(&status(client).await?)?;
    }
    print_line(format!(
        "Joined through {seed}; `muster members` lists the members."
    ))
}

/// Returns the first seed through which the agent has reached another member.
async fn wait_for_seed<'a>(
    client: &AsyncClient,
    seeds: &'a [String],
    timeout: Duration,
) -> Result<&'a str, Failure> {
    let started = Instant::now();
    loop {
        let status = status(client).await?;
        let mut errors = Vec::new();
        for seed in seeds {
            let known = status.seeds.iter().find(|known| known.seed == *seed);
            let error = match known.map(|known| (known.joined, known.last_error.as_deref())) {
                Some((true, _)) if is_other_member(client, &status, seed).await? => {
                    return Ok(seed);
                }
                Some((true, _)) => "it is this member itself: name another member",
                Some((false, Some(error))) => error,
                Some((false, None)) | None => "no answer yet",
            };
            errors.push(format!("{seed}: {}", printable(error)));
        }
        // An earlier conflict may end in a merge, now that a seed asks for one.
        let foreign = SeedError::OtherCluster.to_string();
        let is_foreign = |error: &String| error.ends_with(&foreign);
        let is_final = started.elapsed() >= MERGE && errors.iter().all(is_foreign)
            || started.elapsed() >= timeout && errors.iter().any(is_foreign);
        if let Some(conflict) = describe_conflict(&status).filter(|_| is_final) {
            return Err(Failure::Message(format!(
                "not joined: {conflict}, and the two cannot merge; {CONFLICT_ADVICE}"
            )));
        }
        if started.elapsed() >= timeout {
            return Err(Failure::Message(format!(
                "not joined after {}: {}\nCheck the address, that an agent runs there, and that no \
                 firewall blocks its TCP and UDP port. The agent keeps retrying; see `muster status`.",
                humantime::format_duration(timeout),
                errors.join("; "),
            )));
        }
        Timer::after(RETRY_INTERVAL).await;
    }
}

/// The agent also reports a seed as joined if that seed is the agent itself.
async fn is_other_member(
    client: &AsyncClient,
    status: &Status,
    seed: &str,
) -> Result<bool, Failure> {
    let members = client.members(&[]).await.map_err(interrupted)?;
    let own = OwnAddress::of_agent(status, &members.members);
    if own.others.is_empty() {
        return Ok(false);
    }
    // In a container, this process may be unable to resolve a name that the agent has resolved.
    let addresses = smol::net::resolve(seed).await.unwrap_or_default();
    Ok(addresses.is_empty() || !addresses.into_iter().all(|addr| own.matches(addr)))
}

/// Fails if a seed has answered, but this agent cannot be a member of the seed's cluster.
fn check_membership(status: &Status) -> Result<(), Failure> {
    let cause = match &*status.lifecycle {
        "removed" => format!(
            "another member has the name {:?}. Stop that member, or restart this agent with another \
             --name",
            status.name
        ),
        "leaving" | "left" => "the agent is stopping. Restart it and try again".to_owned(),
        _ => return Ok(()),
    };
    Err(Failure::Message(format!("not joined: {cause}")))
}

async fn status(client: &AsyncClient) -> Result<Status, Failure> {
    client.ask(&operations::status()).await.map_err(interrupted)
}

/// An error from an agent that has already accepted the seeds.
fn interrupted(error: Error) -> Failure {
    if !error.is_transient() {
        return error.into();
    }
    Failure::Message(
        "not joined: the agent stopped answering; see its log. An agent exits if another live member \
         has its name."
            .to_owned(),
    )
}
