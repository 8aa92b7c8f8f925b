//! Replaces a connection that has stopped delivering (design: Calls). TCP would retransmit for many
//! minutes, at growing intervals, although a new connection may work immediately.

use std::time::Duration;

use super::{Stage, Timer};
use crate::base::{Time, limits};
use crate::features::calls::{CallContext, Calls};
use crate::members::Name;
use crate::wire::CallMessage;

/// A ping is a call with this number and a topic that nobody serves. Members of all releases refuse
/// it immediately, and do not record its number.
pub(super) const PING: u64 = u64::MAX;
const PING_TOPIC: &str = "muster.ping";

/// How long a connection may be silent before a ping, and the least that the ping may take.
const QUIET: Duration = Duration::from_millis(400);

/// While calls only wait, as for a change of locks, they may all wait at the coordinator. The
/// interval between pings is then this much for each member, up to the maximum.
const QUIET_PER_MEMBER: Duration = Duration::from_millis(10);
const QUIET_MAX: Duration = Duration::from_secs(5);

/// The time allowed doubles with each replacement, in case the path is only slow. It is reset after
/// this long without one.
const STEADY: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(super) struct Liveness {
    /// Whether the member has yet to answer a ping or the greeting.
    is_asked: bool,
    /// Whether it has sent nothing since the last call. That may have been finished by datagrams.
    is_unanswered: bool,
    /// The number of recent replacements, and the time of the last one.
    replaced: Option<(u32, Time)>,
}

impl Liveness {
    fn replacements(&self, now: Time) -> u32 {
        let recent = self.replaced.filter(|(_, at)| now.since(*at) < STEADY);
        recent.map_or(0, |(count, _)| count)
    }
}

impl Calls {
    /// A call is about to be sent on an established connection.
    pub(super) fn expect_answer(&mut self, name: &Name, cx: &CallContext<'_>) {
        let connection = self.caller.connections.get_mut(name);
        let Some(connection) = connection.filter(|of| of.stage.uses_stream()) else {
            return;
        };
        let liveness = &mut connection.liveness;
        if !std::mem::replace(&mut liveness.is_unanswered, true) && !liveness.is_asked {
            self.caller
                .timers
                .set(Timer::Silence(name.clone()), cx.now + QUIET);
        }
    }

    /// A stream is being opened, or a ping is being sent.
    pub(super) fn expect_welcome(&mut self, name: &Name, cx: &CallContext<'_>) {
        let Some(connection) = self.caller.connections.get_mut(name) else {
            return;
        };
        connection.liveness.is_asked = true;
        let round_trip = cx.round_trip(name);
        let factor = 2u32.pow(connection.liveness.replacements(cx.now).min(8));
        let allowed =
            (round_trip.probe_timeout(cx.config).max(QUIET) * factor).min(limits::STREAM_IDLE);
        // Opening a stream takes three round trips.
        let allowed = allowed.max(round_trip.expected().min(cx.config.slowest_answer()) * 4);
        self.caller
            .timers
            .set(Timer::Silence(name.clone()), cx.now + allowed);
    }

    /// The member has sent something on the stream.
    pub(super) fn note_answer(&mut self, name: &Name, cx: &CallContext<'_>) {
        let Some(connection) = self.caller.connections.get_mut(name) else {
            return;
        };
        (
            connection.liveness.is_asked,
            connection.liveness.is_unanswered,
        ) = (false, false);
        let timer = Timer::Silence(name.clone());
        if connection.numbers.is_empty() {
            return self.caller.timers.cancel(&timer);
        }
        let members = u32::try_from(cx.members.present()).unwrap_or(u32::MAX);
        let quiet = (QUIET_PER_MEMBER * members).clamp(QUIET, QUIET_MAX);
        self.caller.timers.set(timer, cx.now + quiet);
    }

    pub(super) fn on_silence(&mut self, name: &Name, cx: &mut CallContext<'_>) {
        let Some(connection) = self.caller.connections.get_mut(name) else {
            return;
        };
        let liveness = &mut connection.liveness;
        match connection.stage {
            Stage::Up { echo, .. } if !liveness.is_asked => {
                let ping = CallMessage::Call {
                    number: PING,
                    echo,
                    left_ms: 0,
                    topic: Name::new(PING_TOPIC).expect("it is a valid name"),
                    key: None,
                    redeliver: false,
                    answers: true,
                    body: Vec::new(),
                };
                self.send_to(name, ping, cx);
                self.expect_welcome(name, cx);
            }
            Stage::Up { stream, .. } | Stage::Opening(stream) => {
                liveness.replaced = Some((liveness.replacements(cx.now) + 1, cx.now));
                connection.stage = Stage::Down;
                cx.streams().close(stream);
                self.caller.waiting.insert(name.clone());
                self.open_connections(cx);
            }
            Stage::Down | Stage::Own => {}
        }
    }
}
