//! The parameters of `GET /v1/members`, and the filters among them.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_swim::{App, MemberInfo, State};
use serde::{Deserialize, Deserializer};

use super::handler::Result;
use crate::api::request::query::{Query, values};
use crate::shapes::STATES;

/// A member must match every filter, and any one of the values of each filter.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct MembersParameters {
    #[serde(deserialize_with = "states")]
    state: Vec<String>,
    name: Vec<String>,
    /// Serde only lists this among the accepted parameters, because it knows no prefixes.
    #[serde(rename = "tag.KEY")]
    tags: BTreeMap<String, Vec<String>>,
    app: Vec<String>,
    #[serde(deserialize_with = "view")]
    pub(super) at_least: Option<u64>,
    #[serde(deserialize_with = "values::switch")]
    pub(super) consistent: bool,
    #[serde(deserialize_with = "values::timeout")]
    pub(super) timeout: Option<Duration>,
}

impl MembersParameters {
    pub(super) fn parse(mut query: Query) -> Result<MembersParameters> {
        let tags = query.remove_prefixed("tag.");
        Ok(MembersParameters {
            tags,
            ..query.parse()?
        })
    }

    pub(super) fn selects(&self, info: &MemberInfo) -> bool {
        let any = |wanted: &[String], found: &str| wanted.iter().any(|value| value == found);
        let runs = |app: &String| is_up(info, app);
        (self.state.is_empty() || any(&self.state, info.state.as_str()))
            && (self.app.is_empty() || self.app.iter().any(runs))
            && (self.name.is_empty() || any(&self.name, info.name.as_str()))
            && self
                .tags
                .iter()
                .all(|(key, values)| info.tags.value(key).is_some_and(|value| any(values, value)))
    }
}

/// Whether an app is running on a member that has not died or left.
fn is_up(info: &MemberInfo, app: &str) -> bool {
    let over = matches!(info.state, State::Dead | State::Left);
    !over && info.apps.get(app).is_some_and(App::is_up)
}

/// Each value is a list with commas.
fn states<'de, D: Deserializer<'de>>(given: D) -> Result<Vec<String>, D::Error> {
    let state = |word: &str| {
        if !STATES.contains(&word) {
            let known = STATES.join(", ");
            return Err(format!("must be one of {known}, not {word:?}"));
        }
        Ok(word.to_owned())
    };
    let lists: Vec<Vec<String>> = values::each(given, |list| {
        list.split(',').map(str::trim).map(state).collect()
    })?;
    Ok(lists.concat())
}

fn view<'de, D: Deserializer<'de>>(given: D) -> Result<Option<u64>, D::Error> {
    values::last(given, |text| {
        text.parse::<u64>().map_err(|_| {
            format!("{text:?} is not a view number; use the `view` of a response or an event")
        })
    })
}
