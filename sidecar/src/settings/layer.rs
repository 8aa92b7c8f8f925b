//! The values that one source gives, as text, each with its place.

use std::collections::BTreeMap;
use std::ffi::OsString;

use super::problem::{Place, Problem};
use super::table::{Form, Setting, TABLE};

/// One value as it was given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Given {
    /// What the setting takes.
    pub(super) text: String,
    /// What the user wrote, for messages.
    pub(super) shown: String,
    /// The setting's name, for messages; of a tag with its key.
    pub(super) name: String,
    pub(super) place: Place,
}

impl Given {
    /// The key, if this is a tag.
    pub(super) fn tag_key(&self) -> &str {
        self.text.split_once('=').map_or(&self.text, |(key, _)| key)
    }
}

/// All values of one source, by the name of the setting.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layer(BTreeMap<&'static str, Vec<Given>>);

impl Layer {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn values(&self, name: &str) -> &[Given] {
        self.0.get(name).map_or(&[], Vec::as_slice)
    }

    pub(super) fn texts(&self, name: &str) -> impl Iterator<Item = &str> {
        self.values(name).iter().map(|given| given.text.as_str())
    }

    pub(super) fn add(&mut self, name: &'static str, given: Given) {
        self.0.entry(name).or_default().push(given);
    }
}

/// Of flags, by the names of their settings.
pub(super) fn from_flags(flags: &BTreeMap<&'static str, Vec<String>>) -> Layer {
    let mut layer = Layer::default();
    for setting in TABLE {
        for text in flags.get(setting.name).into_iter().flatten() {
            let separator = separator(setting).filter(|_| !matches!(setting.form, Form::Tags));
            for item in items(text, separator) {
                let place = Place::Flag(format!("--{}", setting.flag()));
                layer.add(setting.name, given(setting, item, place));
            }
        }
    }
    layer
}

/// An empty variable counts as not set: container files cannot unset one.
pub(super) fn from_variables(
    variable: impl Fn(&str) -> Option<OsString>,
    problems: &mut Vec<Problem>,
) -> Layer {
    let mut layer = Layer::default();
    for setting in TABLE {
        let name = setting.variable();
        let Some(value) = variable(&name).filter(|value| !value.is_empty()) else {
            continue;
        };
        let place = Place::Variable(name);
        match value.into_string() {
            Ok(text) => {
                for item in items(&text, separator(setting)) {
                    layer.add(setting.name, given(setting, item, place.clone()));
                }
            }
            Err(bytes) => {
                let text = bytes.to_string_lossy();
                problems.push(Problem::value(&given(setting, &text, place), setting));
            }
        }
    }
    layer
}

fn given(setting: &Setting, text: &str, place: Place) -> Given {
    let stray = stray(setting, text).map(|what| format!(" with {what}"));
    Given {
        text: text.to_owned(),
        shown: format!("{text:?}{}", stray.unwrap_or_default()),
        name: setting.name.to_owned(),
        place,
    }
}

/// What a value begins or ends with and was hardly meant: env files of Docker know no quotes, and
/// keep the carriage returns of files that were written on Windows.
pub(super) fn stray(setting: &Setting, text: &str) -> Option<&'static str> {
    let (key, value) = match setting.form {
        Form::Tags => text.split_once('=').unwrap_or((text, "")),
        Form::Text
        | Form::Mode
        | Form::Count
        | Form::Duration
        | Form::List(_)
        | Form::Choice
        | Form::Switch => (text, ""),
    };
    let found = |part: &str| {
        if part.ends_with('\r') {
            Some("a carriage return")
        } else if part.starts_with(['"', '\'']) {
            Some("quotes")
        } else {
            (part != part.trim()).then_some("space at an end")
        }
    };
    found(key).or_else(|| found(value))
}

/// What stands between the values of a list, with space around it as one likes.
type Separator = fn(char) -> bool;

/// Hosts have no spaces in their names; users, groups and tags may.
fn separator(setting: &Setting) -> Option<Separator> {
    match setting.form {
        Form::List(_) if setting.name == "join" => Some(|c| c == ',' || c.is_whitespace()),
        Form::List(_) | Form::Tags => Some(|c| c == ','),
        Form::Text | Form::Count | Form::Duration | Form::Choice | Form::Switch | Form::Mode => {
            None
        }
    }
}

/// The values of a list that is given as one text.
pub(super) fn listed<'a>(setting: &Setting, text: &'a str) -> impl Iterator<Item = &'a str> {
    items(text, separator(setting))
}

fn items(text: &str, separator: Option<Separator>) -> impl Iterator<Item = &str> {
    let is_list = separator.is_some();
    text.split(separator.unwrap_or(|_| false))
        .map(move |item| if is_list { item.trim() } else { item })
        .filter(move |item| !is_list || !item.is_empty())
}
