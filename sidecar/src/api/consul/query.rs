//! The query parameters of Consul's API.

use std::time::Duration;

use hyper::StatusCode;
use muster_swim::{Endpoint, Tags};
use serde_json::Value;

use super::filter::Filter;
use super::routes::Route;
use crate::api::request::query::parameters;
use crate::catalog::has_tags;

/// The default and the longest time of a blocking query, as in Consul.
const WAIT: Duration = Duration::from_secs(300);
const LONGEST_WAIT: Duration = Duration::from_secs(600);

/// An error response, which is plain text.
#[derive(Clone, Debug)]
pub(super) struct Refusal(pub(super) StatusCode, pub(super) String);

#[derive(Clone, Debug, Default)]
pub(super) struct Query {
    /// The index that the client has. The request waits until it changes.
    pub(super) index: Option<u64>,
    /// The same for `agent/service/ID`, which has a hash of its content instead.
    pub(super) hash: Option<String>,
    pub(super) wait: Duration,
    pub(super) is_passing: bool,
    pub(super) is_consistent: bool,
    pub(super) is_text: bool,
    /// The member by whose distance the results are sorted, or `_agent`.
    pub(super) near: Option<String>,
    tags: Vec<String>,
    node_meta: Vec<(String, String)>,
    filter: Option<Filter>,
}

impl Refusal {
    pub(super) fn invalid(text: impl ToString) -> Refusal {
        Refusal(StatusCode::BAD_REQUEST, text.to_string())
    }
}

impl Query {
    /// Like Consul, it ignores unknown parameters. It refuses those that select other results.
    pub(super) fn parse(text: &str, cluster: &str, route: &Route) -> Result<Query, Refusal> {
        let mut query = Query {
            wait: WAIT,
            ..Query::default()
        };
        let mut is_stale = false;
        for (key, value) in parameters(text).map_err(Refusal::invalid)? {
            let invalid = |advice: &str| Refusal::invalid(format!("{key}={value:?}: {advice}"));
            match (key.as_str(), value.as_str()) {
                ("passing", "" | "1" | "true" | "True" | "t") => query.is_passing = true,
                ("passing", "0" | "false" | "False" | "f") => query.is_passing = false,
                ("passing", _) => return Err(invalid("use true or false")),
                ("consistent", _) => query.is_consistent = true,
                ("stale", _) => is_stale = true,
                (_, "") | ("ns" | "partition", "default") => {}
                ("index", index) => {
                    query.index = Some(index.parse().map_err(|_| invalid("use X-Consul-Index"))?)
                }
                ("wait", wait) => {
                    let wait = humantime::parse_duration(wait)
                        .map_err(|_| invalid("use a duration such as 30s"))?;
                    query.wait = if wait.is_zero() {
                        WAIT
                    } else {
                        wait.min(LONGEST_WAIT)
                    };
                }
                ("format", "text") => query.is_text = true,
                ("hash", _) => query.hash = Some(value),
                ("near", _) => query.near = Some(value),
                ("tag", _) => query.tags.push(value),
                ("node-meta", pair) => {
                    let (key, value) = pair.split_once(':').unwrap_or((pair, ""));
                    query.node_meta.push((key.to_owned(), value.to_owned()));
                }
                ("dc", dc) if !dc.eq_ignore_ascii_case(cluster) => {
                    return Err(invalid(&format!(
                        "the only datacenter is the cluster {cluster:?}"
                    )));
                }
                // As in Consul, only the first one counts.
                ("filter", text) if query.filter.is_none() => {
                    query.filter = Filter::parse(text, route).map_err(Refusal::invalid)?;
                }
                ("ns" | "partition" | "peer" | "sameness-group", _) => {
                    return Err(invalid(
                        "Muster has no namespaces, partitions or peers; remove it",
                    ));
                }
                _ => {}
            }
        }
        match is_stale && query.is_consistent {
            true => Err(Refusal::invalid(
                "stale contradicts consistent; remove one of them",
            )),
            false => Ok(query),
        }
    }

    /// The query without the parameters that only decide when it is answered.
    pub(super) fn selection(&self) -> Query {
        Query {
            index: None,
            hash: None,
            wait: Duration::ZERO,
            is_consistent: false,
            ..self.clone()
        }
    }

    /// Whether `filter` selects a document.
    pub(super) fn keeps(&self, document: &Value) -> bool {
        self.filter
            .as_ref()
            .is_none_or(|filter| filter.selects(document))
    }

    /// The items whose documents `filter` selects. Without a filter, no document is built.
    pub(super) fn filtered<T>(&self, mut items: Vec<T>, document: fn(&T) -> Value) -> Vec<T> {
        if let Some(filter) = &self.filter {
            items.retain(|item| filter.selects(&document(item)));
        }
        items
    }

    pub(super) fn selects_node(&self, tags: &Tags) -> bool {
        self.node_meta
            .iter()
            .all(|(key, value)| tags.value(key) == Some(value))
    }

    pub(super) fn selects(&self, endpoint: &Endpoint) -> bool {
        has_tags(endpoint, &self.tags) && self.selects_node(&endpoint.member_tags)
    }
}
