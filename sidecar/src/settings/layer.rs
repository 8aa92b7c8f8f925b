//! The raw values from one source (flags, variables or a file), with their locations.

use std::collections::BTreeMap;
use std::ffi::OsString;

use super::literal::MARK;
use super::lookalikes;
use super::problem::{Place, Problem};
use super::services::Defined;
use super::table::{self, Form, Setting, TABLE};

/// One value from a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Given {
    /// The text to parse.
    pub(super) text: String,
    /// The value as the user wrote it, for error messages.
    pub(super) shown: String,
    /// The setting's name for error messages. For a tag in a file, it includes the key.
    pub(super) name: String,
    pub(super) place: Place,
    /// Whether it began with [`MARK`], which [`Layer::add`] has removed.
    pub(super) is_literal: bool,
    /// Whether it is a tag below a `[tags]` header.
    pub(super) is_below_header: bool,
}

impl Given {
    /// The key, if this is a tag.
    pub(super) fn tag_key(&self) -> &str {
        self.text.split_once('=').map_or(&self.text, |(key, _)| key)
    }
}

/// All values from one source, keyed by setting name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layer {
    values: BTreeMap<&'static str, Vec<Given>>,
    /// Only a file has any.
    pub(super) services: Vec<Defined>,
}

impl Layer {
    pub(crate) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    pub(super) fn values(&self, name: &str) -> &[Given] {
        self.values.get(name).map_or(&[], Vec::as_slice)
    }

    pub(super) fn texts(&self, name: &str) -> impl Iterator<Item = &str> {
        self.values(name).iter().map(|given| given.text.as_str())
    }

    pub(super) fn add(&mut self, setting: &Setting, mut given: Given) {
        let is_tag = matches!(setting.form, Form::Tags);
        let start = match given.text.find('=') {
            Some(at) if is_tag => at + 1,
            Some(_) | None => 0,
        };
        if given.text[start..].starts_with(MARK) {
            given.text.replace_range(start..start + MARK.len(), "");
            given.is_literal = true;
        }
        self.values.entry(setting.name).or_default().push(given);
    }

    /// Replaces the values of one setting with those that it has in `other`.
    pub(super) fn copy_from(&mut self, other: &Layer, name: &'static str) {
        self.values.insert(name, other.values(name).to_vec());
    }

    fn add_flag(&mut self, setting: &Setting, text: &str, place: &Place) {
        let separator = separator(setting).filter(|_| !matches!(setting.form, Form::Tags));
        for item in items(text, separator) {
            self.add(setting, given(setting, item, place.clone()));
        }
    }
}

/// Builds a layer from flag values, keyed by setting name.
pub(super) fn from_flags(flags: &BTreeMap<&'static str, Vec<String>>) -> Layer {
    let mut layer = Layer::default();
    for setting in TABLE {
        for text in flags.get(setting.name).into_iter().flatten() {
            let place = Place::Flag(format!("--{}", setting.flag()));
            layer.add_flag(setting, text, &place);
        }
    }
    layer
}

/// Builds a layer from the names and values that an embedding program has set.
pub(super) fn from_pairs(pairs: &[(String, OsString)], problems: &mut Vec<Problem>) -> Layer {
    let mut layer = Layer::default();
    for (name, value) in pairs {
        let place = Place::Flag("MemberBuilder".to_owned());
        match (table::find(name), value.to_str()) {
            (Some(setting), Some(text)) => layer.add_flag(setting, text, &place),
            (Some(_), None) => problems.push(Problem::Other {
                place,
                text: format!("{name} is {value:?}, but must be valid UTF-8"),
            }),
            (None, _) => problems.push(Problem::Unknown {
                place,
                what: "setting",
                key: name.clone(),
                nearest: table::nearest(name, |_| true).map(str::to_owned),
            }),
        }
    }
    layer
}

/// Builds a layer from environment variables. An empty variable counts as unset, because a
/// container's configuration cannot unset one.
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
                    layer.add(setting, given(setting, item, place.clone()));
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
        is_literal: false,
        is_below_header: false,
    }
}

/// Describes any characters at the ends of a value that are probably unintended. Docker's env files
/// do not strip quotes, or the carriage returns of files written on Windows.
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
            (part != part.trim()).then_some("leading or trailing space")
        }
    };
    found(key).or_else(|| found(value))
}

/// Matches the separator of list items. Whitespace around an item is ignored.
type Separator = fn(char) -> bool;

/// Whitespace separates only seeds, because users, groups and tags may contain spaces.
fn separator(setting: &Setting) -> Option<Separator> {
    match setting.form {
        Form::List(_) if setting.name == "join" => Some(|c| c == ',' || c.is_whitespace()),
        Form::List(_) | Form::Tags => Some(|c| c == ','),
        Form::Text | Form::Count | Form::Duration | Form::Choice | Form::Switch | Form::Mode => {
            None
        }
    }
}

/// Splits a list that is given as one string.
pub(super) fn listed<'a>(setting: &Setting, text: &'a str) -> impl Iterator<Item = &'a str> {
    items(text, separator(setting))
}

fn items(text: &str, separator: Option<Separator>) -> impl Iterator<Item = &str> {
    let is_list = separator.is_some();
    text.split(separator.unwrap_or(|_| false))
        .map(move |item| if is_list { item.trim() } else { item })
        .filter(move |item| !is_list || !item.is_empty())
}

impl Problem {
    pub(super) fn value(given: &Given, setting: &Setting) -> Problem {
        Problem::Value {
            place: given.place.clone(),
            name: given.name.clone(),
            given: match lookalikes::first(&given.text) {
                Some(description) => format!("{} with {description}", given.shown),
                None => given.shown.clone(),
            },
            allowed: setting.allowed_with_form(),
        }
    }
}
