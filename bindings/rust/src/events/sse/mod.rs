//! An incremental parser for server-sent events (WHATWG HTML, section 9.2.6).

use std::collections::VecDeque;

use crate::shapes::{
    ENDPOINT_EVENT_TYPES, EndpointEvent, Event, RESET, Reset, SHARD_EVENT_TYPES, ShardEvent,
};

/// An unparsed event, including any fields that a newer agent has added.
///
/// ```
/// use muster_client::{Message, StreamData};
///
/// let message = Message {
///     event: "reset".to_owned(),
///     data: r#"{"cursor":"17.4","time":"2026-01-02T02:57:25.678Z","type":"reset","view":3,
///              "epoch":1,"reason":"too-old","members":[]}"#.to_owned(),
///     ..Message::default()
/// };
/// assert!(matches!(message.read(), Ok(StreamData::Reset(reset)) if reset.cursor == "17.4"));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The cursor from which to resume after this event, if it has one.
    pub id: Option<String>,
    /// The event's type, or the empty string if it has none.
    pub event: String,
    /// The event's JSON document.
    pub data: String,
}

/// A parsed event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamData {
    /// A change to a member or the cluster.
    Event(Box<Event>),
    /// Events may have been missed. This contains the full current member list.
    Reset(Reset),
}

impl Message {
    /// Parses the event. Fails if this version of the crate does not understand it.
    pub fn read(&self) -> Result<StreamData, serde_json::Error> {
        match self.event.as_str() {
            RESET => serde_json::from_str(&self.data).map(StreamData::Reset),
            _ => serde_json::from_str(&self.data).map(StreamData::Event),
        }
    }

    /// Parses a `shard-owned` or `shard-free` event with its group, worker and shards, which
    /// [`read`](Message::read) omits. Returns `None` for other types.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    /// use muster_client::{Client, News, Waited, shapes::SHARD_EVENT_TYPES};
    ///
    /// let mut events = Client::find(None)?.watch(None, &SHARD_EVENT_TYPES)?;
    /// loop {
    ///     if let Waited::News(News::Event(message)) = events.wait(Duration::MAX)? {
    ///         match message.shard_event()? {
    ///             Some(change) => println!("{} {:?}", change.event.kind, change.shards),
    ///             None => println!("missed events: read the table again"),
    ///         }
    ///     }
    /// }
    /// # }
    /// ```
    pub fn shard_event(&self) -> Result<Option<ShardEvent>, serde_json::Error> {
        let is_about_shards = SHARD_EVENT_TYPES.contains(&self.event.as_str());
        let event = is_about_shards.then(|| serde_json::from_str(&self.data));
        event.transpose()
    }

    /// Parses an `endpoint-*` event with its service and endpoint, which [`read`](Message::read)
    /// omits. Returns `None` for other types.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    /// use muster_client::{Client, News, Waited};
    ///
    /// let mut events = Client::find(None)?.watch_services(&["web"], None, &[])?;
    /// while let Waited::News(News::Event(message)) = events.wait(Duration::MAX)? {
    ///     if let Some(change) = message.endpoint_event()? {
    ///         println!("{} {}", change.event.kind, change.endpoint.address);
    ///     } else if let Some(report) = message.reset_report()? {
    ///         println!("missed events; the endpoints are now {:?}", report.endpoints);
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn endpoint_event(&self) -> Result<Option<EndpointEvent>, serde_json::Error> {
        let is_about_endpoint = ENDPOINT_EVENT_TYPES.contains(&self.event.as_str());
        let event = is_about_endpoint.then(|| serde_json::from_str(&self.data));
        event.transpose()
    }

    /// Parses a `reset`. Returns `None` for other types. See the example of
    /// [`endpoint_event`](Message::endpoint_event).
    pub fn reset_report(&self) -> Result<Option<Reset>, serde_json::Error> {
        let report = (self.event == RESET).then(|| serde_json::from_str(&self.data));
        report.transpose()
    }
}

/// Assembles messages from bytes that arrive in pieces of any size.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    line: Vec<u8>,
    after_return: bool,
    building: Message,
    has_data: bool,
    ready: VecDeque<Message>,
    last_id: Option<String>,
}

impl Parser {
    /// Creates a parser for the start of a stream.
    pub(crate) fn new() -> Parser {
        Parser::default()
    }

    /// Parses the next bytes of the stream.
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            match byte {
                b'\n' if self.after_return => {}
                b'\n' | b'\r' => self.end_line(),
                other => self.line.push(other),
            }
            self.after_return = byte == b'\r';
        }
    }

    /// Returns the next complete message.
    pub(crate) fn take(&mut self) -> Option<Message> {
        self.ready.pop_front()
    }

    /// The ID of the last complete message, even one without data. The stream resumes from there.
    pub(crate) fn last_id(&self) -> Option<&str> {
        self.last_id.as_deref()
    }

    /// The number of bytes buffered for an incomplete message.
    pub(crate) fn pending(&self) -> usize {
        self.line.len() + self.building.data.len()
    }

    fn end_line(&mut self) {
        let line = std::mem::take(&mut self.line);
        let line = String::from_utf8_lossy(&line);
        if line.is_empty() {
            return self.end_message();
        }
        let (field, value) = line.split_once(':').unwrap_or((&line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "id" => self.building.id = Some(value.to_owned()),
            "event" => self.building.event = value.to_owned(),
            "data" => {
                if self.has_data {
                    self.building.data.push('\n');
                }
                self.building.data.push_str(value);
                self.has_data = true;
            }
            // Ignore comments (an empty field name), `retry` and unknown fields.
            _ => {}
        }
    }

    fn end_message(&mut self) {
        let message = std::mem::take(&mut self.building);
        if message.id.is_some() {
            self.last_id.clone_from(&message.id);
        }
        if std::mem::take(&mut self.has_data) {
            self.ready.push_back(message);
        }
    }
}

#[cfg(test)]
mod tests;
