//! Selects the events of one stream, without parsing them.

use muster_client::shapes::{ENDPOINT_EVENT_TYPES, SHARD_EVENT_TYPES};

use crate::shapes::{EVENT_TYPES, RESET};

const LOCK_EVENT_TYPES: [&str; 2] = ["lock-held", "lock-free"];

/// A filter on the types of events, and on the services of endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Types {
    named: Option<Vec<&'static str>>,
    /// How the data of an event about each service begins. If it is empty, all services match.
    services: Vec<String>,
}

impl Types {
    /// All types except those of locks, shards and endpoints, which a client must request.
    pub(crate) fn all() -> Types {
        Types::default()
    }

    /// The names that a filter may contain.
    pub(crate) fn known() -> impl Iterator<Item = &'static str> {
        (EVENT_TYPES.into_iter().chain(SHARD_EVENT_TYPES)).chain(ENDPOINT_EVENT_TYPES)
    }

    /// Parses a comma-separated list. The error is the first unknown name. `reset` always matches.
    pub(crate) fn parse(list: &str) -> Result<Types, String> {
        let known = |word: &str| Types::known().find(|known| *known == word);
        let words = list.split(',').map(str::trim);
        let named = words.map(|word| known(word).ok_or_else(|| word.to_owned()));
        Ok(Types {
            named: Some(named.collect::<Result<_, _>>()?),
            services: Vec::new(),
        })
    }

    /// Adds a service. Its endpoints' events are sent even if the filter names none of their types.
    pub(crate) fn add_service(&mut self, name: &str) {
        if !self.names_endpoints() {
            (self.named.get_or_insert_default()).extend(ENDPOINT_EVENT_TYPES);
        }
        self.services.push(data_of_service(name));
    }

    pub(crate) fn has_service(&self, name: &str) -> bool {
        self.services.is_empty() || self.services.contains(&data_of_service(name))
    }

    pub(crate) fn names_locks(&self) -> bool {
        self.names_any(&LOCK_EVENT_TYPES)
    }

    pub(crate) fn names_shards(&self) -> bool {
        self.names_any(&SHARD_EVENT_TYPES)
    }

    pub(crate) fn names_endpoints(&self) -> bool {
        self.names_any(&ENDPOINT_EVENT_TYPES)
    }

    fn names_any(&self, kinds: &[&str]) -> bool {
        self.named.iter().flatten().any(|kind| kinds.contains(kind))
    }

    /// Whether the stream has this [`frame`](super::frame).
    pub(super) fn wants(&self, frame: &[u8]) -> bool {
        let mut lines = frame.splitn(3, |byte| *byte == b'\n').skip(1);
        let kind = lines.next().and_then(|line| line.strip_prefix(b"event: "));
        let kind = str::from_utf8(kind.unwrap_or_default()).unwrap_or_default();
        let is_of_endpoint = ENDPOINT_EVENT_TYPES.contains(&kind);
        let Some(named) = &self.named else {
            let is_of_lease = LOCK_EVENT_TYPES.contains(&kind) || SHARD_EVENT_TYPES.contains(&kind);
            return !is_of_lease && !is_of_endpoint;
        };
        let data = lines.next().unwrap_or_default();
        let mut services = self.services.iter().map(String::as_bytes);
        let has_service = self.services.is_empty() || services.any(|start| data.starts_with(start));
        kind == RESET || named.contains(&kind) && (!is_of_endpoint || has_service)
    }
}

fn data_of_service(name: &str) -> String {
    format!("data: {{\"service\":{},", serde_json::Value::from(name))
}
