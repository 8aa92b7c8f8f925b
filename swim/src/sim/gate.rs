//! The anomaly from the Lifeguard paper (section V-A): a process's messages are held back just
//! before they are sent and just after they are received, while its timers keep running.

use std::collections::VecDeque;
use std::net::SocketAddr;

use super::cluster::Cluster;
use super::process::{Condition, Input, Pid};
use crate::node::{Action, StreamEnd};

/// The messages held back for a blocked process.
#[derive(Debug, Default)]
pub(super) struct Gate {
    outgoing: VecDeque<Held>,
    incoming: VecDeque<Input>,
    /// Whether to unblock the process as soon as it is resumed.
    pub(super) unblock_on_resume: bool,
}

/// An outgoing message that is held back.
#[derive(Debug)]
enum Held {
    Datagram { to: SocketAddr, bytes: Vec<u8> },
    Action(Action),
}

impl Gate {
    pub(super) fn hold_datagram(&mut self, to: SocketAddr, bytes: &[u8]) {
        let bytes = bytes.to_vec();
        self.outgoing.push_back(Held::Datagram { to, bytes });
    }

    pub(super) fn hold_action(&mut self, action: Action) {
        self.outgoing.push_back(Held::Action(action));
    }

    pub(super) fn hold_input(&mut self, input: Input) {
        self.incoming.push_back(input);
    }
}

/// Whether an action sends a message. Opening a stream does not count, because the kernel does it.
pub(super) fn sends(action: &Action) -> bool {
    match action {
        Action::Send { .. } | Action::Close { .. } => true,
        Action::Connect { .. }
        | Action::Resolve { .. }
        | Action::Save { .. }
        | Action::KeepKeys { .. }
        | Action::Answered { .. }
        | Action::Stopped(_) => false,
    }
}

/// Whether an input is a message. The kernel's notifications about streams are not, except for the
/// end of a stream, which must stay behind the stream's last message.
pub(super) fn is_message(input: &Input) -> bool {
    match input {
        Input::Datagram { .. } | Input::Data { .. } | Input::Refused { .. } => true,
        Input::Closed { end, .. } => matches!(end, StreamEnd::Closed | StreamEnd::Reset),
        Input::Opened { .. }
        | Input::Connected { .. }
        | Input::Resolved { .. }
        | Input::Saved { .. }
        | Input::KeysSaved { .. } => false,
    }
}

impl Cluster {
    /// Holds back all messages to and from a process, while its timers keep running. With
    /// `prober_too`, its prober also waits until its last ping is sent, like a blocked thread
    /// (`Node::hold_prober`).
    ///
    /// # Panics
    /// If the process is not running, or is already blocked.
    pub fn block(&mut self, pid: Pid, prober_too: bool) {
        let process = self.process_mut(pid);
        assert_eq!(
            process.condition,
            Condition::Running,
            "only a running process can be blocked"
        );
        assert!(process.gate.is_none(), "the process is already blocked");
        process.gate = Some(Gate::default());
        if prober_too {
            process.node.hold_prober();
        }
    }

    /// Releases the held messages of a blocked process, in order. Does nothing if it is not
    /// blocked. For a paused process, this takes effect when it is resumed.
    pub fn unblock(&mut self, pid: Pid) {
        let process = self.process_mut(pid);
        if process.condition == Condition::Paused {
            if let Some(gate) = &mut process.gate {
                gate.unblock_on_resume = true;
            }
            return;
        }
        let Some(gate) = process.gate.take() else {
            return;
        };
        for held in gate.outgoing {
            match held {
                Held::Datagram { to, bytes } => self.transmit(pid, to, &bytes),
                Held::Action(action) => self.act(pid, action),
            }
        }
        if self.process(pid).condition == Condition::Running {
            // Release the prober first, so that it times out before the late acks arrive.
            self.drive(pid, |node, now| node.release_prober(now));
        }
        // Fire due timers between the messages. If the first message confirms a suspicion, the last
        // must not be able to cancel it, as it could if all were handled in one batch.
        for input in gate.incoming {
            self.deliver(pid, input);
            self.time_out_if_due(pid);
        }
    }

    /// Whether a process's messages are being held back.
    pub fn is_blocked(&self, pid: Pid) -> bool {
        self.process(pid).gate.is_some()
    }
}

#[cfg(test)]
mod tests;
