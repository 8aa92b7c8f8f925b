//! The one answer to whether a member can work now (design: Half-broken hosts).
//!
//! It only chooses among members, and has no part in safety.

use super::Learner;
use crate::agreed_state::Verdict;
use crate::members::{Loss, Name, Statement, Status, Table};

/// How well a member can work. The lower of two is the better one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Standing {
    pub(crate) attendance: Attendance,
    pub(crate) network: NetworkHealth,
}

/// What the view says about a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Attendance {
    /// It is in the view, or has just started.
    #[default]
    Present,
    /// It was removed, and awaits its readmission.
    Returning,
    /// The voters have marked it as unreachable, or have declared it dead. Its outage may just
    /// have ended.
    Unreachable,
    /// It has returned after its removal, and is not reached again.
    Lost,
}

/// What a member has measured on itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NetworkHealth {
    #[default]
    Sound,
    Lossy,
    Failing,
}

impl NetworkHealth {
    pub(crate) fn of(loss: Option<&Loss>) -> NetworkHealth {
        match loss {
            None => NetworkHealth::Sound,
            Some(loss) if loss.is_severe => NetworkHealth::Failing,
            Some(_) => NetworkHealth::Lossy,
        }
    }
}

impl Standing {
    pub(crate) fn is_good(self) -> bool {
        self == Standing::default()
    }

    pub(crate) fn is_present(self) -> bool {
        self.attendance == Attendance::Present
    }

    pub(crate) fn is_degraded(self) -> bool {
        self.network != NetworkHealth::Sound
    }

    /// Whether its shards move to a better member. An outage alone moves nothing, because its
    /// leases decide whether that has lasted too long.
    pub(crate) fn yields_shards(self) -> bool {
        self.is_degraded() || self.attendance == Attendance::Lost
    }

    /// The same for its locks, whose failover costs more.
    pub(crate) fn yields_locks(self) -> bool {
        self.network == NetworkHealth::Failing || self.attendance == Attendance::Lost
    }
}

impl Learner {
    /// The standing of the instance in this statement.
    pub(crate) fn standing_of(&self, held: &Statement) -> Standing {
        let (name, instance) = (&held.record.name, held.record.instance);
        let is_admitted = self.admitted_instance(name) == Some(instance);
        let attendance = if is_admitted && self.is_unreachable(name.as_str(), instance) {
            Attendance::Unreachable
        } else if is_admitted {
            Attendance::Present
        } else if self.is_dead(name) && self.is_condemned(name.as_str(), instance) {
            Attendance::Unreachable
        } else if held.record.returns == 0 {
            Attendance::Present
        } else if held.status == Status::Unreachable {
            Attendance::Lost
        } else {
            Attendance::Returning
        };
        let network = NetworkHealth::of(held.record.fields.loss());
        Standing {
            attendance,
            network,
        }
    }

    /// The standing of a member's latest instance. Its request may arrive before its record.
    pub(crate) fn standing(&self, name: &Name, members: &Table) -> Standing {
        match members.get(name.as_str()) {
            Some(member) => self.standing_of(&member.statement),
            None if self.is_dead(name) => Standing {
                attendance: Attendance::Unreachable,
                ..Standing::default()
            },
            None => Standing::default(),
        }
    }

    fn is_dead(&self, name: &Name) -> bool {
        let removal = self
            .roster()
            .and_then(|roster| roster.removal(name.as_str()));
        removal.is_some_and(|removal| removal.verdict == Verdict::Dead)
    }
}
