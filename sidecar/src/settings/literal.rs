//! Values that are valid, but look like a mistake: a variable that nothing has expanded, the quotes
//! of an env file, or several tags in one. They are refused unless they begin with [`MARK`].

use toml::Value;

use super::layer::{self, Given};
use super::table::{Form, Setting};
use super::{Place, Problem, misplaced};

/// Begins a value that is meant as it is written. The mark is not part of the value.
pub(crate) const MARK: &str = "literal:";

/// The end of every refusal that the mark overrides.
pub(super) const ADVICE: &str = "If the value is intended, write literal: in front of it";

/// The fields of a service in which `$` and `~` are expected.
pub(super) const FREE_TEXT: [&str; 2] = ["exec", "notes"];

/// Refuses a valid value that was probably meant differently.
pub(super) fn check(setting: &Setting, given: &Given) -> Option<Problem> {
    if given.is_literal {
        return None;
    }
    let mistake = mistake(setting, given)?;
    Some(Problem::Other {
        place: given.place.clone(),
        text: format!("{mistake}. {ADVICE}"),
    })
}

fn mistake(setting: &Setting, given: &Given) -> Option<String> {
    let Given { name, shown, .. } = given;
    let is_in_file = matches!(given.place, Place::File { .. });
    if !is_in_file && layer::stray(setting, &given.text).is_some() {
        return Some(format!("{name} is {shown}; remove that"));
    }
    let is_variable = matches!(given.place, Place::Variable(_));
    if is_variable && (given.text.contains(" #") || given.text.contains("\t#")) {
        return Some(format!(
            "{name} is {shown}; an env file takes a comment only on a line of its own"
        ));
    }
    let mut value = given.text.as_str();
    if matches!(setting.form, Form::Tags) {
        let key;
        (key, value) = value.split_once('=')?;
        if given.is_below_header && misplaced::names_setting(key) {
            return Some(misplaced::of_tag(key));
        }
        let advice = match given.place {
            Place::Variable(_) => "separate them with commas",
            Place::File { .. } => "give each its own key",
            Place::Flag(_) | Place::Preset(_) | Place::BuiltIn(_) => "repeat the flag for each",
        };
        if contains_pairs(value) {
            return Some(format!(
                "the tag {key} would have the value {value:?}; for several tags, {advice}"
            ));
        }
    }
    Some(format!("{name} is {shown}, but {}", unexpanded(value)?))
}

/// Parses the `KEY=VALUE` argument of a command, split at the first `=`.
pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    let Some((key, value)) = text.split_once('=').filter(|(key, _)| !key.is_empty()) else {
        return Err("expected KEY=VALUE".to_owned());
    };
    match value.strip_prefix(MARK) {
        None if contains_pairs(value) => Err(format!(
            "{key} would have the value {value:?}; give each KEY=VALUE separately. {ADVICE}"
        )),
        unmarked => Ok((key.to_owned(), unmarked.unwrap_or(value).to_owned())),
    }
}

/// Adds the mark to each string in `value` that needs it in a settings file.
pub(crate) fn marked(value: &Value, is_tag: bool) -> Value {
    marked_if(value, |text| {
        unexpanded(text).is_some() || is_tag && contains_pairs(text)
    })
}

/// The same for the value of a field of a service.
pub(crate) fn marked_field(field: &str, value: &Value) -> Value {
    match FREE_TEXT.contains(&field) {
        true => marked_if(value, |_| false),
        false => marked(value, false),
    }
}

fn marked_if(value: &Value, is_refused: impl Fn(&str) -> bool + Copy) -> Value {
    match value {
        Value::String(text) if text.starts_with(MARK) || is_refused(text) => {
            format!("{MARK}{text}").into()
        }
        Value::Array(items) => Value::Array(Vec::from_iter(
            items.iter().map(|item| marked_if(item, is_refused)),
        )),
        Value::Table(table) => {
            let fields = table.iter();
            let fields = fields.map(|(field, value)| (field.clone(), marked_field(field, value)));
            Value::Table(fields.collect())
        }
        Value::String(_)
        | Value::Integer(_)
        | Value::Float(_)
        | Value::Boolean(_)
        | Value::Datetime(_) => value.clone(),
    }
}

/// Explains a value that a shell or Kubernetes would have expanded.
pub(super) fn unexpanded(text: &str) -> Option<&'static str> {
    if text.split('$').skip(1).any(starts_with_variable) {
        Some("Muster does not expand variables; write the value itself")
    } else if text == "~" || text.starts_with("~/") {
        Some("Muster does not expand ~; write the full path")
    } else {
        None
    }
}

/// `text` follows a `$`. A group of a regular expression (`${1}`) and a password hash
/// (`$apr1$H6usk`) are not variables.
fn starts_with_variable(text: &str) -> bool {
    let is_letter = |character: char| character.is_ascii_alphabetic();
    if let Some(name) = text.strip_prefix(['{', '(']) {
        return name.starts_with(is_letter);
    }
    let mut words = text.split(|character: char| !character.is_ascii_alphanumeric());
    let word = words.next().unwrap_or_default();
    word.starts_with(is_letter) && word == word.to_ascii_uppercase()
}

/// Whether a value continues with what looks like another `key=value`.
fn contains_pairs(value: &str) -> bool {
    let is_name = |name: &str| {
        !name.is_empty()
            && name
                .chars()
                .all(|one| one.is_alphanumeric() || "-_./".contains(one))
    };
    let mut rest = value.split([',', ' ', ';']).skip(1);
    rest.any(|part| part.split_once('=').is_some_and(|(name, _)| is_name(name)))
}
