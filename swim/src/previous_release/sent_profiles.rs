//! The profiles of the members, whether they are in their records or were sent separately.

use std::collections::BTreeMap;

use super::Learner;
use crate::agreement::NodeState;
use crate::members::{Instance, Name, Profile, Record};

/// The profiles that members have sent, each with the instance and the number of its message.
pub(super) type SentProfiles = BTreeMap<Name, (Instance, u32, Profile)>;

impl Learner {
    pub(crate) fn profile_of<'a>(&'a self, record: &'a Record) -> Option<&'a Profile> {
        record.tags.profile().or_else(|| {
            let (instance, _, profile) = self.sent_profiles.get(&record.name)?;
            (*instance == record.instance).then_some(profile)
        })
    }

    /// Stores the profile of a known member, unless a later message has overtaken it.
    pub(crate) fn store_profile(
        &mut self,
        from: &str,
        (instance, seq): (Instance, u32),
        text: &str,
        cx: &NodeState<'_>,
    ) -> Option<Name> {
        let record = &cx.members.get(from)?.statement.record;
        let profile = Profile::parse(text).filter(|_| record.instance == instance)?;
        let all = &mut self.sent_profiles;
        if all.len() > 2 * cx.members.present() {
            all.retain(|name, _| {
                cx.members
                    .get(name.as_str())
                    .is_some_and(|of| of.statement.status.is_present())
            });
        }
        let is_overtaken = all
            .get(from)
            .is_some_and(|(of, last, _)| *of == instance && seq.wrapping_sub(*last) > u32::MAX / 2);
        if !is_overtaken {
            all.insert(record.name.clone(), (instance, seq, profile));
        }
        Some(record.name.clone())
    }
}
