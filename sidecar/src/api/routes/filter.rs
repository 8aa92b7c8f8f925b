//! The filters of `GET /v1/members`.

use muster_swim::{App, MemberInfo, State};

use super::handler::Result;
use crate::api::error::ApiError;
use crate::shapes::STATES;

/// A member must match every filter, and any one of the values of each filter.
#[derive(Debug, Default)]
pub(super) struct Filter {
    states: Vec<String>,
    names: Vec<String>,
    tags: Vec<(String, Vec<String>)>,
    apps: Vec<String>,
}

impl Filter {
    /// Applies a query parameter. Returns false if it is not a filter.
    pub(super) fn take(&mut self, key: &str, value: &str) -> Result<bool> {
        match (key, key.strip_prefix("tag.")) {
            ("state", _) => self.add_states(value)?,
            ("name", _) => self.names.push(value.to_owned()),
            ("app", _) => self.apps.push(value.to_owned()),
            (_, Some(tag)) if !tag.is_empty() => self.add_tag(tag, value),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn add_states(&mut self, list: &str) -> Result<()> {
        for word in list.split(',').map(str::trim) {
            if !STATES.contains(&word) {
                let known = STATES.join(", ");
                let detail = format!("invalid state {word:?}; use one of {known}");
                return Err(ApiError::invalid(detail));
            }
            self.states.push(word.to_owned());
        }
        Ok(())
    }

    fn add_tag(&mut self, key: &str, value: &str) {
        match self.tags.iter_mut().find(|(known, _)| known == key) {
            Some((_, values)) => values.push(value.to_owned()),
            None => self.tags.push((key.to_owned(), vec![value.to_owned()])),
        }
    }

    pub(super) fn passes(&self, info: &MemberInfo) -> bool {
        let any = |wanted: &[String], found: &str| wanted.iter().any(|value| value == found);
        let runs = |app: &String| is_up(info, app);
        (self.states.is_empty() || any(&self.states, info.state.as_str()))
            && (self.apps.is_empty() || self.apps.iter().any(runs))
            && (self.names.is_empty() || any(&self.names, info.name.as_str()))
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
