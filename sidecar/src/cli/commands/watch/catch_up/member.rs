//! What was reported about one member.

use super::Change;
use super::apps::{self, ReportedApps};
use super::verdicts::{End, Verdicts};
use crate::shapes::{Event, Member};

/// What a comparison needs besides the member.
pub(super) struct Context<'a> {
    pub(super) verdicts: &'a Verdicts,
    /// Whether the agent's view is current, and not one from before its restart.
    pub(super) is_current: bool,
    /// Whether the wait for missing members and apps is over.
    pub(super) is_final: bool,
    /// The last view before the gap, or 0 if it is unknown.
    pub(super) view: u64,
    pub(super) changes: Vec<Change>,
}

#[derive(Debug, Default)]
pub(super) struct Reported {
    /// The latest entry, which may be of an instance that is not admitted yet.
    latest: Option<Member>,
    /// The instance that was reported as up, until its end is reported.
    admitted: Option<Member>,
    /// The last instance that is known to have ended.
    ended: Option<u64>,
    /// Whether the last list lacked the member, so that the agent will announce it as new.
    is_missing: bool,
    apps: ReportedApps,
}

impl Reported {
    /// Whether another instance than this one still counts as up.
    pub(super) fn is_replaced_by(&self, member: &Member) -> bool {
        self.admitted
            .as_ref()
            .is_some_and(|up| up.instance != member.instance)
    }

    /// Whether the member is up, or its verdict is from this view or a later one.
    pub(super) fn matters_since(&self, view: u64) -> bool {
        self.is_running() || self.latest.as_ref().is_some_and(|last| last.view >= view)
    }

    /// Notes an event, derives those that must precede it, and returns whether it is new.
    pub(super) fn on_event(&mut self, event: &Event, cx: &mut Context<'_>) -> bool {
        let member = &event.member;
        let was_missing = std::mem::take(&mut self.is_missing);
        let is_new = match &*event.kind {
            "member-up" => self.admit(member, cx),
            "member-dead" | "member-left" => {
                self.end_predecessors(member, cx);
                self.note_end(member.instance)
            }
            // An agent that starts from a stored view repeats what has happened since.
            "app-down" if self.has_ended(member.instance) && self.apps.is_empty() => false,
            kind if kind != "app-down" && self.has_ended(member.instance) && !cx.is_current => {
                false
            }
            "member-reachable" if was_missing => {
                self.compare(member, cx);
                false
            }
            _ => self.apps.on_event(event, &mut cx.changes),
        };
        self.remember(member);
        is_new
    }

    /// Reports the differences from a list's entry. Returns whether that has left nothing open.
    pub(super) fn on_listed(&mut self, member: &Member, cx: &mut Context<'_>) -> bool {
        let verdict = member.verdict.as_deref();
        if let Some(verdict @ ("dead" | "left")) = verdict {
            self.on_listed_end(member, verdict == "dead", cx);
            return self.on_missing(cx);
        }
        if self.is_outdated(member) && !(cx.is_final && verdict.is_some()) {
            return self.on_missing(cx);
        }
        self.is_missing = false;
        let is_admitted = verdict.is_some() && self.admit(member, cx);
        let is_gone = verdict.is_none() && matches!(&*member.state, "unreachable" | "left");
        if is_gone && self.admitted.is_none() {
            return self.on_missing(cx);
        }
        self.compare(member, cx);
        if is_admitted {
            cx.changes.push(Change::new("member-up", member, None));
        }
        self.remember(member);
        self.apps.on_listed(member, &mut cx.changes);
        if cx.is_final {
            let is_unlisted = |name: &str, _| !member.apps.contains_key(name);
            self.apps
                .end(member, "unknown", is_unlisted, &mut cx.changes);
        }
        if verdict.is_none() {
            self.end_admitted(cx.is_final && is_gone, cx);
        }
        (verdict.is_some() || self.admitted.is_none()) && self.apps.are_listed(member)
    }

    /// A list has no running instance of the member. Returns whether that has left nothing open.
    pub(super) fn on_missing(&mut self, cx: &mut Context<'_>) -> bool {
        self.end_admitted(cx.is_final, cx);
        if let Some(last) = self.latest.as_ref().filter(|_| cx.is_final) {
            self.apps.end(last, "unknown", |_, _| true, &mut cx.changes);
        }
        self.is_missing = self.is_running();
        !self.is_missing
    }

    fn on_listed_end(&mut self, member: &Member, is_death: bool, cx: &mut Context<'_>) {
        let was_seen = self.latest.is_some();
        let is_recent = cx.view != 0 && member.view > cx.view;
        self.end_predecessors(member, cx);
        if self.admitted.is_none() && !self.has_ended(member.instance) {
            match was_seen || is_recent {
                true => report_past_admission(member, cx),
                false => self.ended = Some(member.instance),
            }
        }
        self.remember(member);
        let recorded = cx.verdicts.get(&member.name, member.instance);
        let recorded = recorded.filter(|end| end.is_death == is_death);
        let cause = is_death.then(|| "unknown".into());
        self.report_end(
            member.clone(),
            &recorded.unwrap_or(End { is_death, cause }),
            cx,
        );
    }

    fn is_running(&self) -> bool {
        self.admitted.is_some() || !self.apps.is_empty()
    }

    fn has_ended(&self, instance: u64) -> bool {
        self.ended >= Some(instance)
            || self
                .admitted
                .as_ref()
                .is_some_and(|up| up.instance > instance)
    }

    /// A restarted agent may know less than it did before.
    fn is_outdated(&self, member: &Member) -> bool {
        let version = |of: &Member| (of.instance, of.incarnation);
        self.has_ended(member.instance)
            || self
                .latest
                .as_ref()
                .is_some_and(|last| version(last) > version(member))
    }

    fn remember(&mut self, member: &Member) {
        if self
            .latest
            .as_ref()
            .is_none_or(|last| last.instance <= member.instance)
        {
            self.latest = Some(member.clone());
        }
        if let Some(up) = self
            .admitted
            .as_mut()
            .filter(|up| up.instance == member.instance)
        {
            up.clone_from(member);
        }
    }

    /// Reports a change of the state, the tags or the address.
    fn compare(&self, member: &Member, cx: &mut Context<'_>) {
        let known = self
            .latest
            .as_ref()
            .filter(|last| last.instance == member.instance);
        let hint = match &*member.state {
            _ if member.is_self || known.is_some_and(|known| known.state == member.state) => None,
            "alive" => Some(("member-reachable", None)),
            "suspect" => Some(("member-suspect", None)),
            "degraded" => Some(("member-degraded", None)),
            "unreachable" => Some(("member-unreachable", Some("told"))),
            "left" => Some(("member-unreachable", Some("goodbye"))),
            _ => None,
        };
        cx.changes
            .extend(hint.map(|(kind, cause)| Change::new(kind, member, cause)));
        if known.is_some_and(|known| (&known.tags, known.addr) != (&member.tags, member.addr)) {
            cx.changes.push(Change::new("member-updated", member, None));
        }
    }

    /// Notes that an instance is up, and returns whether that is new.
    fn admit(&mut self, member: &Member, cx: &mut Context<'_>) -> bool {
        if self.is_outdated(member) && !cx.is_current {
            return false;
        }
        // `muster recover` can give up a verdict, and a new cluster accepts any instance.
        self.end_predecessors(member, cx);
        if self.is_replaced_by(member) {
            self.end_admitted(true, cx);
        }
        if self.has_ended(member.instance) {
            (self.ended, self.latest) = (None, None);
        }
        self.admitted.replace(member.clone()).is_none()
    }

    /// Notes that an instance has ended, and returns whether that is new.
    fn note_end(&mut self, instance: u64) -> bool {
        let is_new = !self.has_ended(instance);
        self.admitted.take_if(|up| up.instance == instance);
        self.ended = self.ended.max(Some(instance));
        is_new
    }

    /// Reports the end of the admitted instance, if it is on record or certain. Without a record,
    /// it is not called a death.
    fn end_admitted(&mut self, is_certain: bool, cx: &mut Context<'_>) {
        let Some(up) = self.admitted.clone() else {
            return;
        };
        let recorded = cx.verdicts.get(&up.name, up.instance);
        if let Some(end) = recorded.or_else(|| is_certain.then(End::unexplained)) {
            self.report_end(up, &end, cx);
        }
    }

    /// Reports the ends of the instances before this one, which has a verdict.
    fn end_predecessors(&mut self, member: &Member, cx: &mut Context<'_>) {
        if self
            .admitted
            .as_ref()
            .is_some_and(|up| up.instance < member.instance)
        {
            self.end_admitted(true, cx);
        }
        let (Some(ended), None) = (self.ended, &self.admitted) else {
            return;
        };
        for (instance, end) in cx.verdicts.between(&member.name, ended, member.instance) {
            let mut unseen = Member {
                instance,
                ..member.clone()
            };
            unseen.apps.clear();
            report_past_admission(&unseen, cx);
            self.report_end(unseen, &end, cx);
        }
    }

    fn report_end(&mut self, mut member: Member, end: &End, cx: &mut Context<'_>) {
        let (kind, state) = match end.is_death {
            true => ("member-dead", "dead"),
            false => ("member-left", "left"),
        };
        (member.state, member.verdict) = (state.into(), Some(state.into()));
        for app in member.apps.values_mut().filter(|app| app.state == "up") {
            *app = apps::ended(app, kind);
        }
        // An agent never sends these events about its own member.
        if self.note_end(member.instance) && !member.is_self {
            cx.changes
                .push(Change::new(kind, &member, end.cause.as_deref()));
        }
        self.apps.end(
            &member,
            kind,
            |_, of| of <= member.instance,
            &mut cx.changes,
        );
    }
}

/// Reports the start of an instance that has both begun and ended during the gap.
fn report_past_admission(member: &Member, cx: &mut Context<'_>) {
    if !member.is_self {
        let up = Member {
            state: "alive".into(),
            verdict: Some("up".into()),
            ..member.clone()
        };
        cx.changes.push(Change::new("member-up", &up, None));
    }
}
