//! Snapshots of virtual machines: a node continues in a second process with all its state.
//!
//! `Node` is not `Clone`, so each node has a twin that gets the same inputs. The twin's outputs are
//! discarded, and a snapshot takes the twin.

use std::net::SocketAddr;

use super::Cluster;
use crate::base::Time;
use crate::node::{Node, StreamEnd, StreamId};
use crate::sim::Pid;
use crate::sim::clock::Clock;
use crate::sim::process::{Launch, Process};

/// A node's state at one point in time.
#[derive(Debug)]
pub struct Snapshot {
    node: Node,
    launch: Launch,
    /// The time on the node's clock.
    read: Time,
    streams: Vec<StreamId>,
}

impl Cluster {
    /// Enables [`Cluster::snapshot`] for all processes that are started from now on.
    pub fn keep_twins(&mut self) {
        self.has_twins = true;
    }

    /// Takes a snapshot of a running process. This works once per process.
    ///
    /// # Panics
    /// If the process was started before [`Cluster::keep_twins`], or already has a snapshot.
    pub fn snapshot(&mut self, pid: Pid) -> Snapshot {
        let now = self.now();
        let process = self.process_mut(pid);
        Snapshot {
            node: *process.twin.take().expect(
                "the process has a twin: call keep_twins first, and take only one snapshot",
            ),
            launch: process.launch.clone(),
            read: process.clock.read(now),
            streams: process.sockets.open().collect(),
        }
    }

    /// Resumes a snapshot at another address, possibly while the original still runs. The copy
    /// believes that no time has passed and that it still has the old address. Its streams are
    /// reset.
    pub fn restore(&mut self, snapshot: Snapshot, addr: SocketAddr) -> Pid {
        let Snapshot {
            node,
            launch,
            read,
            streams,
        } = snapshot;
        let launch = Launch {
            addr,
            stranger: true,
            ..launch
        };
        let pid = self.next_pid();
        let clock = Clock::since(read, self.now());
        self.listen(addr, pid);
        self.processes.push(Process::new(pid, launch, node, clock));
        for stream in streams {
            self.drive(pid, |node, now| {
                node.handle_stream_closed(stream, StreamEnd::Reset, now);
            });
        }
        pid
    }
}

/// Gives a twin the same input as its node, and discards the outputs.
pub(in crate::sim) fn drive_twin(twin: &mut Node, call: impl FnOnce(&mut Node, Time), now: Time) {
    call(twin, now);
    while twin.poll_transmit(&mut Vec::new()).is_some() {}
    while twin.poll_action().is_some() {}
    while twin.poll_call().is_some() {}
    while twin.poll_ledger().is_some() {}
    while twin.poll_lock().is_some() {}
    while twin.poll_shards().is_some() {}
    while twin.poll_event().is_some() {}
}
