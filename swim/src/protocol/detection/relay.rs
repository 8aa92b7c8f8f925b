//! Pings on behalf of other members (SWIM, section 3.1).

use std::net::SocketAddr;
use std::time::Duration;

use super::relayed::Relay;
use super::{Detection, Timer};
use crate::base::limits;
use crate::members::{Instance, NameHash};
use crate::runtime::Context;
use crate::wire::{Message, RelayTarget};

impl Detection {
    pub(super) fn relay(
        &mut self,
        asker_seq: u32,
        target: RelayTarget,
        asker: (NameHash, SocketAddr),
        cx: &mut Context<'_>,
    ) {
        let (seq, to, instance) = (cx.next_seq(), target.addr, target.instance);
        if !self.relays.start(
            seq,
            Relay {
                asker,
                asker_seq,
                to,
                instance,
                nacked: false,
            },
        ) {
            return cx.stats.dropped.busy += 1;
        }
        cx.send(
            (target.name, to),
            Message::Ping {
                seq,
                target: instance,
            },
        );
        // The nack is sent after 80% of the asker's timeout (Lifeguard, section IV-A). No honest
        // asker waits longer than one with the worst health.
        let longest = cx.config.probe_timeout_max * 2 * (u32::from(limits::HEALTH) + 1);
        let probe_timeout = Duration::from_millis(target.timeout_ms.into()).min(longest);
        self.timers
            .set(Timer::Relay(seq), cx.now + probe_timeout * 4 / 5);
    }

    /// Passes an ack on to the member that asked for the ping. False if none did.
    pub(super) fn forward_ack(
        &mut self,
        seq: u32,
        instance: Instance,
        cx: &mut Context<'_>,
    ) -> bool {
        let Some(relay) = self.relays.acked(seq, instance) else {
            return false;
        };
        self.timers.cancel(&Timer::Relay(seq));
        cx.send(
            relay.asker,
            Message::Ack {
                seq: relay.asker_seq,
            },
        );
        true
    }

    pub(super) fn on_relay_timeout(&mut self, seq: u32, cx: &mut Context<'_>) {
        let Some(relay) = self.relays.timed_out(seq) else {
            return;
        };
        if cx.config.parts.local_health {
            cx.send(
                relay.asker,
                Message::Nack {
                    seq: relay.asker_seq,
                },
            );
        }
        // A late ack is still passed on.
        self.timers
            .set(Timer::Relay(seq), cx.now + cx.config.probe_timeout_max);
    }
}
