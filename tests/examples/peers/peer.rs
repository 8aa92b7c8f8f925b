//! The programs that are compared: how to start a member and parse its log.

use std::env;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use muster_tests::{Loopback, muster_binary};
use serde_json::Value;

const KINSHIP_AGENT: &str = include_str!("kinship_agent.py");

/// A membership program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Peer {
    Muster,
    Serf,
    Kinship,
    Foca,
}

/// An event that a member reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemberEvent {
    pub(crate) kind: Kind,
    pub(crate) about: usize,
    /// The view, for programs that have views.
    pub(crate) view: Option<u64>,
}

/// What a member reports about another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// It was discovered.
    Known,
    /// Its membership was agreed. Programs without consensus report this together with `Known`.
    Agreed,
    /// The reporting member considers it unreachable.
    Hint,
    /// It is dead. Programs without consensus report this together with `Hint`.
    Dead,
}

impl Peer {
    pub(crate) const ALL: [Peer; 4] = [Peer::Muster, Peer::Serf, Peer::Kinship, Peer::Foca];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Peer::Muster => "muster",
            Peer::Serf => "serf",
            Peer::Kinship => "kinship",
            Peer::Foca => "foca",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Peer> {
        Peer::ALL.into_iter().find(|peer| peer.name() == name)
    }

    /// The program's version, or the reason why it cannot run.
    pub(crate) fn version(self) -> Result<String, String> {
        let (program, arguments): (PathBuf, &[&str]) = match self {
            Peer::Muster => (muster_binary(), &["--version"]),
            Peer::Serf => ("serf".into(), &["version"]),
            Peer::Kinship => (
                variable("KINSHIP_PYTHON")?,
                &["-c", "import kinship; print(kinship.__version__)"],
            ),
            Peer::Foca => {
                let path = variable("FOCA_AGENT")?;
                return match path.is_file() {
                    true => Ok("1.0, over UDP by an agent of the tests".to_owned()),
                    false => Err(format!(
                        "{} is missing: build muster-benches",
                        path.display()
                    )),
                };
            }
        };
        let failed = |why: String| format!("{} cannot be run: {why}", program.display());
        let output = Command::new(&program).args(arguments).output();
        let output = output.map_err(|error| failed(error.to_string()))?;
        if !output.status.success() {
            return Err(failed(output.status.to_string()));
        }
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let line = text.lines().next().unwrap_or_default();
        Ok(line.trim_start_matches("muster ").to_owned())
    }

    /// The command that starts a member. The first member is the seed.
    pub(crate) fn command(
        self,
        network: &Loopback,
        member: usize,
        members: usize,
        folder: &Path,
    ) -> Command {
        let mut command = network.command(member);
        let name = format!("n{member}");
        let bind = format!("{}:7946", Loopback::address(member));
        let seed = format!("{}:7946", Loopback::address(1));
        match self {
            Peer::Muster => {
                command.arg(muster_binary()).arg("agent");
                command.args(["--name", &name, "--bind", &bind, "--join", &seed]);
                command.arg("--socket").arg(socket(folder, member));
                command
                    .arg("--data-dir")
                    .arg(folder.join(format!("{name}.data")));
                let keys = folder.join(format!("{name}.keys"));
                muster_tests::keys::write(&keys);
                let owner = Some(Loopback::user(member));
                std::os::unix::fs::chown(&keys, owner, None).expect("root can change the owner");
                command.arg("--key-file").arg(keys);
            }
            Peer::Serf => {
                let rpc = format!("{}:7373", Loopback::address(member));
                command.args(["serf", "agent", "-node", &name, "-bind", &bind]);
                command.args(["-rpc-addr", &rpc]);
                // The default retry interval of 30 s would dominate the startup time.
                command.args(["-retry-join", &seed, "-retry-interval", "1s"]);
            }
            Peer::Kinship => {
                let script = folder.join("kinship_agent.py");
                // Write it only once, or a starting member could read a partial file.
                if member == 1 {
                    fs::write(&script, KINSHIP_AGENT).expect("the run's folder can be written");
                }
                command.arg(variable("KINSHIP_PYTHON").expect("checked before the run"));
                command.arg(script).args([&name, &bind, &seed]);
            }
            Peer::Foca => {
                command.arg(variable("FOCA_AGENT").expect("checked before the run"));
                command.args([&name, &bind, &seed, &members.to_string()]);
            }
        }
        command
    }

    /// A command that prints a member's events, if its log does not have all of them.
    pub(crate) fn listener(self, folder: &Path, member: usize) -> Option<Command> {
        match self {
            Peer::Muster => {
                let mut command = Command::new(muster_binary());
                // Start from the first event. Anything earlier arrives as a `reset`.
                command.args(["watch", "--wait", "--since", "1.0", "--output", "json"]);
                command.arg("--socket").arg(socket(folder, member));
                Some(command)
            }
            Peer::Serf | Peer::Kinship | Peer::Foca => None,
        }
    }

    /// Parses a line from a member's log or listener.
    pub(crate) fn read(self, line: &str) -> Vec<MemberEvent> {
        let reported = match self {
            Peer::Muster => return of_event(line).unwrap_or_default(),
            Peer::Serf => line
                .split_once("serf: Event")
                .and_then(|(_, event)| event.split_once(": ")),
            Peer::Kinship | Peer::Foca => line
                .split_once(" member=")
                .and_then(|(before, name)| Some((before.rsplit(' ').next()?, name))),
        };
        let Some((kind, rest)) = reported else {
            return Vec::new();
        };
        let kinds: &[Kind] = match kind {
            "MemberJoin" | "member-joined" | "member-up" => &[Kind::Known, Kind::Agreed],
            "MemberFailed" | "member-down" => &[Kind::Hint, Kind::Dead],
            _ => &[],
        };
        let about = rest.split_whitespace().next().and_then(number);
        let news = kinds.iter().zip(about.iter().cycle());
        let news = news.map(|(&kind, &about)| MemberEvent {
            kind,
            about,
            view: None,
        });
        news.collect()
    }
}

/// A line of `muster watch --output json`.
fn of_event(line: &str) -> Option<Vec<MemberEvent>> {
    let event: Value = serde_json::from_str(line).ok()?;
    let news = |member: &Value, kind: Kind| {
        Some(MemberEvent {
            kind,
            about: number(member["name"].as_str()?)?,
            view: event["view"].as_u64(),
        })
    };
    let of_kind = |kind| vec![news(&event["member"], kind)];
    let all = match event["type"].as_str()? {
        "member-reachable" => of_kind(Kind::Known),
        "member-up" => of_kind(Kind::Agreed),
        "member-unreachable" => of_kind(Kind::Hint),
        "member-dead" => of_kind(Kind::Dead),
        "reset" => {
            let members = event["members"].as_array()?;
            let there = members.iter().filter(|member| member["state"] == "alive");
            let known = there.map(|member| news(member, Kind::Known));
            let agreed = members.iter().filter(|member| member["verdict"] == "up");
            known
                .chain(agreed.map(|member| news(member, Kind::Agreed)))
                .collect()
        }
        _ => return None,
    };
    Some(all.into_iter().flatten().collect())
}

/// `7` for `n7`.
fn number(name: &str) -> Option<usize> {
    name.trim_matches('"').strip_prefix('n')?.parse().ok()
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Where a member of Muster listens for local clients.
pub(crate) fn socket(folder: &Path, member: usize) -> PathBuf {
    folder.join(format!("n{member}.sock"))
}

fn variable(name: &str) -> Result<PathBuf, String> {
    let path = env::var_os(name).map(PathBuf::from);
    path.ok_or_else(|| format!("{name} is not set: run tests/peers"))
}

#[cfg(test)]
mod tests {
    use super::{Kind, MemberEvent, Peer};

    fn of(about: usize, view: Option<u64>, kinds: &[Kind]) -> Vec<MemberEvent> {
        let news = |&kind| MemberEvent { kind, about, view };
        kinds.iter().map(news).collect()
    }

    #[test]
    fn lines_of_all_peers_are_understood() {
        let dead =
            r#"{"type":"member-dead","view":7,"member":{"name":"n3","state":"unreachable"}}"#;
        assert_eq!(Peer::Muster.read(dead), of(3, Some(7), &[Kind::Dead]));
        let reset = r#"{"type":"reset","view":2,"members":[
            {"name":"n1","state":"alive","verdict":"up"},{"name":"n2","state":"alive","verdict":null}]}"#;
        let known = of(1, Some(2), &[Kind::Known]).into_iter();
        let known = known.chain(of(2, Some(2), &[Kind::Known]));
        let known: Vec<MemberEvent> = known.chain(of(1, Some(2), &[Kind::Agreed])).collect();
        assert_eq!(Peer::Muster.read(reset), known);
        let gone = [Kind::Hint, Kind::Dead];
        let serf = "    2026/01/02 03:04:05 [INFO] serf: EventMemberFailed: n12 127.1.0.12";
        assert_eq!(Peer::Serf.read(serf), of(12, None, &gone));
        for peer in [Peer::Kinship, Peer::Foca] {
            assert_eq!(peer.read("member-down member=n4"), of(4, None, &gone));
        }
        assert_eq!(Peer::Kinship.read("member-suspect member=n4"), []);
        assert_eq!(Peer::Muster.read("TIME INFO listening addr=1"), []);
    }
}
