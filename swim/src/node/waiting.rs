//! What a member is waiting for when it cannot make progress alone.

use std::fmt;
use std::net::SocketAddr;

use super::{Lifecycle, Node};
use crate::agreement::Quorum;
use crate::members::Name;
use crate::time::Time;

/// What a member is waiting for when it cannot make progress alone.
///
/// ```
/// use muster_swim::{Awaited, Name};
///
/// let awaited = Awaited::Voters(vec![Name::new("bert")?]);
/// assert!(awaited.to_string().starts_with("for voter bert"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Awaited {
    /// A running cluster, or other members to form one with.
    Members {
        /// How many more members are needed to form a cluster. `None` if this member will not form
        /// one.
        more: Option<usize>,
        /// Seeds that do not answer.
        silent: Vec<String>,
    },
    /// Members with the same seed list. The members found so far have a different one.
    SameSeeds,
    /// The `expect` setting, because one of the seeds resolves to several hosts.
    Expected,
    /// These unreachable voters, without which there is no quorum.
    Voters(Vec<Name>),
    /// Its own name, which a live member at this address is using.
    Name(SocketAddr),
}

impl fmt::Display for Awaited {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Awaited::Members { more, silent } => {
                formatter.write_str("for a running cluster")?;
                match more {
                    Some(1) => formatter.write_str(", or 1 more member to form one with")?,
                    Some(more) => write!(formatter, ", or {more} more members to form one with")?,
                    None => {}
                }
                if !silent.is_empty() {
                    write!(formatter, "; no answer from {}", silent.join(", "))?;
                }
                Ok(())
            }
            Awaited::SameSeeds => formatter.write_str(
                "for members with the same seed list to form a cluster with: the members found so \
                 far have a different list, or cannot resolve all of its names. Give all members \
                 the same list, or set --expect to the number of members that form the cluster",
            ),
            Awaited::Expected => formatter.write_str(
                "for the size of the new cluster: one of the seeds resolves to several hosts. \
                 Start all members with --expect set to their number",
            ),
            Awaited::Name(holder) => {
                write!(
                    formatter,
                    "for its name to become free: another member is using it at {holder}"
                )
            }
            Awaited::Voters(names) => {
                let names: Vec<&str> = names.iter().map(Name::as_str).collect();
                let voters = if names.len() == 1 { "voter" } else { "voters" };
                write!(
                    formatter,
                    "for {voters} {}: too few voters are reachable for a quorum",
                    names.join(", ")
                )
            }
        }
    }
}

impl Node {
    /// What this node is waiting for, or `None` if it can make progress. Cheap while there is a
    /// quorum.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// assert_eq!(node.awaits(now), None, "a cluster of one needs no other member");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn awaits(&self, now: Time) -> Option<Awaited> {
        if let Some(holder) = self.holder() {
            return Some(Awaited::Name(holder.addr));
        }
        let around = self.around(now);
        let quorum = self.replica.quorum(&around);
        let takes_part = matches!(self.lifecycle, Lifecycle::Joining | Lifecycle::Member);
        if quorum == Quorum::Held || !takes_part || !self.config.parts.verdicts {
            return None;
        }
        if quorum == Quorum::Lost {
            let voters = self.replica.peer_voters(&around);
            let away = voters.filter(|voter| !self.replica.is_present(voter, &around));
            let mut names: Vec<Name> = away.map(|voter| voter.name.clone()).collect();
            names.sort();
            return (!names.is_empty()).then_some(Awaited::Voters(names));
        }
        let more = self.replica.founders_missing(&around);
        let silent: Vec<String> = self.silent_seeds().map(str::to_owned).collect();
        match more {
            Some(0) => self
                .replica
                .formation_timed_out(&around)
                .then_some(Awaited::SameSeeds),
            None if silent.is_empty() => self
                .replica
                .lacks_quota(&around)
                .then_some(Awaited::Expected),
            more => Some(Awaited::Members { more, silent }),
        }
    }
}
