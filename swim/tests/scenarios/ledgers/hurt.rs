//! Members write ledgers rapidly on a lossy network. Then the writer and all but one of the holders
//! are killed, paused or cut off together. A read must return the last acknowledged write or a
//! later one, and no newer write may be acknowledged after that read.

use std::collections::BTreeMap;

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{LedgerAnswer, LedgerError, LedgerId, LedgerPick, LedgerTicket};

use super::{new, web};
use crate::support::*;
use crate::verdicts::agreed_with;

#[derive(Default)]
struct History {
    /// The pending writes, and the number that each one writes.
    open: BTreeMap<(Pid, LedgerTicket), u32>,
    /// The last acknowledged number of each ledger.
    written: BTreeMap<LedgerId, u32>,
    /// The number of copies at each ledger's last acknowledged write.
    copies: BTreeMap<LedgerId, usize>,
    /// The most members that failed together since each ledger's last write.
    failed: BTreeMap<LedgerId, usize>,
    /// The number that was read from each ledger. No higher one may be acknowledged afterwards.
    read: BTreeMap<LedgerId, u32>,
    last: u32,
}

impl History {
    fn write(&mut self, cluster: &mut Cluster, writer: Pid, copies: usize) {
        self.last += 1;
        let ledger = new(&self.last.to_le_bytes().repeat(50), copies);
        if let Ok(ticket) = cluster.write_ledger(writer, ledger) {
            self.open.insert((writer, ticket), self.last);
        }
    }

    fn read_answers(&mut self, cluster: &mut Cluster, seed: u64) {
        let open = std::mem::take(&mut self.open);
        for ((pid, ticket), number) in open {
            match cluster.take_ledger(pid, ticket) {
                None => {
                    self.open.insert((pid, ticket), number);
                }
                Some(Ok(LedgerAnswer::Written { id, copies, .. })) => {
                    self.copies.insert(id.clone(), copies);
                    self.failed.insert(id.clone(), 0);
                    let read = self.read.get(&id);
                    assert!(
                        read.is_none_or(|read| *read >= number),
                        "seed {seed}: {number} was written to {id:?}, of which {read:?} was read"
                    );
                    let last = self.written.entry(id).or_default();
                    *last = number.max(*last);
                }
                Some(_) => {}
            }
        }
    }
}

fn number(body: &[u8]) -> u32 {
    let (first, _) = body
        .split_first_chunk()
        .expect("the body starts with a number");
    let number = u32::from_le_bytes(*first);
    assert_eq!(body, number.to_le_bytes().repeat(50), "the body is intact");
    number
}

/// The fault of the writer and the holders.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    PowerOff,
    Pause,
    CutOff,
}

#[test]
fn acknowledged_writes_survive_while_one_holder_does() {
    let mut counts = (0, 0);
    for seed in seeds(0..25) {
        // With seven voters, any three members can fail without losing the quorum.
        let (mut cluster, mut pids) = agreed_with(seed, 12, |at| {
            let mut launch = Launch::numbered(at);
            launch.config.voters = 7;
            launch
        });
        let mut history = History::default();
        for round in 0..4 {
            let loss = cluster.dice().number(0..3) as f64 / 20.0;
            cluster.network().faults().datagram_loss = loss;
            let copies = cluster.dice().number(1..4);
            let at = cluster.dice().number(0..pids.len());
            let writer = pids[at];
            for _ in 0..cluster.dice().number(1..60) {
                history.write(&mut cluster, writer, copies);
                let pause = cluster.dice().number(0..20) as u64;
                cluster.run_for(ms(pause));
                history.read_answers(&mut cluster, seed);
            }
            let mut failed: Vec<Pid> = pids.clone();
            failed.retain(|pid| *pid != writer && cluster.holds_ledger(*pid));
            failed.truncate(copies - 1);
            failed.push(writer);
            for most in history.failed.values_mut() {
                *most = failed.len().max(*most);
            }
            let instance = cluster.node(writer).me().instance;
            let faults = [Fault::Kill, Fault::PowerOff, Fault::Pause, Fault::CutOff];
            let fault = faults[cluster.dice().number(0..faults.len())];
            match fault {
                Fault::Kill => failed.iter().for_each(|pid| cluster.crash(*pid)),
                Fault::PowerOff => failed.iter().for_each(|pid| cluster.crash_host(*pid)),
                Fault::Pause => failed.iter().for_each(|pid| cluster.pause(*pid)),
                Fault::CutOff => cluster.partition(&failed),
            }
            let others: Vec<Pid> = pids
                .iter()
                .copied()
                .filter(|pid| !failed.contains(pid))
                .collect();
            let reader = others[cluster.dice().number(0..others.len())];
            let name = cluster.launched(writer).name.clone();
            // The writer keeps writing if it can.
            for _ in 0..600 {
                if matches!(fault, Fault::CutOff) {
                    history.write(&mut cluster, writer, copies);
                }
                cluster.run_for(ms(20));
                history.read_answers(&mut cluster, seed);
            }
            let mine = history.written.keys().filter(|id| id.member == name);
            let mine: Vec<LedgerId> = mine.cloned().collect();
            for id in mine {
                let ticket = cluster.read_ledger(
                    reader,
                    LedgerPick {
                        member: name.clone(),
                        name: web(),
                        instance: Some(id.instance),
                        attachment: None,
                    },
                );
                let answer = super::answer(&mut cluster, reader, ticket);
                let written = history.written[&id];
                match answer {
                    Ok(LedgerAnswer::Read { body, .. }) => {
                        let read = number(&body);
                        assert!(
                            read >= written,
                            "seed {seed}, round {round}, {fault:?}: {read} of {written}"
                        );
                        let before = history.read.insert(id, read);
                        assert!(
                            before.is_none_or(|before| before == read),
                            "seed {seed}, round {round}, {fault:?}: {before:?}, then {read} of {written}"
                        );
                        counts.0 += 1;
                    }
                    // An earlier instance's ledger may have lost all its copies in a later round.
                    Err(LedgerError::Lost { .. })
                        if id.instance != instance
                            && history.copies[&id] <= history.failed[&id] =>
                    {
                        history.written.remove(&id);
                    }
                    other => {
                        panic!("seed {seed}, round {round}, {fault:?}: {written}, and {other:?}")
                    }
                }
            }
            cluster.network().heal();
            for pid in failed {
                match fault {
                    Fault::Kill | Fault::PowerOff => {
                        let place = pids.iter().position(|known| *known == pid);
                        pids[place.expect("a known process")] = cluster.restart(pid);
                    }
                    Fault::Pause => cluster.resume(pid),
                    Fault::CutOff => {}
                }
            }
            for _ in 0..1000 {
                cluster.run_for(ms(20));
                history.read_answers(&mut cluster, seed);
            }
            counts.1 += 1;
        }
        cluster.check();
    }
    assert!(counts.0 > counts.1 / 2, "{counts:?}");
}
