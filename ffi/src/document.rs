//! The agent's JSON documents, parsed into values that the getters can lend to C.

use std::collections::BTreeMap;

use muster_client::Message;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde::de::value::StrDeserializer;
use serde_json::Value;

use crate::handles::live::{Endpoint, Endpoints};
use crate::text::Text;

/// The type of an event. The numbers are stable, and more may be added.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventKind {
    /// A type that this version does not know. `muster_event_type` returns its name.
    Other = 0,
    /// Hint: some member cannot reach this member, which may still refute the suspicion.
    MemberSuspect = 1,
    /// Hint: the suspicion was not refuted in time, or the member sent a leave message.
    MemberUnreachable = 2,
    /// Hint: the member was seen for the first time, or is reachable again.
    MemberReachable = 3,
    /// Agreed, but not final: only some members can reach the member.
    MemberDegraded = 4,
    /// Verdict: the member has joined.
    MemberUp = 5,
    /// Verdict: this instance of the member has failed.
    MemberDead = 6,
    /// Verdict: the member has left gracefully.
    MemberLeft = 7,
    /// The member's tags or address changed.
    MemberUpdated = 8,
    /// An app on the member started.
    AppUp = 9,
    /// An app on the member ended.
    AppDown = 10,
    /// An app on the member changed its health.
    AppHealth = 11,
    /// There is a new coordinator or a new epoch. The coordinator's own agent also sends this when
    /// it resumes making decisions in the same epoch.
    CoordinatorChanged = 12,
    /// Too few voters are reachable. There are no verdicts until the quorum is regained.
    QuorumLost = 13,
    /// Enough voters are reachable again.
    QuorumRegained = 14,
    /// The local member was removed although it is running, or another member took its name.
    SelfRemoved = 15,
    /// The local member has rejoined.
    SelfReadmitted = 16,
    /// Events may have been missed. This event contains the full current member list.
    Reset = 17,
    /// An endpoint is listed: send it work.
    EndpointListed = 18,
    /// An endpoint is failing, drained, degraded or unreachable: send it no work for now.
    EndpointUnlisted = 19,
    /// An endpoint has ended: take over its work. This comes once for each run of the endpoint.
    EndpointEnded = 20,
}

/// A member's state, as the local agent sees it. The numbers are stable, and more may be added.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// A state that this version does not know.
    Other = 0,
    /// The member is responding.
    Alive = 1,
    /// The member is not responding, but may still refute the suspicion.
    Suspect = 2,
    /// Only some members can reach the member.
    Degraded = 3,
    /// The local agent considers the member gone, but there is no verdict yet.
    Unreachable = 4,
    /// The member has left gracefully.
    Left = 5,
    /// The member was declared dead.
    Dead = 6,
}

/// The cluster's agreed decision about an instance of a member. The numbers are stable, and more
/// may be added.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// There is no verdict yet.
    None = 0,
    /// The member has joined.
    Up = 1,
    /// The member has failed.
    Dead = 2,
    /// The member has left gracefully.
    Left = 3,
    /// A verdict that this version does not know.
    Other = 4,
}

/// An event from the agent's stream.
#[derive(Debug)]
pub struct Event {
    pub(crate) kind: EventKind,
    pub(crate) type_name: Text,
    pub(crate) cursor: Text,
    pub(crate) time: Text,
    pub(crate) view: u64,
    pub(crate) epoch: u64,
    pub(crate) member: Option<Member>,
    pub(crate) members: Option<Members>,
    pub(crate) endpoint: Option<Endpoint>,
    pub(crate) endpoints: Option<Endpoints>,
    pub(crate) details: BTreeMap<String, Text>,
    pub(crate) json: Text,
}

/// A member, as the local agent sees it.
#[derive(Debug)]
pub struct Member {
    pub(crate) name: Text,
    pub(crate) addr: Text,
    pub(crate) instance: u64,
    pub(crate) incarnation: u64,
    pub(crate) state: State,
    pub(crate) state_name: Text,
    pub(crate) verdict: Verdict,
    pub(crate) view: u64,
    pub(crate) since: Text,
    pub(crate) zone: Option<Text>,
    pub(crate) tags: Vec<(Text, Text)>,
    pub(crate) apps: Vec<App>,
    pub(crate) voter: bool,
    pub(crate) is_self: bool,
    pub(crate) rtt_us: Option<u64>,
    pub(crate) json: Text,
}

/// An app of a member.
#[derive(Debug)]
pub(crate) struct App {
    pub(crate) name: Text,
    pub(crate) details: BTreeMap<String, Text>,
}

/// The members that matched a query, sorted by name.
#[derive(Debug)]
pub struct Members {
    pub(crate) view: u64,
    pub(crate) epoch: u64,
    pub(crate) cursor: Text,
    pub(crate) members: Vec<Member>,
    pub(crate) json: Text,
}

/// The current coordinator.
#[derive(Debug)]
pub struct Coordinator {
    pub(crate) name: Text,
    pub(crate) addr: Option<Text>,
    pub(crate) epoch: u64,
    pub(crate) is_self: bool,
    pub(crate) json: Text,
}

impl Event {
    pub(crate) fn parse(message: &Message) -> Result<Event, String> {
        let data = &*message.data;
        let document: Value =
            serde_json::from_str(data).map_err(|error| format!("it is not JSON ({error})"))?;
        let type_name = text(&document, "type")?;
        let kind = variant(type_name.as_str()).unwrap_or(EventKind::Other);
        let member = &document["member"];
        let member = (!member.is_null()).then(|| Member::parse(member));
        let is_reset = kind == EventKind::Reset;
        let members = is_reset.then(|| Members::parse(&document, Text::default()));
        let is_listed = kind == EventKind::EndpointListed;
        let is_of_endpoint =
            is_listed || matches!(kind, EventKind::EndpointUnlisted | EventKind::EndpointEnded);
        let endpoint = is_of_endpoint.then(|| Endpoint::parse(&document, is_listed));
        let runs = document["endpoints"].as_array();
        Ok(Event {
            kind,
            type_name,
            cursor: text(&document, "cursor")?,
            time: text(&document, "time")?,
            view: number(&document, "view")?,
            epoch: number(&document, "epoch")?,
            member: member.transpose()?,
            members: members.transpose()?,
            endpoint: endpoint.transpose()?,
            endpoints: runs.map(|runs| Endpoints::parse_runs(runs)).transpose()?,
            details: details(&document),
            json: Text::new(data),
        })
    }
}

impl Member {
    pub(crate) fn parse(document: &Value) -> Result<Member, String> {
        let state_name = text(document, "state")?;
        let tags = document["tags"].as_object().into_iter().flatten();
        let tag = |(key, value): (&String, &Value)| {
            (
                Text::new(&**key),
                Text::new(value.as_str().unwrap_or_default()),
            )
        };
        let apps = document["apps"].as_object().into_iter().flatten();
        let app = |(name, fields): (&String, &Value)| App {
            name: Text::new(&**name),
            details: details(fields),
        };
        Ok(Member {
            name: text(document, "name")?,
            addr: text(document, "addr")?,
            instance: number(document, "instance")?,
            incarnation: number(document, "incarnation")?,
            state: variant(state_name.as_str()).unwrap_or(State::Other),
            state_name,
            verdict: match document["verdict"].as_str() {
                Some(name) => variant(name).unwrap_or(Verdict::Other),
                None => Verdict::None,
            },
            view: number(document, "view")?,
            since: text(document, "since")?,
            zone: document["zone"].as_str().map(Text::new),
            tags: tags.map(tag).collect(),
            apps: apps.map(app).collect(),
            voter: document["voter"].as_bool().unwrap_or_default(),
            is_self: document["self"].as_bool().unwrap_or_default(),
            rtt_us: document["rtt_us"].as_u64(),
            json: Text::new(document.to_string()),
        })
    }
}

impl Members {
    pub(crate) fn parse(document: &Value, json: Text) -> Result<Members, String> {
        let list = document["members"]
            .as_array()
            .ok_or_else(|| missing_field("members", "an array"))?;
        let members: Result<Vec<Member>, String> = list.iter().map(Member::parse).collect();
        Ok(Members {
            view: number(document, "view")?,
            epoch: number(document, "epoch")?,
            cursor: text(document, "cursor")?,
            members: members?,
            json,
        })
    }
}

impl Coordinator {
    pub(crate) fn parse(document: &Value) -> Result<Coordinator, String> {
        Ok(Coordinator {
            name: text(document, "name")?,
            addr: document["addr"].as_str().map(Text::new),
            epoch: number(document, "epoch")?,
            is_self: document["self"]
                .as_bool()
                .ok_or_else(|| missing_field("self", "a boolean"))?,
            json: Text::new(document.to_string()),
        })
    }
}

pub(crate) fn text(document: &Value, field: &str) -> Result<Text, String> {
    let found = document[field].as_str();
    found
        .map(Text::new)
        .ok_or_else(|| missing_field(field, "a string"))
}

fn number(document: &Value, field: &str) -> Result<u64, String> {
    let found = document[field].as_u64();
    found.ok_or_else(|| missing_field(field, "a number"))
}

fn missing_field(field: &str, kind: &str) -> String {
    format!("the field {field:?} is missing or is not {kind}")
}

/// The scalar fields of an event or an app, as strings.
fn details(document: &Value) -> BTreeMap<String, Text> {
    let fields = document.as_object().into_iter().flatten();
    let shown = fields.filter_map(|(name, value)| {
        let shown = match value {
            Value::String(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            Value::Bool(boolean) => boolean.to_string(),
            Value::Null | Value::Array(_) | Value::Object(_) => return None,
        };
        Some((name.clone(), Text::new(shown)))
    });
    shown.collect()
}

/// The variant with this name in the API, if this version knows it.
fn variant<T: DeserializeOwned>(name: &str) -> Option<T> {
    T::deserialize(StrDeserializer::<serde_json::Error>::new(name)).ok()
}
