//! What this member knows of the cluster version, and of the members that keep it from changing
//! (design: Releases).

use std::collections::BTreeSet;

use super::Learner;
use crate::agreed_state::Version;
use crate::agreement::NodeState;
use crate::members::{Intent, Name, Profile, Record};

impl Learner {
    pub(crate) fn version(&self) -> Version {
        self.roster()
            .map_or(Version::OLDEST, |roster| roster.state.version)
    }

    /// The version that a peer must support. Another peer's word can only lower it.
    pub(crate) fn required_version(&self) -> u8 {
        let own = Version::required_at(self.version().number);
        self.later_version
            .map_or(own, |later| own.min(Version::required_at(later)))
    }

    pub(crate) fn is_unsupported(&self, record: &Record) -> bool {
        record.fields.is_older_than(self.required_version())
    }

    pub(crate) fn set_later_version(&mut self, version: u8) {
        self.later_version = Some(version);
    }

    /// The members that are not known to accept this version.
    pub(crate) fn holding_back<'a>(
        &'a self,
        version: u8,
        cx: &NodeState<'a>,
    ) -> BTreeSet<&'a Name> {
        let Some(roster) = self.roster() else {
            return BTreeSet::new();
        };
        let profile = |name: &Name| {
            if *name == cx.me.name {
                return Profile::of(cx.config, Intent::Votes);
            }
            let record = &cx.members.get(name.as_str())?.statement.record;
            let removed = roster.removal(name.as_str()).map(|of| of.instance);
            let is_current = Some(record.instance) >= self.admitted_instance(name).or(removed);
            if !is_current {
                return None;
            }
            record.fields.profile().copied()
        };
        let is_known = |name: &&Name| cx.members.get(name.as_str()).is_some();
        // Without a spare member, a voter keeps its slot even when it is retired.
        let is_expected = |name: &&Name| {
            let removal = roster.removal(name.as_str());
            removal.is_none_or(|removal| !removal.is_retired)
        };
        let members = roster.entries().iter().map(|of| &of.name);
        members
            .chain(cx.present_records().map(|of| &of.name))
            .chain(self.voter_names().filter(is_expected))
            .chain(roster.absent().filter(is_known))
            .filter(|name| profile(name).is_none_or(|of| of.version_limit < version))
            .collect()
    }
}

impl<'a> NodeState<'a> {
    pub(crate) fn present_records(&self) -> impl Iterator<Item = &'a Record> + use<'a> {
        let all = self.members.iter().map(|of| &of.statement);
        all.filter(|of| of.status.is_present())
            .map(|of| &*of.record)
    }
}
