//! The incoming streams of callers.

use super::{Callee, CallerId};
use crate::base::{Role, StreamId, Time, limits};
use crate::features::calls::{CallContext, Calls};
use crate::members::{Instance, Name};
use crate::wire::CallMessage;

impl Calls {
    /// A peer has opened a stream to call this member. It replaces that caller's previous one.
    pub(crate) fn accept(
        &mut self,
        stream: StreamId,
        cluster: &Name,
        caller_id: CallerId,
        cx: &mut CallContext<'_>,
    ) {
        if cluster != cx.cluster || cx.transport().count(Role::CallsIn) >= limits::CALLERS {
            cx.stats.dropped.busy += 1;
            return cx.streams().close(stream);
        }
        cx.streams().assign(stream, Role::CallsIn);
        cx.streams().keep_open(stream);
        let message = self.callee.welcome(&caller_id, cx.me.instance, cx.now);
        if let Some(old) = self.callee.connections.insert(caller_id, stream) {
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
