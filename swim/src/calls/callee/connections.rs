//! The incoming streams of callers.

use super::{Callee, CallerId};
use crate::calls::{CallOutput, Calls};
use crate::members::Instance;
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::CallMessage;

impl Calls {
    /// Registers a caller's new stream, and closes its previous one.
    pub(crate) fn on_caller(
        &mut self,
        stream: StreamId,
        caller_id: CallerId,
        me: Instance,
        now: Time,
    ) {
        let message = self.callee.welcome(&caller_id, me, now);
        if let Some(old) = self.callee.connections.insert(caller_id, stream)
            && old != stream
        {
            self.outputs.push_back(CallOutput::Close { stream: old });
        }
        self.outputs.push_back(CallOutput::Send { stream, message });
    }

    /// Notifies all callers that this process continues as a new instance.
    pub(crate) fn handle_new_instance(&mut self, instance: Instance, now: Time) {
        for (caller_id, stream) in &self.callee.connections {
            let message = self.callee.welcome(caller_id, instance, now);
            let stream = *stream;
            self.outputs.push_back(CallOutput::Send { stream, message });
        }
    }

    /// Forgets a closed stream. The caller reconnects if it is still waiting.
    pub(crate) fn on_caller_closed(&mut self, stream: StreamId) {
        self.callee.connections.retain(|_, known| *known != stream);
    }
}

impl Callee {
    fn welcome(&self, caller: &CallerId, me: Instance, now: Time) -> CallMessage {
        let last = self.highest.get(caller);
        CallMessage::Welcome {
            instance: me,
            stamp: now.as_nanos(),
            last: last.map_or(0, |(number, _)| *number),
        }
    }
}
