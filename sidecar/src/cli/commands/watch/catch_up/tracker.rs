//! Compares the agent's lists and events with what was reported. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::Change;
use super::member::{Context, Reported};
use super::verdicts::Verdicts;
use crate::shapes::{Event, Member, Reset};

/// How long a member or an app may be missing from a current list. After all agents have restarted,
/// the voters wait 30 s for a member, and so do members that look for a lost one.
pub(super) const MISSING_WAIT: Duration = Duration::from_secs(60);

/// For how many views a member that has ended is remembered, to recognize a repeated event.
const REMEMBERED_VIEWS: u64 = 4096;

#[derive(Debug, Default)]
pub(super) struct Tracker {
    members: BTreeMap<String, Reported>,
    /// The number of members after the last pruning.
    kept: usize,
    /// The last view whose changes were all reported.
    view: u64,
    /// The local instance, if the last list had admitted it. That proves that the list was current.
    admitted_as: Option<u64>,
    /// Since when current lists have lacked something.
    incomplete_since: Option<Instant>,
}

impl Tracker {
    /// Whether the agent's events will report all further changes.
    pub(super) fn is_settled(&self) -> bool {
        self.admitted_as.is_some() && self.incomplete_since.is_none()
    }

    /// Whether this is a verdict on an instance whose predecessor's end was not reported.
    pub(super) fn skips_verdict(&self, event: &Event) -> bool {
        let known = self.members.get(&event.member.name);
        matches!(&*event.kind, "member-up" | "member-dead" | "member-left")
            && known.is_some_and(|known| known.is_replaced_by(&event.member))
    }

    /// Returns the changes that precede an event, and whether the event itself is new.
    pub(super) fn on_event(&mut self, event: &Event, verdicts: &Verdicts) -> (Vec<Change>, bool) {
        let mut cx = self.context(verdicts);
        let is_new = self.entry(&event.member).on_event(event, &mut cx);
        if self.is_settled() {
            self.view = event.view;
            self.prune();
        }
        (cx.changes, is_new)
    }

    /// Returns the changes that lead to this list.
    pub(super) fn on_list(
        &mut self,
        list: &Reset,
        verdicts: &Verdicts,
        now: Instant,
    ) -> Vec<Change> {
        let is_admitted = |of: &&Member| of.is_self && of.verdict.as_deref() == Some("up");
        let admitted_as = list.members.iter().find(is_admitted).map(|me| me.instance);
        if std::mem::replace(&mut self.admitted_as, admitted_as) != admitted_as {
            self.incomplete_since = None;
        }
        let since = self.incomplete_since.unwrap_or(now);
        let mut cx = self.context(verdicts);
        cx.is_final = now >= since + MISSING_WAIT;
        let is_complete = self.compare(&list.members, &mut cx);
        self.incomplete_since = (cx.is_current && !is_complete).then_some(since);
        if self.is_settled() {
            self.view = list.view;
            self.prune();
        }
        cx.changes
    }

    fn compare(&mut self, members: &[Member], cx: &mut Context<'_>) -> bool {
        let names: BTreeSet<&String> = members.iter().map(|member| &member.name).collect();
        let mut is_complete = true;
        for (name, known) in &mut self.members {
            is_complete &= names.contains(name) || known.on_missing(cx);
        }
        // In the order of the verdicts, a host ends before another one takes over its address.
        let mut members = Vec::from_iter(members);
        members.sort_by_key(|member| member.view);
        for member in members {
            is_complete &= self.entry(member).on_listed(member, cx);
        }
        is_complete
    }

    fn entry(&mut self, member: &Member) -> &mut Reported {
        self.members.entry(member.name.clone()).or_default()
    }

    fn context<'a>(&self, verdicts: &'a Verdicts) -> Context<'a> {
        Context {
            verdicts,
            is_current: self.admitted_as.is_some(),
            is_final: false,
            view: self.view,
            changes: Vec::new(),
        }
    }

    fn prune(&mut self) {
        if self.members.len() > 2 * self.kept {
            let oldest = self.view.saturating_sub(REMEMBERED_VIEWS);
            self.members.retain(|_, known| known.matters_since(oldest));
            self.kept = self.members.len();
        }
    }
}
