//! Messages between voters, and the checks that they must pass before they are processed.

use std::time::Duration;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message;
use omnipaxos::messages::ballot_leader_election::{BLEMessage, HeartbeatMsg};
use omnipaxos::messages::sequence_paxos::{PaxosMessage, PaxosMsg, Promise};
use omnipaxos::util::LogSync;
use serde::{Deserialize, Serialize};

use super::storage::LONGEST;
use crate::agreed_state::LogEntry;
use crate::wire::DropReason;

/// A message between two voters of one configuration.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum ConsensusMessage {
    /// A message of the replicated log.
    Log(PaxosMsg<LogEntry>),
    /// A heartbeat of the leader election.
    Beat(HeartbeatMsg),
    /// A lease request from the leader with this ballot.
    Ask {
        ballot: Ballot,
        round: u32,
        /// Whether the leader currently holds a lease.
        held: bool,
        /// The length of its log.
        accepted: u64,
        /// The number of decided entries in it.
        decided: u64,
    },
    /// Grants the lease for `lasts`, counted from the arrival of the request.
    Grant {
        ballot: Ballot,
        round: u32,
        lasts: Duration,
    },
    /// Rejects a lease request, because the voter has promised a higher ballot.
    Outbid { ballot: Ballot, promised: Ballot },
}

/// What follows a message. Earlier releases ignore the parts that they lack.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Trailer {
    /// The time until all lock leases have expired.
    pub(super) lock_expiry: Option<Duration>,
    /// Only in a request, and only with `lock_expiry`.
    pub(super) pacing: Option<Pacing>,
    /// Only in a grant: the voter has stored a bound that covers the request.
    pub(super) is_stored: bool,
    /// Only in a grant: how long a save takes at the voter. It is sent in milliseconds.
    pub(super) save_time: Duration,
    /// Only with the end of a log: the hash of the entries before that.
    pub(super) prefix_hash: Option<u64>,
}

/// How the leader's requests fare. Both times are sent in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pacing {
    /// How long it waits for the grants of a majority.
    pub(super) round_trip: Duration,
    /// The longest time until its next request.
    pub(super) next: Duration,
}

impl ConsensusMessage {
    pub(super) fn write(&self, trailer: Trailer) -> Vec<u8> {
        let millis = |time: Duration| u16::try_from(time.as_millis()).unwrap_or(u16::MAX);
        let bytes = match (trailer.lock_expiry, trailer.pacing) {
            (None, _) => match trailer.prefix_hash {
                Some(hash) => postcard::to_allocvec(&(self, hash.to_le_bytes())),
                None => postcard::to_allocvec(self),
            },
            (Some(expiry), None) if trailer.is_stored => {
                postcard::to_allocvec(&(self, expiry, true, millis(trailer.save_time)))
            }
            (Some(expiry), None) => postcard::to_allocvec(&(self, expiry)),
            (Some(expiry), Some(Pacing { round_trip, next })) => {
                postcard::to_allocvec(&(self, expiry, [round_trip, next].map(millis)))
            }
        };
        bytes.expect("messages serialize into memory")
    }

    pub(super) fn read(bytes: &[u8]) -> Result<(ConsensusMessage, Trailer), DropReason> {
        let (message, rest) =
            postcard::take_from_bytes(bytes).map_err(|_| DropReason::Malformed)?;
        if let ConsensusMessage::Log(_) = message {
            let trailer = Trailer {
                prefix_hash: rest.first_chunk().copied().map(u64::from_le_bytes),
                ..Trailer::default()
            };
            return Ok((message, trailer));
        }
        let Ok((lock_expiry, rest)) = postcard::take_from_bytes::<Duration>(rest) else {
            return Ok((message, Trailer::default()));
        };
        let is_request = matches!(message, ConsensusMessage::Ask { .. });
        let pacing = postcard::from_bytes::<[u16; 2]>(rest)
            .ok()
            .filter(|_| is_request)
            .map(|times| {
                let [round_trip, next] = times.map(|ms| Duration::from_millis(ms.into()));
                Pacing { round_trip, next }
            });
        let lock_expiry = Some(lock_expiry.min(crate::base::limits::LOCK_LEASE));
        Ok((
            message,
            Trailer {
                lock_expiry,
                pacing,
                prefix_hash: None,
                is_stored: rest.first() == Some(&1),
                save_time: postcard::from_bytes::<(bool, u16)>(rest)
                    .map_or(Duration::ZERO, |of| Duration::from_millis(of.1.into())),
            },
        ))
    }
}

/// The local state that a message is validated against.
#[derive(Clone, Copy, Debug)]
pub(super) struct Facts {
    pub(super) configuration: u32,
    pub(super) voters: u64,
    pub(super) me: u64,
    pub(super) from: u64,
    /// The length of this voter's log.
    pub(super) accepted: usize,
    /// The number of decided entries in it.
    pub(super) decided: usize,
    /// The ballot with which this voter is trying to lead, if any, and whether a majority promised.
    pub(super) leads: Option<(Ballot, bool)>,
}

/// The highest valid ballot number. No election gets this far, and incrementing it cannot overflow.
const LAST_BALLOT: u32 = 1 << 30;

impl Facts {
    /// Whether a ballot is valid in this configuration.
    fn is_ballot(&self, ballot: Ballot) -> bool {
        ballot.config_id == self.configuration
            && ballot.priority == 0
            && ballot.n <= LAST_BALLOT
            && (1..=self.voters).contains(&ballot.pid)
    }

    /// Whether a ballot is valid or unset.
    fn is_ballot_or_none(&self, ballot: Ballot) -> bool {
        ballot == Ballot::default() || self.is_ballot(ballot)
    }

    fn is_theirs(&self, ballot: Ballot) -> bool {
        self.is_ballot(ballot) && ballot.pid == self.from
    }

    fn is_mine(&self, ballot: Ballot) -> bool {
        self.is_ballot(ballot) && ballot.pid == self.me
    }

    /// Whether a log suffix fits this voter's log: it leaves no gap and replaces no decided entry.
    fn fits(&self, sync: &LogSync<LogEntry>) -> bool {
        sync.decided_snapshot.is_none()
            && sync.stopsign.is_none()
            && (self.decided..=self.accepted).contains(&sync.sync_idx)
            && sync.sync_idx + sync.suffix.len() <= LONGEST
    }

    /// Whether a promise fits this voter's log. Its suffix counts only until a majority has
    /// promised, because a later one may lack entries that were decided since.
    fn takes(&self, promise: &Promise<LogEntry>) -> bool {
        let Some((ballot, promised)) = self.leads else {
            return true;
        };
        let sync = promise.log_sync.as_ref().filter(|_| !promised);
        let longest = sync.map_or(self.accepted, |sync| {
            sync.sync_idx.saturating_add(sync.suffix.len())
        });
        let fits = promise.decided_idx <= longest && sync.is_none_or(|sync| self.fits(sync));
        // A promise for another ballot is ignored anyway.
        fits || promise.n != ballot
    }

    /// Whether a message is stale and would replace decided entries. That is either an `AcceptSync`
    /// that answers a duplicated promise, or a promise to this voter's previous instance. A leader
    /// decides nothing while it waits for promises, so a current promise always fits its log.
    pub(super) fn is_outdated(&self, message: &ConsensusMessage) -> bool {
        match message {
            ConsensusMessage::Log(PaxosMsg::AcceptSync(sync)) => {
                sync.log_sync.sync_idx < self.decided
            }
            ConsensusMessage::Log(PaxosMsg::Promise(promise)) => {
                let waits = self.leads.is_some_and(|(_, promised)| !promised);
                let sync = promise.log_sync.as_ref();
                waits && sync.is_some_and(|sync| sync.sync_idx < self.decided)
            }
            // A leader that crashed may have lost a cut that it had sent.
            ConsensusMessage::Log(PaxosMsg::Accepted(accepted)) => {
                self.is_mine(accepted.n) && self.leads != Some((accepted.n, true))
            }
            ConsensusMessage::Log(_)
            | ConsensusMessage::Beat(_)
            | ConsensusMessage::Ask { .. }
            | ConsensusMessage::Grant { .. }
            | ConsensusMessage::Outbid { .. } => false,
        }
    }

    /// Whether a message may be processed. Anything that no correct voter sends is rejected,
    /// because some of it would make `omnipaxos` panic or index beyond its log.
    pub(super) fn allow(&self, message: &ConsensusMessage) -> bool {
        match message {
            ConsensusMessage::Log(message) => self.allows_log(message),
            ConsensusMessage::Beat(HeartbeatMsg::Request(_)) => true,
            ConsensusMessage::Beat(HeartbeatMsg::Reply(reply)) => {
                self.is_theirs(reply.ballot) && self.is_ballot_or_none(reply.leader)
            }
            ConsensusMessage::Ask {
                ballot,
                accepted,
                decided,
                ..
            } => self.is_theirs(*ballot) && decided <= accepted,
            ConsensusMessage::Grant { ballot, .. } => self.is_mine(*ballot),
            ConsensusMessage::Outbid { ballot, promised } => {
                self.is_mine(*ballot) && self.is_ballot(*promised) && promised > ballot
            }
        }
    }

    fn allows_log(&self, message: &PaxosMsg<LogEntry>) -> bool {
        match message {
            PaxosMsg::PrepareReq(request) => self.is_ballot_or_none(request.n),
            PaxosMsg::Prepare(prepare) => {
                self.is_theirs(prepare.n)
                    && self.is_ballot_or_none(prepare.n_accepted)
                    && prepare.decided_idx <= prepare.accepted_idx
                    && prepare.accepted_idx <= LONGEST
            }
            PaxosMsg::Promise(promise) => {
                let sound = self.is_mine(promise.n)
                    && self.is_ballot_or_none(promise.n_accepted)
                    && promise.decided_idx <= promise.accepted_idx
                    && promise.accepted_idx <= LONGEST;
                sound && self.takes(promise)
            }
            PaxosMsg::AcceptSync(sync) => {
                let longest = sync
                    .log_sync
                    .sync_idx
                    .saturating_add(sync.log_sync.suffix.len());
                self.is_theirs(sync.n) && self.fits(&sync.log_sync) && sync.decided_idx <= longest
            }
            PaxosMsg::AcceptDecide(accept) => {
                self.is_theirs(accept.n) && self.accepted + accept.entries.len() <= LONGEST
            }
            PaxosMsg::Accepted(accepted) => {
                self.is_mine(accepted.n) && accepted.accepted_idx <= self.accepted
            }
            PaxosMsg::NotAccepted(not) => self.is_ballot(not.n),
            PaxosMsg::Decide(decide) => self.is_theirs(decide.n),
            // Only the leader proposes, a cut ends a configuration, and logs are never compacted.
            PaxosMsg::ProposalForward(_)
            | PaxosMsg::Compaction(_)
            | PaxosMsg::AcceptStopSign(_)
            | PaxosMsg::ForwardStopSign(_) => false,
        }
    }

    /// Wraps a log message for `omnipaxos`.
    pub(super) fn addressed_log(&self, msg: PaxosMsg<LogEntry>) -> Message<LogEntry> {
        Message::SequencePaxos(PaxosMessage {
            from: self.from,
            to: self.me,
            msg,
        })
    }

    /// Wraps a heartbeat for `omnipaxos`.
    pub(super) fn addressed_beat(&self, msg: HeartbeatMsg) -> Message<LogEntry> {
        Message::BLE(BLEMessage {
            from: self.from,
            to: self.me,
            msg,
        })
    }
}
