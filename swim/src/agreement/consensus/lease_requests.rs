//! Lease requests: the leader sends them, and the other voters answer.

use std::time::Duration;

use omnipaxos::ballot_leader_election::Ballot;
use smallvec::SmallVec;

use super::message::ConsensusMessage;
use super::{BEHIND, Consensus, RENEWALS, REPEATS, VoterNumber};
use crate::base::config::shortest_lease;
use crate::base::{Time, limits};
use crate::members::Instance;

impl Consensus {
    /// Handles the leader's lease request, which also carries the length of its log.
    pub(super) fn on_ask(
        &mut self,
        (ballot, instance): (Ballot, Instance),
        (round, held): (u32, bool),
        (accepted, decided): (u64, u64),
        now: Time,
    ) {
        let Some(paxos) = &mut self.paxos else {
            return;
        };
        let promised = paxos.get_promise();
        if promised > ballot {
            let outbid = ConsensusMessage::Outbid { ballot, promised };
            return self.write(ballot.pid, &outbid);
        }
        let state = self.log.lock();
        let ours = (state.cuts.len() as u64, state.decided() as u64);
        drop(state);
        let promised = promised == ballot;
        if promised {
            let round_trip = self.round_trips[VoterNumber(ballot.pid).place()];
            self.lease_length.on_ask(ballot, round_trip, now);
            self.leases.set_grant_length(self.lease_length.lasts());
        }
        let granted = promised.then(|| self.leases.on_ask((ballot, instance), held, now));
        if let Some(lasts) = granted.flatten() {
            if held {
                self.pace.on_lease();
            }
            let grant = ConsensusMessage::Grant {
                ballot,
                round,
                lasts,
            };
            let lock_expiry = self.leases.lock_leases.left(now);
            self.write_with(ballot.pid, &grant, Some(lock_expiry));
        }
        // While an entry is undecided, a message about it may have been lost, even if the logs
        // match.
        if promised && ours == (accepted, decided) && accepted == decided {
            self.behind = None;
            return;
        }
        let (since, times) = *self.behind.get_or_insert((now, 1));
        if now.since(since) >= self.leases.lasts() / BEHIND * times {
            self.behind = Some((now, (times * 2).min(BEHIND)));
            if let Some(paxos) = &mut self.paxos {
                paxos.reconnected(ballot.pid);
            }
        }
    }

    /// The lease length by which requests are paced. A candidate may have been granted only the
    /// last microseconds of a lease. At that pace, it would forget each round before its grants.
    pub(super) fn paced_length(&self, now: Time) -> Duration {
        let length = self.leases.length();
        match self.leases.left(now) {
            Some(_) => length,
            None => length.max(shortest_lease(self.settings.lease)),
        }
    }

    /// Starts a new round of lease requests.
    pub(super) fn ask(&mut self, now: Time) {
        let Some(ballot) = self.leading else {
            return;
        };
        self.leases.ask(self.facts.me, ballot, now);
        let settled = self.ask_silent(ballot, now);
        let length = self.paced_length(now);
        let interval = self.leases.lock_leases.request_interval(now);
        (self.next_ask, self.repeat) = if settled {
            let soon = now + length / BEHIND;
            (now + interval.min(length / RENEWALS), Some((soon, REPEATS)))
        } else {
            (now + (length / BEHIND).min(interval / 4), None)
        };
    }

    /// Resends the last request to the voters that have not granted it.
    pub(super) fn ask_again(&mut self, now: Time) {
        let (Some(ballot), Some((_, times))) = (self.leading, self.repeat) else {
            return;
        };
        self.ask_silent(ballot, now);
        let pause = self.paced_length(now) / BEHIND * 2u32.pow(REPEATS + 1 - times);
        self.repeat = (times > 1).then_some((now + pause, times - 1));
    }

    /// Sends the last request to every voter that has not granted it. Returns whether the lease is
    /// held and the whole log is decided.
    pub(super) fn ask_silent(&mut self, ballot: Ballot, now: Time) -> bool {
        let held = self.leases.left(now).is_some();
        let state = self.log.lock();
        let (accepted, decided) = (state.cuts.len(), state.decided());
        drop(state);
        let ask = ConsensusMessage::Ask {
            ballot,
            round: self.leases.last_round(),
            held,
            accepted: accepted as u64,
            decided: decided as u64,
        };
        let silent: SmallVec<[u64; limits::VOTERS]> = self.silent().collect();
        for voter in silent {
            self.write_with(voter, &ask, Some(self.leases.lock_window()));
        }
        held && accepted == decided
    }

    /// The voters that have not granted the last request.
    pub(super) fn silent(&self) -> impl Iterator<Item = u64> {
        (1..=self.facts.voters).filter(|voter| !self.leases.has_granted(*voter))
    }
}
