//! Suspicions: how they start, are confirmed and end (SWIM section 4.2, Lifeguard section IV-B).

use std::sync::Arc;
use std::time::Duration;

use super::{Node, Timer};
use crate::agreement::Quorum;
use crate::config::Tell;
use crate::detector::{Purpose, Suspicion};
use crate::event::{EventKind, Silence, UnreachableCause};
use crate::gossip::Urgency;
use crate::members::{Instance, Name, NameHash, Rank, Statement, Status};
use crate::time::Time;
use crate::wire::Message;

impl Node {
    /// Suspects and reports a member after this node's own probe round has failed.
    pub(super) fn accuse(
        &mut self,
        target: &Name,
        instance: Instance,
        silence: Silence,
        now: Time,
    ) {
        let Some(member) = self.table.get(target.as_str()) else {
            return;
        };
        if member.statement.record.instance != instance {
            return;
        }
        let me = self.me.name.clone();
        let status = member.statement.status;
        self.agree(|replica, cx| replica.report(target, instance, silence, cx));
        match status {
            Status::Alive => {
                self.suspect(target, me.clone(), Some(silence), now);
                if silence == Silence::Refused {
                    self.refuse(target, &[me], now);
                } else {
                    self.probe_early(target, now);
                }
            }
            Status::Suspect => {
                let refused = silence == Silence::Refused;
                let refused = if refused {
                    std::slice::from_ref(&me)
                } else {
                    &[]
                };
                self.confirm(target, &me, refused, now);
            }
            Status::Unreachable | Status::Left => return,
        }
        if self.config.parts.tell_suspects == Tell::Everything {
            // Notify the suspect directly. Its ack carries the refutation.
            let seq = self.next_seq();
            self.ping(target, seq);
        }
    }

    /// Handles another member's suspicion of `name`.
    pub(super) fn on_suspect_claim(
        &mut self,
        name: &Name,
        rank: Rank,
        (by, refused): (Name, &[Name]),
        now: Time,
    ) {
        if self.replica.is_condemned(name.as_str(), rank.instance) {
            // There is already a verdict on it.
            return;
        }
        let Some(status) = self.held_at(name, rank) else {
            return;
        };
        match status {
            Status::Alive => {
                self.suspect(name, by, None, now);
                self.refuse(name, refused, now);
                if refused.is_empty() {
                    self.probe_early(name, now);
                }
            }
            Status::Suspect => self.confirm(name, &by, refused, now),
            Status::Unreachable | Status::Left => {}
        }
    }

    /// Handles another member's claim that `name` is unreachable. If this node considered it alive
    /// until now, it gets the minimum suspicion timeout to refute, however many members agree: a
    /// healed partition must not bring down the other half. Without a partition, all members have
    /// suspected it for about the same time.
    pub(super) fn on_unreachable_claim(
        &mut self,
        name: &Name,
        rank: Rank,
        (by, refused): (Name, &[Name]),
        now: Time,
    ) {
        let Some(status) = self.held_at(name, rank) else {
            return;
        };
        let suspicion = self
            .table
            .get(name.as_str())
            .and_then(|member| member.suspicion.as_ref());
        let ripe = suspicion.is_some_and(|suspicion| suspicion.had_time_to_refute(now));
        match status {
            Status::Alive => {
                self.suspect(name, by, None, now);
                self.hasten(name);
                self.refuse(name, refused, now);
            }
            Status::Suspect if !ripe => {
                self.hasten(name);
                self.refuse(name, refused, now);
            }
            Status::Suspect => self.unreachable(name, UnreachableCause::Told { by }, now),
            Status::Unreachable | Status::Left => {}
        }
    }

    /// A member's status, if the table has exactly this instance and incarnation. `None` if the
    /// claim is outdated.
    fn held_at(&self, name: &Name, rank: Rank) -> Option<Status> {
        let held = &self.table.get(name.as_str())?.statement;
        let record = &held.record;
        let same = (record.instance, record.incarnation) == (rank.instance, rank.incarnation);
        same.then_some(held.status)
    }

    fn suspect(&mut self, name: &Name, by: Name, silence: Option<Silence>, now: Time) {
        let members = self.table.present();
        let Some(member) = self.table.get(name.as_str()) else {
            return;
        };
        let record = member.statement.record.clone();
        let suspicion = Suspicion::new(by.clone(), members, &self.config, now);
        let deadline = suspicion.deadline();
        self.table.merge(
            Statement {
                record,
                status: Status::Suspect,
            },
            now,
        );
        let Some(member) = self.table.get_mut(name.as_str()) else {
            return;
        };
        member.suspicion = Some(Box::new(suspicion));
        let info = self
            .info_of(name.as_str())
            .expect("the member was just merged");
        self.set_timer(Timer::Suspicion(name.clone()), deadline);
        self.tell(
            info,
            EventKind::Suspect {
                by: by.clone(),
                silence,
            },
            now,
        );
        self.note_for_leader(name);
        let pushed = self.gossip_belief(name, now);
        if by == self.me.name && !pushed {
            self.tell_buddies(name);
        }
        if by != self.me.name && self.corroborates(name, now) {
            self.probe(name, Purpose::Watch, now);
        }
        self.look_past(name, now);
    }

    /// Whether to probe another member's suspect immediately. Its buddies do, unless there is a
    /// coordinator, which asks them itself.
    fn corroborates(&self, suspect: &Name, now: Time) -> bool {
        self.is_buddy(suspect) && !self.is_decided_soon(now)
    }

    fn confirm(&mut self, name: &Name, by: &Name, refused: &[Name], now: Time) {
        let Some(member) = self.table.get_mut(name.as_str()) else {
            return;
        };
        let Some(suspicion) = &mut member.suspicion else {
            return;
        };
        let confirmed = suspicion.confirm(by);
        let news_of_refusal = suspicion.refuse(refused, now);
        if !news_of_refusal && !confirmed {
            return;
        }
        let deadline = suspicion.deadline();
        self.set_timer(Timer::Suspicion(name.clone()), deadline);
        // The first K confirmations are gossiped too (Lifeguard section IV-B). With a coordinator
        // they are only piggybacked, because its verdict comes before they matter.
        if news_of_refusal {
            self.gossip_belief(name, now);
        } else if self.is_decided_soon(now) {
            self.gossip_along(name);
        } else {
            self.gossip_member(name, now);
        }
    }

    /// Gossips a hint about a member: a suspicion or its end. Returns whether it is pushed. With a
    /// coordinator, pushes are rate-limited and the rest is piggybacked. That is enough, because
    /// the suspect and the coordinator are notified directly, and the verdict is pushed before the
    /// hints matter.
    pub(super) fn gossip_belief(&mut self, name: &Name, now: Time) -> bool {
        let pushed = !self.is_decided_soon(now) || self.news.beliefs.take(now);
        if pushed {
            self.gossip_member(name, now);
        } else {
            self.gossip_along(name);
        }
        pushed
    }

    /// Sends this node's own suspicion, which was not pushed, to the suspect's buddies, so that
    /// they immediately probe the members after it.
    fn tell_buddies(&mut self, suspect: &Name) {
        if self.is_isolated() {
            return;
        }
        let Some(id) = self.table.id(suspect.as_str()) else {
            return;
        };
        self.news.queue.put(id, Urgency::Normal);
        for buddy in self.table.buddies_of(suspect) {
            let held = self.table.get(buddy.as_str());
            let held = held.map(|member| (member.statement.status, member.statement.record.addr));
            if let Some((Status::Alive, addr)) = held.filter(|_| buddy != self.me.name) {
                self.send_plain((NameHash::of(buddy.as_str()), addr), Message::Gossip);
            }
        }
    }

    /// Whether a verdict can be expected soon: the coordinator is alive, and recently had a quorum.
    pub(super) fn is_decided_soon(&self, now: Time) -> bool {
        let Some(decider) = self
            .replica
            .coordinator_name(&self.around(self.now))
            .filter(|_| self.replica.quorum(&self.around(now)) == Quorum::Held)
        else {
            return false;
        };
        let held = self.table.get(decider.as_str());
        let well = held.is_some_and(|member| member.statement.status == Status::Alive);
        if decider == self.me.name {
            self.decides(now)
        } else {
            well
        }
    }

    /// Pushes all suspicions after the quorum is lost. They may only have been piggybacked so far.
    pub(super) fn push_suspects(&mut self, now: Time) {
        for name in self.suspects() {
            self.gossip_member(&name, now);
        }
    }

    /// Probes the suspects again after an isolation, which invalidates the earlier results.
    pub(super) fn recheck_suspects(&mut self, now: Time) {
        for name in self.suspects() {
            let member = self.table.get(name.as_str());
            let suspicion = member.and_then(|member| member.suspicion.as_ref());
            let accused = suspicion.is_some_and(|of| of.accusers().contains(&self.me.name));
            if accused || self.is_buddy(&name) {
                self.probe(&name, Purpose::Watch, now);
            }
        }
    }

    fn suspects(&self) -> Vec<Name> {
        let suspects = self.table.iter().filter(|member| member.is_suspect());
        suspects
            .map(|member| member.statement.record.name.clone())
            .collect()
    }

    /// Records the members whose probes the suspect's host has refused.
    fn refuse(&mut self, name: &Name, refused: &[Name], now: Time) {
        let Some(member) = self.table.get_mut(name.as_str()) else {
            return;
        };
        let Some(suspicion) = &mut member.suspicion else {
            return;
        };
        if suspicion.refuse(refused, now) {
            let deadline = suspicion.deadline();
            self.set_timer(Timer::Suspicion(name.clone()), deadline);
            self.gossip_belief(name, now);
        }
    }

    fn hasten(&mut self, name: &Name) {
        let Some(member) = self.table.get_mut(name.as_str()) else {
            return;
        };
        let Some(suspicion) = &mut member.suspicion else {
            return;
        };
        suspicion.shorten();
        let deadline = suspicion.deadline();
        self.set_timer(Timer::Suspicion(name.clone()), deadline);
    }

    fn is_buddy(&self, name: &Name) -> bool {
        let rings = self.table.rings();
        (0..rings.ring_count()).any(|ring| {
            rings.successor(ring) == Some(name) || rings.predecessor(ring) == Some(name)
        })
    }

    /// The suspect did not refute in time.
    pub(super) fn on_suspicion_timeout(&mut self, name: &Name, now: Time) {
        let Some(member) = self.table.get(name.as_str()) else {
            return;
        };
        let Some(suspicion) = member.suspicion.as_ref().filter(|_| member.is_suspect()) else {
            return;
        };
        let accusers = suspicion.accusers().to_vec();
        self.unreachable(name, UnreachableCause::Timeout { accusers }, now);
    }

    fn unreachable(&mut self, name: &Name, cause: UnreachableCause, now: Time) {
        let Some(member) = self.table.get(name.as_str()) else {
            return;
        };
        let record = member.statement.record.clone();
        self.accept(
            Statement {
                record,
                status: Status::Unreachable,
            },
            Some(cause),
            now,
        );
    }

    /// Extends all suspicions by the time that this node was stalled.
    pub(super) fn postpone_suspicions(&mut self, by: Duration) {
        for name in self.suspects() {
            let Some(member) = self.table.get_mut(name.as_str()) else {
                continue;
            };
            let Some(suspicion) = &mut member.suspicion else {
                continue;
            };
            suspicion.postpone(by);
            let deadline = suspicion.deadline();
            self.set_timer(Timer::Suspicion(name), deadline);
        }
    }

    /// Marks an instance with a final verdict as unreachable. This is not gossiped, because the
    /// view reaches every member.
    pub(super) fn bury(&mut self, name: &Name, now: Time) {
        let Some(id) = self.table.id(name.as_str()) else {
            return;
        };
        self.news.queue.remove(id);
        let member = self.table.member(id);
        let was = member.statement.status;
        let record = Arc::clone(&member.statement.record);
        if was == Status::Suspect {
            self.timers.cancel(&Timer::Suspicion(name.clone()));
        }
        if was == Status::Alive || was == Status::Suspect {
            let watched = self.watched_on(name);
            let status = Status::Unreachable;
            self.table.merge(Statement { record, status }, now);
            self.take_over(&watched, now);
            self.set_timer(Timer::Forget(name.clone()), now + self.config.forget_after);
        }
    }
}
