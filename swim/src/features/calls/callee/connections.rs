//! The incoming streams of callers.

use super::{Callee, CallerId};
use crate::base::{Role, StreamId, Time, limits};
use crate::features::calls::{CallContext, Calls};
use crate::members::{Instance, Name};
use crate::wire::{CallMessage, Refusal};

impl Calls {
    /// A peer has opened a stream to call this member. It replaces that caller's previous one.
    pub(crate) fn accept(
        &mut self,
        stream: StreamId,
        cluster: &Name,
        caller_id: CallerId,
        cx: &mut CallContext<'_>,
    ) {
        if cluster != cx.cluster {
            cx.stats.dropped.cluster += 1;
            return cx.streams().close(stream);
        }
        let connections = &self.callee.connections;
        if connections.len() >= limits::CALLERS && !connections.contains_key(&caller_id) {
            cx.stats.dropped.busy += 1;
            return cx.streams().refuse(stream, Refusal::Full);
        }
        cx.streams().assign(stream, Role::CallsIn);
        cx.streams().keep_open(stream);
        let message = self.callee.welcome(&caller_id, cx.me.instance, cx.now);
        self.callee.callers.insert(stream, caller_id.clone());
        if let Some(old) = self.callee.connections.insert(caller_id, stream) {
            self.callee.callers.remove(&old);
            cx.streams().close(old);
        }
        cx.send_frame(stream, message);
    }

    /// Notifies all callers that this process continues as a new instance.
    pub(in crate::features::calls) fn handle_new_instance(&mut self, cx: &mut CallContext<'_>) {
        for (caller_id, stream) in &self.callee.connections {
            let message = self.callee.welcome(caller_id, cx.me.instance, cx.now);
            let stream = *stream;
            cx.send_frame(stream, message);
        }
    }

    /// Forgets a closed stream. The caller reconnects if it is still waiting.
    pub(in crate::features::calls) fn on_caller_closed(&mut self, stream: StreamId) {
        if let Some(caller_id) = self.callee.callers.remove(&stream) {
            self.callee.connections.remove(&caller_id);
        }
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
