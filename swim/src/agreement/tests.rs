//! Tests of rosters, histories, the choice of voters and whole replicas, with their shared helpers.

mod history;
mod replicas;
mod roster;
#[cfg(feature = "sim")]
mod roster_cache;
mod sequences;
mod state;
mod voter_model;
mod voters;

use std::sync::Arc;

use crate::agreed_state::{
    Change, Cut, Epoch, Evidence, Leader, Lineage, Reason, Removal, Roster, RosterHead, Transition,
    Verdict, View, Voter, VoterId, Voters,
};
use crate::members::{Instance, Name};

const LINEAGE: Lineage = Lineage {
    family: 77,
    generation: 0,
};

fn name(text: &str) -> Name {
    Name::new(text).expect("a valid name")
}

fn voter(of: &str, id: u64) -> Voter {
    Voter {
        name: name(of),
        id: VoterId(id),
    }
}

/// The roster at view 0, with the single voter `a`.
fn genesis() -> Roster {
    Roster::genesis(LINEAGE, voter("a", 1))
}

/// A roster of these members, each with instance 10.
fn roster_of(names: &[&str]) -> Roster {
    let mut roster = genesis();
    let changes = names.iter().map(|of| up(of, 10)).collect();
    roster.apply(&cut(changes));
    roster
}

fn cut(changes: Vec<Change>) -> Cut {
    Cut {
        changes,
        ..Cut::default()
    }
}

fn up(of: &str, instance: u64) -> Change {
    Change::Up {
        name: name(of),
        instance: Instance(instance),
        removals: 0,
    }
}

fn dead(of: &str, instance: u64) -> Change {
    Change::Dead {
        name: name(of),
        instance: Instance(instance),
        removals: 1,
        evidence: evidence(0),
    }
}

fn left(of: &str, instance: u64) -> Change {
    Change::Left {
        name: name(of),
        instance: Instance(instance),
    }
}

fn marked(of: &str, instance: u64) -> Change {
    Change::Marked {
        name: name(of),
        instance: Instance(instance),
        evidence: Arc::new(Evidence {
            reason: Reason::Disputed,
            ..Evidence::clone(&evidence(0))
        }),
    }
}

fn restored(of: &str, instance: u64) -> Change {
    Change::Restored {
        name: name(of),
        instance: Instance(instance),
    }
}

fn evidence(took_ms: u32) -> Arc<Evidence> {
    Arc::new(Evidence {
        reason: Reason::Unreached,
        testimonies: Vec::new(),
        took_ms,
    })
}

fn leader(epoch: u64, coordinator: &str) -> Leader {
    Leader {
        epoch: Epoch(epoch),
        coordinator: name(coordinator),
        instance: Instance(10),
    }
}

fn voters(configuration: u32, names: &[&str]) -> Voters {
    Voters {
        configuration,
        voters: names.iter().map(|of| voter(of, 1)).collect(),
    }
}

/// The roster as another member rebuilds it from its parts.
fn adopted(roster: &Roster) -> Option<Roster> {
    super::decode_roster(&super::encode_roster(roster))
}
