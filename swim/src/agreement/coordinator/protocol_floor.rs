//! Keeps members of an earlier release from becoming voters while a feature that they lack is in
//! use. As the coordinator, such a member would end all of that feature's leases.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Coordinator;
use super::voter_slots::VotersChecked;
use crate::agreement::{RoleContext, Timer};
use crate::base::Time;
use crate::members::{Instance, Name, Profile, Record};

/// After this long, a member that has not answered is asked again.
const ASK_AGAIN: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct ProtocolFloor {
    /// The lowest version that a new voter must support, and until when.
    required: Option<(u8, Time)>,
    asked: BTreeMap<Name, Asked>,
}

#[derive(Debug)]
struct Asked {
    instance: Instance,
    at: Time,
    /// `None` while the query is pending. Zero if it failed.
    version: Option<u8>,
}

impl ProtocolFloor {
    /// Whether a member may become a voter, or `None` if that is not known yet.
    pub(super) fn allows(
        &self,
        record: &Record,
        profile: Option<&Profile>,
        now: Time,
    ) -> Option<bool> {
        let Some((required, _)) = self.required.filter(|(_, until)| now < *until) else {
            return Some(true);
        };
        let asked = || self.version(&record.name, record.instance, now);
        Some(profile.map(Profile::protocol).or_else(asked)? >= required)
    }

    pub(super) fn version(&self, name: &Name, instance: Instance, now: Time) -> Option<u8> {
        self.answer(name, instance, now)?.version
    }

    /// Whether a query has ever had a result, even one that is not final.
    pub(super) fn has_answered(&self, name: &Name, instance: Instance) -> bool {
        let asked = self.asked.get(name);
        asked.is_some_and(|of| of.instance == instance && of.version > Some(0))
    }

    /// Returns whether the member must be asked for its version now, and assumes that it is.
    pub(super) fn must_ask(&mut self, name: &Name, instance: Instance, now: Time) -> bool {
        let is_due = self.answer(name, instance, now).is_none();
        if is_due {
            let (at, version) = (now, None);
            let asked = Asked {
                instance,
                at,
                version,
            };
            self.asked.insert(name.clone(), asked);
        }
        is_due
    }

    /// The next time at which a member that is not allowed now may be.
    pub(super) fn next_change(&self, now: Time) -> Option<Time> {
        let (_, until) = self.required.filter(|(_, until)| now < *until)?;
        (!self.asked.is_empty()).then(|| until.min(now + ASK_AGAIN))
    }

    fn answer(&self, name: &Name, instance: Instance, now: Time) -> Option<&Asked> {
        let asked = self.asked.get(name).filter(|of| of.instance == instance)?;
        let is_final = asked.version.is_some_and(|version| version > 1);
        (is_final || now < asked.at + ASK_AGAIN).then_some(asked)
    }
}

impl Coordinator {
    pub(crate) fn require_protocol(&mut self, version: u8, until: Time, cx: &RoleContext<'_>) {
        self.floor.required = Some((version, until));
        let is_member = |name: &Name| cx.members.get(name.as_str()).is_some();
        self.floor.asked.retain(|name, _| is_member(name));
    }

    pub(crate) fn observe_protocol(
        &mut self,
        name: Name,
        instance: Instance,
        version: Option<u8>,
        cx: &mut RoleContext<'_>,
    ) {
        let asked = self.floor.asked.get_mut(&name);
        let Some(asked) = asked.filter(|asked| asked.instance == instance) else {
            return;
        };
        asked.version = Some(version.unwrap_or(0));
        if let Some(term) = &mut self.term {
            term.voters_checked = VotersChecked::default();
            cx.set_timer(Timer::Govern, cx.now);
        }
    }
}
