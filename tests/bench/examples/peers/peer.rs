//! The programs that are compared: how to start a member and parse its log.

use std::env;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

use muster_tests::{Network, loopback, muster_binary};
use serde_json::Value;

use crate::stores;

const KINSHIP_AGENT: &str = include_str!("kinship_agent.py");
const STORE_CLIENT: &str = include_str!("store_client.py");

/// The first members of a Consul cluster are its servers.
const CONSUL_SERVERS: usize = 3;

/// A fixed gossip key is safe, because the traffic stays in one network namespace.
const CONSUL_KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

/// A program that tracks membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Program {
    Muster,
    Serf,
    Consul,
    Etcd,
    Zookeeper,
    Kinship,
    Foca,
}

/// A program with particular settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Peer {
    pub(crate) program: Program,
    name: &'static str,
    /// The arguments that select the settings.
    settings: &'static [&'static str],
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
    pub(crate) const MUSTER: Peer = Peer::new(Program::Muster, "muster", &[]);
    pub(crate) const SERF: Peer = Peer::new(Program::Serf, "serf", &[]);
    pub(crate) const KINSHIP: Peer = Peer::new(Program::Kinship, "kinship", &[]);
    pub(crate) const FOCA: Peer = Peer::new(Program::Foca, "foca", &[]);

    /// The peers that run without `--peers`.
    pub(crate) const DEFAULT: [Peer; 4] = [Peer::MUSTER, Peer::SERF, Peer::KINSHIP, Peer::FOCA];

    pub(crate) const ALL: [Peer; 15] = [
        Peer::MUSTER,
        Peer::new(Program::Muster, "muster-fast", &["--preset", "fast"]),
        Peer::new(Program::Muster, "muster-local", &["--preset", "local"]),
        Peer::new(Program::Muster, "muster-wan", &["--preset", "wan"]),
        Peer::new(Program::Muster, "muster-period-1s", &["--period", "1s"]),
        Peer::new(Program::Muster, "muster-period-2s", &["--period", "2s"]),
        Peer::new(Program::Muster, "muster-period-10s", &["--period", "10s"]),
        Peer::SERF,
        Peer::new(Program::Serf, "serf-local", &["-profile", "local"]),
        Peer::new(Program::Serf, "serf-wan", &["-profile", "wan"]),
        Peer::new(Program::Consul, "consul", &[]),
        Peer::new(Program::Etcd, "etcd", &[]),
        Peer::new(Program::Zookeeper, "zookeeper", &[]),
        Peer::KINSHIP,
        Peer::FOCA,
    ];

    const fn new(program: Program, name: &'static str, settings: &'static [&'static str]) -> Peer {
        Peer {
            program,
            name,
            settings,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        self.name
    }

    pub(crate) fn named(name: &str) -> Option<Peer> {
        Peer::ALL.into_iter().find(|peer| peer.name() == name)
    }

    /// The program's version, or the reason why it cannot run.
    pub(crate) fn version(self) -> Result<String, String> {
        let (program, arguments): (PathBuf, &[&str]) = match self.program {
            Program::Muster => (muster_binary(), &["--version"]),
            Program::Serf => ("serf".into(), &["version"]),
            Program::Consul => ("consul".into(), &["version"]),
            Program::Etcd => ("etcd".into(), &["--version"]),
            Program::Zookeeper => (
                "dpkg-query".into(),
                &[
                    "--show",
                    "--showformat=${source:Upstream-Version}",
                    "zookeeper",
                ],
            ),
            Program::Kinship => (
                variable("KINSHIP_PYTHON")?,
                &["-c", "import kinship; print(kinship.__version__)"],
            ),
            Program::Foca => {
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
        network: &Network,
        member: usize,
        members: usize,
        folder: &Path,
    ) -> Command {
        let mut command = network.command(member);
        let name = format!("n{member}");
        let bind = format!("{}:7946", loopback::address(member));
        let seed = format!("{}:7946", loopback::address(1));
        match self.program {
            Program::Muster => {
                command.arg(muster_binary()).arg("agent");
                command.args(["--name", &name, "--bind", &bind, "--join", &seed]);
                command.arg("--socket").arg(socket(folder, member));
                command
                    .arg("--data-dir")
                    .arg(folder.join(format!("{name}.data")));
                let keys = folder.join(format!("{name}.keys"));
                muster_tests::keys::write(&keys);
                let owner = Some(loopback::user(member));
                std::os::unix::fs::chown(&keys, owner, None).expect("root can change the owner");
                command.arg("--key-file").arg(keys);
            }
            Program::Serf => {
                let rpc = format!("{}:7373", loopback::address(member));
                command.args(["serf", "agent", "-node", &name, "-bind", &bind]);
                command.args(["-rpc-addr", &rpc]);
                // The default retry interval of 30 s would dominate the startup time.
                command.args(["-retry-join", &seed, "-retry-interval", "1s"]);
            }
            Program::Consul => {
                let own = loopback::address(member).to_string();
                command.args(["consul", "agent", "-node", &name, "-bind", &own]);
                command.args(["-client", &own, "-encrypt", CONSUL_KEY]);
                command.args(["-retry-join", &loopback::address(1).to_string()]);
                command.args(["-retry-interval", "1s", "-disable-host-node-id"]);
                command.args(["-hcl", "disable_update_check = true", "-data-dir"]);
                command.arg(folder.join(format!("{name}.data")));
                if member <= CONSUL_SERVERS {
                    command.args(["-server", "-bootstrap-expect", &CONSUL_SERVERS.to_string()]);
                }
            }
            Program::Etcd | Program::Zookeeper => {
                let server = loopback::address(members + 1 + member % stores::SERVERS);
                command.arg(variable("STORE_PYTHON").expect("tests/bench/peers sets it"));
                command.args(["-c", STORE_CLIENT, self.name, &name, &server.to_string()]);
            }
            Program::Kinship => {
                command.arg(variable("KINSHIP_PYTHON").expect("checked before the run"));
                command.args(["-c", KINSHIP_AGENT, &name, &bind, &seed]);
            }
            Program::Foca => {
                command.arg(variable("FOCA_AGENT").expect("checked before the run"));
                command.args([&name, &bind, &seed, &members.to_string()]);
            }
        }
        command.args(self.settings);
        command
    }

    /// A command that makes a member exchange its full state with the seed, if there is one.
    pub(crate) fn rejoin(self, network: &Network, member: usize) -> Option<Command> {
        let own = loopback::address(member);
        let (program, api) = match self.program {
            Program::Serf => ("serf", format!("-rpc-addr={own}:7373")),
            Program::Consul => ("consul", format!("-http-addr={own}:8500")),
            Program::Muster
            | Program::Etcd
            | Program::Zookeeper
            | Program::Kinship
            | Program::Foca => return None,
        };
        let mut command = network.command(member);
        command.args([program, "join", &api, &loopback::address(1).to_string()]);
        Some(command)
    }

    /// Parses an event of Muster, or a line from the log of another program.
    pub(crate) fn read(self, line: &str) -> Vec<MemberEvent> {
        let reported = match self.program {
            Program::Muster => return of_event(line).unwrap_or_default(),
            Program::Serf | Program::Consul => line
                .split_once("serf: Event")
                .and_then(|(_, event)| event.split_once(": ")),
            Program::Etcd | Program::Zookeeper | Program::Kinship | Program::Foca => line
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

/// Parses an event of Muster.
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
    path.ok_or_else(|| format!("{name} is not set: run tests/bench/peers"))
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
        assert_eq!(Peer::MUSTER.read(dead), of(3, Some(7), &[Kind::Dead]));
        let reset = r#"{"type":"reset","view":2,"members":[
            {"name":"n1","state":"alive","verdict":"up"},{"name":"n2","state":"alive","verdict":null}]}"#;
        let known = of(1, Some(2), &[Kind::Known]).into_iter();
        let known = known.chain(of(2, Some(2), &[Kind::Known]));
        let known: Vec<MemberEvent> = known.chain(of(1, Some(2), &[Kind::Agreed])).collect();
        assert_eq!(Peer::MUSTER.read(reset), known);
        let gone = [Kind::Hint, Kind::Dead];
        let serf = "    2026/01/02 03:04:05 [INFO] serf: EventMemberFailed: n12 127.1.0.12";
        assert_eq!(Peer::SERF.read(serf), of(12, None, &gone));
        for peer in [Peer::KINSHIP, Peer::FOCA] {
            assert_eq!(peer.read("member-down member=n4"), of(4, None, &gone));
        }
        assert_eq!(Peer::KINSHIP.read("member-suspect member=n4"), []);
        assert_eq!(Peer::MUSTER.read("TIME INFO listening addr=1"), []);
    }
}
