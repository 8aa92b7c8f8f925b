//! Routes for listing and changing keys. They never return a key. All require admin access, because
//! even a listing queries every member.

use std::time::Duration;

use hyper::header::HeaderMap;
use hyper::{Response, StatusCode};
use muster_swim::{Key, KeyId, KeyRefusal, KeyReport, Keyring};
use serde::{Deserialize, Deserializer};

use super::handler::{Handler, RequestBody, Result, json};
use crate::agent::{CommandError, KeyCommand, generate_key};
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::api::listener::Caller;
use crate::api::request::query::values;
use crate::history::Operation;
use crate::settings::key_grace;
use crate::shapes;

/// The time limit for a key change. Members are queried 32 at a time, each for up to three seconds.
const CHANGE: Duration = Duration::from_secs(60);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct KeyRemovalParameters {
    #[serde(deserialize_with = "grace")]
    grace: Option<Duration>,
    #[serde(deserialize_with = "values::switch")]
    force: bool,
}

impl Handler {
    /// Lists the keyring, and the members that have each key.
    pub(super) async fn keys(&self) -> Result<Response<ResponseBody>> {
        let has_none = self.handle.read(|node| node.keyring().is_none());
        if has_none {
            return self.show_keys(&[]);
        }
        self.change_keys(KeyCommand::Look).await
    }

    /// Installs the key in the body on all members. Without a body, generates one and never shows
    /// it.
    pub(super) async fn add_key<B: RequestBody>(
        &self,
        headers: &HeaderMap,
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let secret = self.secret(headers, body).await?;
        let key = match secret.as_str() {
            "" => generate_key().map_err(|error| {
                let detail = format!("cannot generate a key: {error}; try again");
                ApiError::new(Kind::KeysNotKept, detail)
            })?,
            text => {
                // Accept a trailing newline, as in a key file.
                let key = Key::parse(text.strip_suffix('\n').unwrap_or(text));
                key.map_err(|error| ApiError::invalid(error.to_string()))?
            }
        };
        self.change_keys(KeyCommand::Add(key)).await
    }

    /// Distributes one of this member's keys to all members.
    pub(super) async fn spread_key(&self, id: &str) -> Result<Response<ResponseBody>> {
        self.change_keys(KeyCommand::Spread(key_id(id)?)).await
    }

    /// Makes all members encrypt with a key.
    pub(super) async fn use_key(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<Response<ResponseBody>> {
        let primary = || {
            self.handle
                .read(|node| node.keyring().map(Keyring::primary))
        };
        let before = primary();
        let response = self.change_keys(KeyCommand::Use(key_id(id)?)).await;
        // The change is in effect even if some members have not reported it in time.
        if primary() != before {
            self.record_operation(caller, Operation::KeyRotated, None)
                .await;
        }
        response
    }

    /// Removes a key from all members.
    pub(super) async fn remove_key(
        &self,
        id: &str,
        parameters: KeyRemovalParameters,
    ) -> Result<Response<ResponseBody>> {
        let id = key_id(id)?;
        let KeyRemovalParameters { grace, force } = parameters;
        self.change_keys(KeyCommand::Remove { id, grace, force })
            .await
    }

    async fn change_keys(&self, command: KeyCommand) -> Result<Response<ResponseBody>> {
        // All agents of the user share the key that stands in for a key file.
        if command != KeyCommand::Look && self.features.cluster.key_file().is_none() {
            return Err(CommandError::from(KeyRefusal::NoKeys).into());
        }
        let late = || {
            ApiError::advising(Kind::Unanswered, |advice| {
                format!(
                    "some members did not report their keys in time; check {} before you retry",
                    advice.list_keys
                )
            })
        };
        let change = async {
            let report = self.features.cluster.change_keys(command).await;
            report.map_err(|error| self.cluster_problem(error))
        };
        let KeyReport { holders, .. } = self.wait(CHANGE, change, late).await?;
        self.show_keys(&holders)
    }

    fn show_keys(&self, holders: &[muster_swim::KeyHolder]) -> Result<Response<ResponseBody>> {
        let clock = self.handle.clock();
        let keys = |node: &muster_swim::Node| shapes::keys(node, holders, clock);
        json(StatusCode::OK, &self.handle.read(keys))
    }
}

/// Returns the path for an error or the log, unless the client may have put a key in place of its
/// ID.
pub(super) fn printable_path(path: &str) -> Option<&str> {
    let id = path.strip_prefix("/v1/keys/");
    let id = id.map(|id| id.strip_suffix("/primary").unwrap_or(id));
    id.is_none_or(|id| key_id(id).is_ok()).then_some(path)
}

fn key_id(text: &str) -> Result<KeyId> {
    text.parse()
        .map_err(|error: muster_swim::KeyError| ApiError::invalid(error.to_string()))
}

fn grace<'de, D: Deserializer<'de>>(given: D) -> Result<Option<Duration>, D::Error> {
    let allowed = "a duration from 0s to 30d, such as 12h or 1d";
    values::one(given, allowed, key_grace)
}
