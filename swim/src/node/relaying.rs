//! Indirect probes on behalf of other members (SWIM section 3.1).

use std::net::SocketAddr;
use std::time::Duration;

use super::{Node, Timer};
use crate::detector::Relay;
use crate::limits;
use crate::members::NameHash;
use crate::time::Time;
use crate::wire::{Message, RelayTarget};

impl Node {
    pub(super) fn on_ping_request(
        &mut self,
        asker_seq: u32,
        target: RelayTarget,
        asker: (NameHash, SocketAddr),
        now: Time,
    ) {
        let seq = self.next_seq();
        let instance = target.instance;
        if !self.relays.start(
            seq,
            Relay {
                asker,
                asker_seq,
                to: target.addr,
                instance,
                nacked: false,
            },
        ) {
            self.stats.dropped.busy += 1;
            return;
        }
        let ping = Message::Ping {
            seq,
            target: instance,
        };
        self.send_plain((target.name, target.addr), ping);
        // Send a nack after 80% of the requester's timeout (Lifeguard section IV-A). The timeout is
        // capped at that of the worst local health, so that no request holds a slot longer.
        let longest = self.config.probe_timeout_max * 2 * (u32::from(limits::HEALTH) + 1);
        let patience = Duration::from_millis(target.patience_ms.into()).min(longest);
        self.set_timer(Timer::Relay(seq), now + patience * 4 / 5);
    }

    pub(super) fn on_relay_timeout(&mut self, seq: u32, now: Time) {
        let Some(relay) = self.relays.timed_out(seq) else {
            return;
        };
        let (asker, asker_seq) = (relay.asker, relay.asker_seq);
        if self.config.parts.local_health {
            self.send_plain(asker, Message::Nack { seq: asker_seq });
        }
        // A late ack is still forwarded.
        self.set_timer(Timer::Relay(seq), now + self.config.probe_timeout_max);
    }
}
