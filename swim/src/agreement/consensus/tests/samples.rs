//! Every consensus message and stored value, for the golden files. Most of their layout belongs to
//! `omnipaxos`, so these show whether another version of it can talk to the present one.

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::ballot_leader_election::{HeartbeatMsg, HeartbeatReply, HeartbeatRequest};
use omnipaxos::messages::sequence_paxos::{
    AcceptDecide, AcceptSync, Accepted, Decide, NotAccepted, PaxosMsg, Prepare, PrepareReq, Promise,
};
use omnipaxos::storage::Storage;
use omnipaxos::util::{LogSync, SequenceNumber};

use super::super::message::{Pacing, Trailer};
use super::super::storage::Log;
use super::*;

// All numbers differ, so that swapped fields change the bytes.
const BALLOT: Ballot = ballot(300, 2);
const EARLIER: Ballot = ballot(299, 3);
const SEQUENCE: SequenceNumber = SequenceNumber {
    session: 11,
    counter: 12,
};

const fn ballot(n: u32, pid: u64) -> Ballot {
    Ballot {
        config_id: 7,
        n,
        priority: 0,
        pid,
    }
}

fn log_sync() -> LogSync<LogEntry> {
    LogSync {
        decided_snapshot: None,
        suffix: vec![cut(5).into()],
        sync_idx: 21,
        stopsign: None,
    }
}

fn log_messages() -> [PaxosMsg<LogEntry>; 8] {
    let (n, n_accepted, seq_num) = (BALLOT, EARLIER, SEQUENCE);
    let (decided_idx, accepted_idx) = (20, 22);
    [
        PaxosMsg::PrepareReq(PrepareReq { n }),
        PaxosMsg::Prepare(Prepare {
            n,
            decided_idx,
            n_accepted,
            accepted_idx,
        }),
        PaxosMsg::Promise(Promise {
            n,
            n_accepted,
            decided_idx,
            accepted_idx,
            log_sync: Some(log_sync()),
        }),
        PaxosMsg::AcceptSync(AcceptSync {
            n,
            seq_num,
            decided_idx,
            log_sync: log_sync(),
        }),
        PaxosMsg::AcceptDecide(AcceptDecide {
            n,
            seq_num,
            decided_idx,
            entries: vec![cut(6).into()],
        }),
        PaxosMsg::Accepted(Accepted { n, accepted_idx }),
        PaxosMsg::NotAccepted(NotAccepted { n }),
        PaxosMsg::Decide(Decide {
            n,
            seq_num,
            decided_idx,
        }),
    ]
}

fn other_messages() -> [ConsensusMessage; 5] {
    let (ballot, round) = (BALLOT, 4711);
    [
        ConsensusMessage::Beat(HeartbeatMsg::Request(HeartbeatRequest { round })),
        ConsensusMessage::Beat(HeartbeatMsg::Reply(HeartbeatReply {
            round,
            ballot,
            leader: EARLIER,
            happy: true,
        })),
        ConsensusMessage::Ask {
            ballot,
            round,
            held: true,
            accepted: 22,
            decided: 20,
        },
        ConsensusMessage::Grant {
            ballot,
            round,
            lasts: ms(800),
        },
        ConsensusMessage::Outbid {
            ballot: EARLIER,
            promised: ballot,
        },
    ]
}

/// The file of a message, and the trailer that it may have. A new kind must be added here.
fn describe(message: &ConsensusMessage) -> (&'static str, Trailer) {
    let plain = Trailer::default();
    let with_hash = Trailer {
        prefix_hash: Some(0x0123_4567_89ab_cdef),
        ..plain
    };
    let with_expiry = Trailer {
        lock_expiry: Some(ms(3800)),
        ..plain
    };
    match message {
        ConsensusMessage::Log(message) => match message {
            PaxosMsg::PrepareReq(_) => ("prepare-request", plain),
            PaxosMsg::Prepare(_) => ("prepare", plain),
            PaxosMsg::Promise(_) => ("promise", with_hash),
            PaxosMsg::AcceptSync(_) => ("accept-sync", with_hash),
            PaxosMsg::AcceptDecide(_) => ("accept-decide", plain),
            PaxosMsg::Accepted(_) => ("accepted", plain),
            PaxosMsg::NotAccepted(_) => ("not-accepted", plain),
            PaxosMsg::Decide(_) => ("decide", plain),
            PaxosMsg::ProposalForward(_)
            | PaxosMsg::Compaction(_)
            | PaxosMsg::AcceptStopSign(_)
            | PaxosMsg::ForwardStopSign(_) => unreachable!("no voter sends {message:?}"),
        },
        ConsensusMessage::Beat(HeartbeatMsg::Request(_)) => ("heartbeat-request", plain),
        ConsensusMessage::Beat(HeartbeatMsg::Reply(_)) => ("heartbeat-reply", plain),
        ConsensusMessage::Ask { .. } => {
            let pacing = Some(Pacing {
                round_trip: ms(40),
                next: ms(200),
            });
            let trailer = Trailer {
                pacing,
                ..with_expiry
            };
            ("lease-request", trailer)
        }
        ConsensusMessage::Grant { .. } => {
            let trailer = Trailer {
                is_stored: true,
                save_time: ms(100),
                ..with_expiry
            };
            ("lease-grant", trailer)
        }
        ConsensusMessage::Outbid { .. } => ("outbid", plain),
    }
}

fn stored_rows() -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut log = Log::default();
    log.set_promise(BALLOT).unwrap();
    log.set_accepted_round(EARLIER).unwrap();
    log.append_entry(cut(5).into()).unwrap();
    log.set_decided_idx(1).unwrap();
    let mut state = log.lock();
    state.allow_lease(LEASE);
    state.set_lock_bound(ms(6100));
    state.rows()
}

fn messages() -> impl Iterator<Item = ConsensusMessage> {
    let of_log = log_messages().map(ConsensusMessage::Log);
    of_log.into_iter().chain(other_messages())
}

/// Each as (file name, description, bytes).
pub(crate) fn samples() -> Vec<(String, String, Vec<u8>)> {
    let sent = messages().map(|message| {
        let (file, trailer) = describe(&message);
        let about = format!("between voters: {message:?}, {trailer:?}");
        (file.to_owned(), about, message.write(trailer))
    });
    let stored = stored_rows().into_iter().map(|(key, value)| {
        let word = key.iter().take_while(|byte| byte.is_ascii_lowercase());
        let word: String = word.map(|byte| char::from(*byte)).collect();
        let about = format!("the value of a voter's key {}", key.escape_ascii());
        (format!("stored-{word}"), about, value)
    });
    sent.chain(stored).collect()
}

#[test]
fn every_sample_is_read_as_it_was_written() {
    for message in messages() {
        let (_, trailer) = describe(&message);
        let read = ConsensusMessage::read(&message.write(trailer)).unwrap();
        assert_eq!(format!("{read:?}"), format!("{:?}", (message, trailer)));
    }
    let loaded = Log::load(&stored_rows()).unwrap();
    assert_eq!(loaded.lock().rows(), stored_rows());
}
