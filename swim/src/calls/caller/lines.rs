//! The outgoing streams to called members.

use std::time::Duration;

use super::{Stage, Timer};
use crate::agreement::Surroundings;
use crate::calls::{CallOutcome, CallOutput, Calls, NotDone};
use crate::limits;
use crate::members::{Name, Status};
use crate::stream::{StreamEnd, StreamId};
use crate::time::Time;
use crate::wire::CallMessage;

/// The delay before a broken connection is reopened. It doubles with each failure.
const AGAIN: Duration = Duration::from_millis(20);

/// The maximum of that delay.
const AGAIN_MAX: Duration = Duration::from_secs(1);

/// A member that closes this many streams without sending anything does not support calls.
const SPEECHLESS: u32 = 3;

impl Calls {
    /// Opens the waiting connections, up to the limit. At the limit, idle connections are closed to
    /// make room.
    pub(super) fn open_lines(&mut self, cx: &Surroundings<'_>) {
        while let Some(to) = self.caller.waiting.first().cloned() {
            let lines = &mut self.caller.lines;
            let open = lines.values().filter(|line| line.stage.takes_room());
            if open.count() >= limits::CALL_STREAMS {
                let mut idle = lines.values().filter(|line| line.numbers.is_empty());
                let Some(stream) = idle.find_map(|line| line.stage.stream()) else {
                    return;
                };
                self.close_line(stream);
                continue;
            }
            self.caller.waiting.remove(&to);
            let Some(line) = lines.get_mut(&to).filter(|line| !line.numbers.is_empty()) else {
                lines.remove(&to);
                continue;
            };
            let held = cx
                .members
                .get(to.as_str())
                .map(|held| held.statement.status);
            if !matches!(held, Some(Status::Alive | Status::Suspect)) {
                for number in line.numbers.clone() {
                    self.give_over(number, cx);
                }
                continue;
            }
            line.stage = Stage::Opening(None);
            self.outputs.push_back(CallOutput::Open { to });
        }
    }

    pub(super) fn close_line(&mut self, stream: StreamId) {
        if let Some(name) = self.caller.line_of(stream) {
            self.caller.lines.remove(&name);
            self.caller.timers.cancel(&Timer::Line(name));
        }
        self.outputs.push_back(CallOutput::Close { stream });
    }

    /// Records the stream that is being opened to a member. `None` means that no stream was
    /// available.
    pub(crate) fn on_line_begun(&mut self, to: &Name, stream: Option<StreamId>, now: Time) {
        let Some(line) = self.caller.lines.get_mut(to) else {
            return;
        };
        match stream {
            Some(_) => line.stage = Stage::Opening(stream),
            None => self.retry_line(to, now),
        }
    }

    /// Sends the greeting on a stream that has been established.
    pub(crate) fn on_line_open(&mut self, stream: StreamId, cx: &Surroundings<'_>) {
        let message = CallMessage::Hello {
            cluster: cx.cluster.clone(),
            from: cx.me.name.clone(),
            instance: self.session(cx),
        };
        self.outputs.push_back(CallOutput::Send { stream, message });
    }

    /// Handles a closed stream, and schedules a retry if calls are pending.
    pub(crate) fn on_line_over(&mut self, stream: StreamId, end: StreamEnd, cx: &Surroundings<'_>) {
        let Some(name) = self.caller.line_of(stream) else {
            return;
        };
        let Some(line) = self.caller.lines.get_mut(&name) else {
            return;
        };
        let is_speechless = matches!(line.stage, Stage::Opening(_)) && end == StreamEnd::Closed;
        if is_speechless && line.fails + 1 >= SPEECHLESS {
            line.stage = Stage::Down;
            for number in std::mem::take(&mut line.numbers) {
                self.finish(number, CallOutcome::NotDone(NotDone::Earlier), cx);
            }
        }
        self.retry_line(&name, cx.now);
        self.open_lines(cx);
    }

    fn retry_line(&mut self, name: &Name, now: Time) {
        let Some(line) = self.caller.lines.get_mut(name) else {
            return;
        };
        if line.numbers.is_empty() {
            self.caller.lines.remove(name);
            self.caller.timers.cancel(&Timer::Line(name.clone()));
            return;
        }
        line.stage = Stage::Down;
        let pause = (AGAIN * 2u32.pow(line.fails.min(10))).min(AGAIN_MAX);
        line.fails += 1;
        let again = Timer::Line(name.clone());
        self.caller.timers.set(again, now + pause);
    }
}
