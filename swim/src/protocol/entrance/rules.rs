//! The entrance's rules, as pure functions of what is known about the peer.

use crate::base::Role;
use crate::wire::LineageHash;

/// How the peer's cluster relates to this node's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    /// Both have the same cluster, or neither has any.
    Same,
    /// Only this node has a cluster.
    PeerHasNone,
    /// Only the peer has one.
    NodeHasNone,
    Different,
}

impl Relation {
    pub(super) fn between(ours: LineageHash, theirs: LineageHash) -> Relation {
        match (ours.is_none(), theirs.is_none()) {
            _ if ours == theirs => Relation::Same,
            (_, true) => Relation::PeerHasNone,
            (true, _) => Relation::NodeHasNone,
            (false, false) => Relation::Different,
        }
    }

    /// Whether the two may communicate. `may_join`: a node without a cluster may take the peer's.
    pub(super) fn allows(self, may_join: bool) -> bool {
        match self {
            Relation::Same | Relation::PeerHasNone => true,
            Relation::NodeHasNone => may_join,
            Relation::Different => false,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct DatagramFacts {
    /// The sender has begun to join its cluster, and has none of its views yet.
    pub(super) is_joining: bool,
    /// It knows this process, is known to it, or is a seed.
    pub(super) is_acquainted: bool,
    /// It may belong to a cluster that was started from copies of this one's disks.
    pub(super) may_be_copy: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DatagramRuling {
    Pass,
    /// It passes, and ties this node to the sender's cluster.
    Join,
    Drop,
    /// It is dropped, and the sender is met.
    Meet,
    /// It is dropped, and the replica learns of the sender's view.
    Doubt,
}

pub(super) fn on_datagram(relation: Relation, facts: DatagramFacts) -> DatagramRuling {
    match relation {
        Relation::Same if facts.may_be_copy => DatagramRuling::Doubt,
        Relation::Same | Relation::PeerHasNone => DatagramRuling::Pass,
        // Members that are joining must not tie each other to a cluster that may be gone.
        Relation::NodeHasNone | Relation::Different if facts.is_joining => DatagramRuling::Drop,
        Relation::NodeHasNone if facts.is_acquainted => DatagramRuling::Join,
        Relation::NodeHasNone | Relation::Different => DatagramRuling::Meet,
    }
}

/// What the answer to a greeting has shown.
#[derive(Clone, Copy, Debug)]
pub(super) struct WelcomeFacts {
    pub(super) is_refused: bool,
    /// As in [`DatagramFacts`].
    pub(super) is_joining: bool,
    pub(super) is_copy: bool,
    pub(super) has_diverged: bool,
    /// This node fetches the peer's roster after a meeting. The peer may have merged meanwhile, but
    /// has yet to join.
    pub(super) was_met: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamRuling {
    Accept,
    /// The stream is meant for another cluster, so its request is sent.
    Visit,
    /// In this and the following cases, the peer is met. The stream's owner gets a refusal.
    Refuse,
    /// The answer to a probe shows whether its target has merged, or has been replaced. The
    /// holder of a name also refuses the greeting if it has yet to learn of its cluster.
    AwaitAck,
    Drop,
}

pub(super) fn on_welcome(role: Role, relation: Relation, facts: WelcomeFacts) -> StreamRuling {
    let (is_seed, is_catch_up) = (role == Role::Seed, role == Role::CatchUp);
    let is_foreign = facts.is_refused
        || facts.has_diverged
        || !relation.allows(is_seed || !facts.is_joining)
        || is_seed && facts.is_copy
        || is_catch_up && facts.was_met;
    if role == Role::Meeting || is_foreign && is_catch_up && !facts.has_diverged {
        StreamRuling::Visit
    } else if !is_foreign {
        StreamRuling::Accept
    } else if is_seed || role == Role::Pull {
        StreamRuling::Refuse
    } else if matches!(role, Role::Probe(_)) || role == Role::NameCheck && !facts.has_diverged {
        StreamRuling::AwaitAck
    } else {
        StreamRuling::Drop
    }
}

#[cfg(test)]
mod tests {
    use super::Relation::{Different, NodeHasNone, PeerHasNone, Same};
    use super::*;

    const RELATIONS: [Relation; 4] = [Same, PeerHasNone, NodeHasNone, Different];

    #[test]
    fn each_datagram_has_its_ruling() {
        use DatagramRuling::{Doubt, Drop, Join, Meet, Pass};
        for (sender, expected) in [
            ("", [Pass, Pass, Meet, Meet]),
            ("acquainted", [Pass, Pass, Join, Meet]),
            ("joining", [Pass, Pass, Drop, Drop]),
            ("joining, acquainted", [Pass, Pass, Drop, Drop]),
            ("copy", [Doubt, Pass, Meet, Meet]),
        ] {
            let facts = DatagramFacts {
                is_joining: sender.contains("joining"),
                is_acquainted: sender.contains("acquainted"),
                may_be_copy: sender == "copy",
            };
            assert_eq!(
                RELATIONS.map(|of| on_datagram(of, facts)),
                expected,
                "{sender}"
            );
        }
    }

    #[test]
    fn each_welcome_has_its_ruling() {
        use StreamRuling::{Accept, AwaitAck, Drop, Refuse, Visit};
        for (role, peer, expected) in [
            (Role::Seed, "", [Accept, Accept, Accept, Refuse]),
            (Role::Seed, "joining", [Accept, Accept, Accept, Refuse]),
            (Role::Seed, "copy", [Refuse; 4]),
            (Role::Seed, "refused", [Refuse; 4]),
            (Role::Pull, "joining", [Accept, Accept, Refuse, Refuse]),
            (Role::Pull, "copy", [Accept, Accept, Accept, Refuse]),
            (Role::Pull, "diverged", [Refuse; 4]),
            (Role::CatchUp, "", [Accept, Accept, Accept, Visit]),
            (Role::CatchUp, "met", [Visit; 4]),
            (Role::CatchUp, "diverged", [Drop; 4]),
            (Role::Meeting, "", [Visit; 4]),
            (Role::Probe(1), "", [Accept, Accept, Accept, AwaitAck]),
            (Role::NameCheck, "refused", [AwaitAck; 4]),
            (Role::NameCheck, "diverged", [Drop; 4]),
            (Role::CallsOut, "met", [Accept, Accept, Accept, Drop]),
            (Role::KeyOffer(0), "refused", [Drop; 4]),
        ] {
            let facts = WelcomeFacts {
                is_refused: peer == "refused",
                is_joining: peer == "joining",
                is_copy: peer == "copy",
                has_diverged: peer == "diverged",
                was_met: peer == "met",
            };
            assert_eq!(
                RELATIONS.map(|of| on_welcome(role, of, facts)),
                expected,
                "{role:?} {peer}"
            );
        }
    }
}
