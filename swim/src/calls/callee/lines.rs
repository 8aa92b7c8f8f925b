//! The incoming streams of callers.

use super::{Callee, Life};
use crate::calls::{CallOutput, Calls};
use crate::members::Instance;
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::CallMessage;

impl Calls {
    /// Registers a caller's new stream, and closes its previous one.
    pub(crate) fn on_caller(&mut self, stream: StreamId, life: Life, me: Instance, now: Time) {
        let message = self.callee.welcome(&life, me, now);
        if let Some(old) = self.callee.lines.insert(life, stream)
            && old != stream
        {
            self.outputs.push_back(CallOutput::Close { stream: old });
        }
        self.outputs.push_back(CallOutput::Send { stream, message });
    }

    /// Notifies all callers that this process continues as a new instance.
    pub(crate) fn handle_new_life(&mut self, instance: Instance, now: Time) {
        for (life, stream) in &self.callee.lines {
            let message = self.callee.welcome(life, instance, now);
            let stream = *stream;
            self.outputs.push_back(CallOutput::Send { stream, message });
        }
    }

    /// Forgets a closed stream. The caller reconnects if it is still waiting.
    pub(crate) fn on_caller_over(&mut self, stream: StreamId) {
        self.callee.lines.retain(|_, known| *known != stream);
    }
}

impl Callee {
    fn welcome(&self, caller: &Life, me: Instance, now: Time) -> CallMessage {
        let last = self.highest.get(caller);
        CallMessage::Welcome {
            instance: me,
            stamp: now.as_nanos(),
            last: last.map_or(0, |(number, _)| *number),
        }
    }
}
