//! The requests that keep the lists current.

use std::convert::Infallible;
use std::os::fd::AsFd;
use std::time::Duration;

use super::State;
use crate::client::Client;
use crate::error::Error;
use crate::events::feed::News;
use crate::events::sse::StreamData;
use crate::events::stream::Stream;
use crate::operations;
use crate::shapes::{Endpoint, Member};
use crate::transport::background::{Monitor, Stop};
use crate::transport::pending::Exchange;
use crate::transport::waiting::finish_unless;

/// Cursors that no agent has issued, so the response starts with the whole list.
const NO_EVENT: &str = "0.0";
const NO_INDEX: &str = "0";

/// How long the agent may wait for a change of a service. An agent that hangs is noticed only
/// after this time.
const LONG_POLL: Duration = Duration::from_secs(20);

/// Only an error ends the updates.
pub(super) type Ended = Result<Infallible, Error>;

impl Client {
    pub(crate) fn long_poll_timeout(&self) -> Duration {
        self.timeout().saturating_add(LONG_POLL)
    }
}

/// Keys and values. A member must have one of the values of each key.
pub(super) struct TagFilter(Vec<[String; 2]>);

impl TagFilter {
    pub(super) fn new(tags: &[(&str, &str)]) -> TagFilter {
        let pair = |&(key, value): &(&str, &str)| [key, value].map(str::to_owned);
        TagFilter(tags.iter().map(pair).collect())
    }

    fn passes(&self, member: &Member) -> bool {
        let has = |[key, value]: &[String; 2]| member.tags.get(key) == Some(value);
        let mut keys = self.0.iter().map(|[key, _]| key);
        keys.all(|key| self.0.iter().any(|pair| pair[0] == *key && has(pair)))
    }
}

pub(super) fn follow_members(
    client: &Client,
    tags: &TagFilter,
    list: &Monitor<State<Member>>,
    stop: &Stop,
) -> Ended {
    let mut events = Stream::connect(client.feed(Some(NO_EVENT), &[]))?;
    loop {
        let News::Event(message) = finish_unless(&mut events, Duration::MAX, Some(stop.as_fd()))?
        else {
            return Err(Error::disconnected(
                client.socket(),
                "the event stream has ended",
            ));
        };
        match events.read(&message) {
            Ok(StreamData::Reset(mut reset)) => {
                reset
                    .members
                    .retain(|member| is_present(member) && tags.passes(member));
                list.update(|list| list.replace(reset.members, false));
            }
            Ok(StreamData::Event(event)) => list.update(|list| apply(event.member, tags, list)),
            // A later release may add events that are about no member.
            Err(_) if list.with(|list| !list.is_stale)? => {}
            Err(error) => return Err(error),
        }
    }
}

fn apply(member: Member, tags: &TagFilter, list: &mut State<Member>) {
    let is_wanted = is_present(&member) && tags.passes(&member);
    let Some(members) = &mut list.items else {
        return;
    };
    match members.binary_search_by(|known| known.name.cmp(&member.name)) {
        // The agent is stopping, so the list is about to be stale, and keeps its contents.
        _ if member.is_self && member.state == "left" => return,
        Ok(at) if member.instance < members[at].instance || member == members[at] => return,
        Ok(at) if is_wanted => members[at] = member,
        Ok(at) => drop(members.remove(at)),
        Err(at) if is_wanted => members.insert(at, member),
        Err(_) => return,
    }
    list.mark_changed();
}

fn is_present(member: &Member) -> bool {
    // One that was never admitted gets no verdict, and is forgotten without an event.
    let has_vanished = member.state == "unreachable" && member.verdict.is_none();
    member.is_self || (!has_vanished && !["dead", "left"].contains(&&*member.state))
}

pub(super) struct ServiceQuery {
    client: Client,
    name: String,
    parameters: Vec<[String; 2]>,
}

impl ServiceQuery {
    pub(super) fn new(client: &Client, name: &str, parameters: &[(&str, &str)]) -> ServiceQuery {
        let parameters = parameters.iter().map(|&(key, value)| [key, value]);
        ServiceQuery {
            client: client.clone(),
            name: name.to_owned(),
            parameters: parameters.map(|pair| pair.map(str::to_owned)).collect(),
        }
    }

    pub(super) fn follow(&self, list: &Monitor<State<Endpoint>>, stop: &Stop) -> Ended {
        let parameters = self
            .parameters
            .iter()
            .map(|[key, value]| (&**key, &**value));
        let (parameters, socket) = (Vec::from_iter(parameters), self.client.socket());
        let timeout = self.client.long_poll_timeout();
        let mut cursor = NO_INDEX.to_owned();
        loop {
            let poll = operations::service_since(&self.name, &parameters, &cursor, LONG_POLL);
            let mut exchange = Exchange::new(socket, poll.request());
            let response = finish_unless(&mut exchange, timeout, Some(stop.as_fd()));
            let service = poll.read(&response.map_err(|of| of.of_own_request(socket))?, socket)?;
            list.update(|list| list.replace(service.endpoints, service.stale));
            cursor = service.cursor;
        }
    }
}
