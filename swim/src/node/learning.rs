//! Merges updates about members into the table, emits the resulting events, and gossips the
//! changes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::{Node, Timer};
#[cfg(feature = "sim")]
use crate::agreement::RosterCache;
use crate::agreement::{Verdict, View};
use crate::event::{DeadCause, EventKind, MemberInfo, State, UnreachableCause};
use crate::gossip::Urgency;
use crate::limits;
#[cfg(feature = "sim")]
use crate::members::Records;
use crate::members::{MemberId, Merge, Name, NameRef, Rank, Record, RecordRef, Statement, Status};
use crate::time::Time;
use crate::wire::{Entry, Header, Update};

impl Node {
    /// Shares the record and roster caches with other simulated nodes.
    #[cfg(feature = "sim")]
    pub(crate) fn share(&mut self, records: Records, rosters: RosterCache) {
        self.records = records;
        self.replica.share(rosters);
    }

    /// Reserves table capacity for an expected number of members.
    #[cfg(feature = "sim")]
    pub(crate) fn reserve(&mut self, members: usize) {
        self.table.reserve(members);
    }

    /// Handles an update from a datagram. `known` is its subject's ID, looked up just before.
    pub(super) fn learn(
        &mut self,
        update: Update<RecordRef<'_>, NameRef<'_>>,
        known: Option<MemberId>,
        header: &Header<'_>,
        from: SocketAddr,
        now: Time,
    ) {
        match update {
            Update::Record(record) => self.learn_record(&record, known, now),
            Update::Claim {
                name,
                instance,
                incarnation,
                status,
                by,
                refused,
            } => {
                let (name, rank) = (name.as_str(), Rank::new(instance, incarnation, status));
                if name == self.me.name.as_str() {
                    return self.on_word_about_me(rank, None, now);
                }
                if self.refuses_as_absurd(rank, known) {
                    return;
                }
                if self.lacks_record(name, rank) {
                    // The sender has a record that we missed, or that is too large for a datagram.
                    return self.pull_news(self.listens_at(header, from), now);
                }
                self.on_claim(name, rank, (by.as_str(), &refused), now);
                let by_itself = header.from == name && header.instance == instance;
                if by_itself && status == Status::Left {
                    self.on_own_goodbye(name, rank, from);
                }
            }
        }
    }

    /// Whether a rank claimed for another member is implausible; counts it if so. `known` is the
    /// member's ID, if it has one.
    fn refuses_as_absurd(&mut self, rank: Rank, known: Option<MemberId>) -> bool {
        let held = known.map(|id| &self.table.member(id).statement.record);
        let absurd = rank.is_implausible(held.map(|held| (held.instance, held.incarnation)));
        self.stats.dropped.absurd += u64::from(absurd);
        absurd
    }

    /// Handles a leave message that comes directly from the member. Only such a message is as good
    /// as a verdict to the coordinator: anyone with the key can use a member's name, but not its
    /// address.
    fn on_own_goodbye(&mut self, name: &str, rank: Rank, from: SocketAddr) {
        let Some(member) = self.table.get(name) else {
            return;
        };
        let held = &member.statement;
        if held.rank() != rank || held.record.addr != from {
            return;
        }
        let of = held.record.name.clone();
        if self.table.note_direct_leave(name) {
            self.note_for_leader(&of);
        }
    }

    /// Drops a second-hand entry that the member's own datagram shows to be implausible, and pulls
    /// its record again.
    pub(super) fn unlearn(&mut self, name: &Name, from: SocketAddr, now: Time) {
        self.stats.dropped.absurd += 1;
        self.timers.cancel(&Timer::Suspicion(name.clone()));
        self.timers.cancel(&Timer::Forget(name.clone()));
        if let Some(id) = self.table.id(name.as_str()) {
            self.news.queue.remove(id);
        }
        self.table.forget(name, now);
        self.pull_news(from, now);
    }

    /// Handles a member's own record, which says that it is alive.
    fn learn_record(&mut self, record: &RecordRef<'_>, known: Option<MemberId>, now: Time) {
        let (name, rank) = (record.name.as_str(), rank_of(record, Status::Alive));
        if name == self.me.name.as_str() {
            return self.on_word_about_me(rank, Some(record.addr), now);
        }
        if self.refuses_as_absurd(rank, known) {
            return;
        }
        let held = known.map(|id| &self.table.member(id).statement);
        // Two processes that started at the same instant can have different records of one version.
        if held.is_some_and(|held| rank < held.rank() || record.matches(&held.record)) {
            return;
        }
        let status = self.replica.status_under_verdict(name, rank);
        let record = self.records.of(record);
        self.accept(Statement { record, status }, None, now);
    }

    /// Handles an entry of another member's table, received on a stream.
    pub(super) fn learn_entry(
        &mut self,
        entry: &Entry<RecordRef<'_>>,
        known: Option<MemberId>,
        by: &Name,
        now: Time,
    ) {
        let (record, status, rank) = (&entry.record, entry.status, entry.rank());
        if status == Status::Alive {
            return self.learn_record(record, known, now);
        }
        let name = record.name.as_str();
        if name == self.me.name.as_str() {
            return self.on_word_about_me(rank, Some(record.addr), now);
        }
        let lost_for = Duration::from_secs(entry.lost_for_s.into());
        let held = self.table.get(name).map(|member| member.statement.status);
        let present = matches!(held, Some(Status::Alive | Status::Suspect));
        match status {
            // A member that this node never knew has left, so there is nothing to remove.
            Status::Left if held.is_none() => {}
            Status::Suspect | Status::Unreachable | Status::Left
                if self.refuses_as_absurd(rank, known) => {}
            // Already forgotten here, and soon at the sender too.
            Status::Unreachable if self.forgotten.get(name).is_some_and(|old| rank <= *old) => {}
            Status::Unreachable if held.is_none() && lost_for >= self.config.forget_after => {}
            Status::Unreachable if !present => {
                let cause = UnreachableCause::Told { by: by.clone() };
                let record = self.records.of(record);
                let name = record.name.clone();
                self.accept(Statement { record, status }, Some(cause), now);
                self.on_lost_before(&name, rank, lost_for, now);
            }
            Status::Alive | Status::Suspect | Status::Unreachable | Status::Left => {
                if self.lacks_record(name, rank) {
                    self.learn_record(record, known, now);
                }
                self.on_claim(name, rank, (by.as_str(), &[]), now);
            }
        }
    }

    /// Backdates the loss of a member by `lost_for`, so that it is forgotten that much earlier.
    fn on_lost_before(&mut self, name: &Name, rank: Rank, lost_for: Duration, now: Time) {
        let held = self.table.get_mut(name.as_str());
        let Some(member) = held.filter(|held| held.statement.rank() == rank) else {
            return;
        };
        member.lost_before(lost_for.saturating_sub(now.since(member.since)));
        let left = self
            .config
            .forget_after
            .saturating_sub(member.lost_for(now));
        self.set_timer(Timer::Forget(name.clone()), now + left);
    }

    /// Whether `rank` refers to a record that this node lacks. A leave message needs no record.
    fn lacks_record(&self, name: &str, rank: Rank) -> bool {
        let held = self.table.get(name);
        let Some(held) = held.map(|member| &member.statement.record) else {
            return rank.status != Status::Left;
        };
        rank.instance > held.instance
            || rank.instance == held.instance
                && rank.incarnation > held.incarnation
                && rank.status != Status::Left
    }

    fn on_claim(
        &mut self,
        name: &str,
        rank: Rank,
        (by, refused): (&str, &[NameRef<'_>]),
        now: Time,
    ) {
        let Some(held) = self.table.get(name).map(|member| &member.statement) else {
            return;
        };
        // A claim about an older instance or incarnation is obsolete.
        if rank.instance != held.record.instance || rank < held.rank() {
            return;
        }
        let (record, status) = (Arc::clone(&held.record), rank.status);
        let by = || Name::new(by).expect("names are checked when they are decoded");
        let refused: Vec<Name> = refused.iter().map(|name| name.to_name()).collect();
        match status {
            Status::Alive => {}
            Status::Suspect => {
                self.on_suspect_claim(&record.name, rank, (by(), &refused), now);
            }
            Status::Unreachable => {
                self.on_unreachable_claim(&record.name, rank, (by(), &refused), now);
            }
            Status::Left => {
                let record = at_version(record, rank);
                self.accept(Statement { record, status }, None, now);
            }
        }
    }

    /// Merges a statement about another member. If it is new, emits events, sets timers and gossips
    /// it.
    pub(super) fn accept(
        &mut self,
        statement: Statement,
        cause: Option<UnreachableCause>,
        now: Time,
    ) {
        debug_assert_ne!(
            statement.record.name, self.me.name,
            "a node never accepts a statement about itself"
        );
        debug_assert_ne!(
            statement.status,
            Status::Suspect,
            "suspicions are merged by `suspect`"
        );
        let name = statement.record.name.clone();
        let status = statement.status;
        self.make_room_for(&name, now);
        let watched = self.watched_on(&name);
        let (id, before) = match self.table.merge(statement, now) {
            Merge::Old => return,
            Merge::Full => {
                self.stats.dropped.members += 1;
                return;
            }
            Merge::Crowded => {
                self.stats.dropped.crowded += 1;
                return;
            }
            Merge::New(id) => {
                // This node is no longer alone, whichever side made contact.
                self.end_joining();
                (id, None)
            }
            Merge::Changed(id, before) => (id, Some(before)),
        };
        let newcomer = before.is_none();
        self.tell_leader(&name, before.as_ref(), id);
        match before.as_ref().map(|before| before.status) {
            None => {
                if self.forgotten.remove(&name).is_some() {
                    self.timers.cancel(&Timer::Forget(name.clone()));
                }
            }
            Some(Status::Alive) => {}
            Some(Status::Suspect) => self.timers.cancel(&Timer::Suspicion(name.clone())),
            Some(Status::Unreachable | Status::Left) => {
                self.timers.cancel(&Timer::Forget(name.clone()));
            }
        }
        let forget_after = match status {
            Status::Alive | Status::Suspect => None,
            Status::Unreachable => Some(self.config.forget_after),
            Status::Left => Some(limits::TOMBSTONE),
        };
        if let Some(after) = forget_after {
            self.take_over(&watched, now);
            self.set_timer(Timer::Forget(name), now + after);
        }
        let held = &self.table.member(id).statement;
        let other_apps = before
            .as_ref()
            .is_some_and(|before| before.record.apps != held.record.apps);
        let only_belief = before
            .as_ref()
            .is_some_and(|before| held.differs_only_in_status(before));
        let name = held.record.name.clone();
        self.announce(id, before, cause, now);
        if other_apps {
            self.gossip(id, Urgency::First, now);
            self.hurry(now);
        } else if only_belief {
            self.gossip_belief(&name, now);
        } else if !(newcomer && self.is_crowded(self.news.queue.fresher_than(self.pushes()))) {
            self.gossip(id, self.urgency_of(id), now);
        }
    }

    /// Emits the events for the change from `before`.
    fn announce(
        &mut self,
        id: MemberId,
        before: Option<Statement>,
        cause: Option<UnreachableCause>,
        now: Time,
    ) {
        let member = self.table.member(id);
        let status = member.statement.status;
        let info = self.describe(self.table.info(member));
        let mut held = None;
        if let Some(before) = before {
            let same_life = before.record.instance == info.instance;
            let here = matches!(before.status, Status::Alive | Status::Suspect);
            if !same_life && here {
                let superseded = UnreachableCause::Superseded {
                    instance: info.instance,
                };
                let old = self.describe(superseded_info(&before.record, now));
                if old.state == State::Unreachable {
                    self.tell(old, EventKind::Unreachable { cause: superseded }, now);
                }
            }
            if !same_life && before.status != Status::Left {
                let old = self.describe(superseded_info(&before.record, now));
                self.tell_apps_replaced(&old, info.instance, now);
            }
            held = same_life.then_some(before);
        }
        let held_status = held.as_ref().map(|held| held.status);
        let unchanged =
            |held: &Statement| held.record.tags == info.tags && held.record.addr == info.addr;
        let updated = held.as_ref().is_some_and(|held| !unchanged(held));
        match status {
            Status::Alive => {
                if held_status != Some(Status::Alive) {
                    self.tell(info.clone(), EventKind::Reachable, now);
                }
                if updated {
                    self.tell(info.clone(), EventKind::Updated, now);
                }
            }
            Status::Unreachable if held_status == Some(Status::Unreachable) => {
                if updated {
                    self.tell(info.clone(), EventKind::Updated, now);
                }
            }
            Status::Unreachable if info.verdict == Some(Verdict::Dead) => {
                let cause = DeadCause::Unknown;
                self.tell(info.clone(), EventKind::Dead { cause }, now);
            }
            Status::Unreachable if info.verdict == Some(Verdict::Left) => {
                self.tell(info.clone(), EventKind::Left, now);
            }
            Status::Unreachable => {
                let by = self.me.name.clone();
                let cause = cause.unwrap_or(UnreachableCause::Told { by });
                self.tell(info.clone(), EventKind::Unreachable { cause }, now);
            }
            // The instance was known when the verdict arrived, so its event was emitted then.
            Status::Left
                if held.is_some()
                    && matches!(info.verdict, Some(Verdict::Left | Verdict::Dead)) => {}
            Status::Left if info.verdict == Some(Verdict::Left) => {
                self.tell(info.clone(), EventKind::Left, now);
            }
            Status::Left if info.verdict == Some(Verdict::Dead) => {
                let cause = DeadCause::Unknown;
                self.tell(info.clone(), EventKind::Dead { cause }, now);
            }
            Status::Left => {
                let cause = UnreachableCause::Goodbye;
                self.tell(info.clone(), EventKind::Unreachable { cause }, now);
            }
            Status::Suspect => {}
        }
        if held.is_none() {
            self.tell_agreed(&info, now);
        }
        let gone = matches!(info.verdict, Some(Verdict::Dead | Verdict::Left));
        let over = |held: &Statement| gone || held.status == Status::Left;
        let held = held.as_ref().map(|held| (&*held.record, over(held)));
        self.tell_apps(held, &info, now);
    }

    /// Emits the events for what was agreed about an instance before its record arrived. A
    /// restarted voter may become coordinator in one cut, and be admitted only in the next.
    fn tell_agreed(&mut self, info: &MemberInfo, now: Time) {
        if info.verdict == Some(Verdict::Up) {
            self.tell(info.clone(), EventKind::Up, now);
        }
        if self
            .replica
            .coordinator_name(&self.around(self.now))
            .as_ref()
            == Some(&info.name)
        {
            self.tell(info.clone(), EventKind::CoordinatorChanged, now);
        }
    }

    /// Notifies the replica, if it is the coordinator, of a member's change or refutation.
    fn tell_leader(&mut self, name: &Name, before: Option<&Statement>, id: MemberId) {
        if !self.replica.has_term() {
            return;
        }
        let held = &self.table.member(id).statement;
        let refuted = before.is_some_and(|before| {
            let same_life = before.record.instance == held.record.instance;
            same_life
                && held.record.incarnation > before.record.incarnation
                && held.status == Status::Alive
        });
        if refuted {
            self.agree(|replica, cx| replica.note_refutation(name, cx));
        }
        self.note_for_leader(name);
    }

    /// If the table is full, evicts the member that has been gone the longest and is not in the
    /// view.
    pub(super) fn make_room_for(&mut self, name: &Name, now: Time) {
        let in_view = |held: &Statement| {
            self.replica
                .succeeds_a_member(held.record.name.as_str(), held.record.instance)
        };
        if self.table.id(name.as_str()).is_none()
            && let Some(gone) = self.table.eviction_candidate(|held| !in_view(held))
        {
            self.timers.cancel(&Timer::Forget(gone.clone()));
            self.on_forget_timeout(&gone, now);
        }
    }

    /// Forgets a member that is unreachable or has left. An unreachable member leaves a tombstone,
    /// because others forget it at different times and must not reintroduce it.
    pub(super) fn on_forget_timeout(&mut self, name: &Name, now: Time) {
        if self.forgotten.remove(name).is_some() {
            return;
        }
        let held = self
            .table
            .get(name.as_str())
            .map(|member| &member.statement);
        if let Some(held) = held
            && self
                .replica
                .succeeds_a_member(name.as_str(), held.record.instance)
        {
            // Members of the view are never forgotten, however long a verdict takes. Nor are their
            // later instances, or the older instance would count again.
            return self.set_timer(Timer::Forget(name.clone()), now + self.config.forget_after);
        }
        if let Some(id) = self.table.id(name.as_str()) {
            self.news.queue.remove(id);
        }
        let Some(statement) = self.table.forget(name, now) else {
            return;
        };
        if statement.status == Status::Unreachable && self.forgotten.len() < limits::MEMBERS {
            self.forgotten.insert(name.clone(), statement.rank());
            self.set_timer(Timer::Forget(name.clone()), now + limits::TOMBSTONE);
        }
    }
}

/// The record to store with a leave message. If the message refers to a later incarnation than the
/// known one, only that number matters, not the rest of that record.
fn at_version(held: Arc<Record>, rank: Rank) -> Arc<Record> {
    if held.incarnation == rank.incarnation {
        return held;
    }
    let mut record = Record::clone(&held);
    record.incarnation = rank.incarnation;
    Arc::new(record)
}

fn rank_of(record: &RecordRef<'_>, status: Status) -> Rank {
    Rank::new(record.instance, record.incarnation, status)
}

fn superseded_info(record: &Record, now: Time) -> MemberInfo {
    MemberInfo {
        name: record.name.clone(),
        addr: record.addr,
        instance: record.instance,
        incarnation: record.incarnation,
        state: State::Unreachable,
        since: now,
        tags: record.tags.clone(),
        apps: record.apps.clone(),
        is_self: false,
        rtt: None,
        verdict: None,
        view: View(0),
        voter: false,
    }
}
