//! Reads settings from TOML. Every value keeps its line and column, and all errors are collected.

use std::ops::Range;
use std::path::Path;

use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::document::{Document, read_text};
use super::layer::{self, Given, Layer};
use super::problem::Problem;
use super::table::{self, Form, Setting};
use super::{misplaced, services};

/// Which settings a table may contain, and which of them are used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// An agent's file: all settings are used.
    Agent,
    /// An agent's file, of which only the protocol settings are used.
    ProtocolOfAgent,
    /// Only protocol settings are allowed.
    Protocol,
}

/// Reads a settings file, and appends its errors to `problems`.
pub(super) fn read(path: &Path, scope: Scope, problems: &mut Vec<Problem>) -> Layer {
    match read_text(path) {
        Ok(text) => of_text(path, &text, scope, problems),
        Err(error) => {
            let path = path.display().to_string();
            let error = error.to_string();
            problems.push(match scope {
                Scope::Agent => Problem::Unreadable { path, error },
                Scope::ProtocolOfAgent | Scope::Protocol => Problem::NoFile { path, error },
            });
            Layer::default()
        }
    }
}

/// Parses the text of the settings file at `path`.
pub(super) fn of_text(path: &Path, text: &str, scope: Scope, problems: &mut Vec<Problem>) -> Layer {
    let (document, table) = Document::parse(path, text, problems);
    from_table(&document, table.get_ref(), scope, problems)
}

/// Reads the settings in one table of a document.
pub(crate) fn from_table(
    document: &Document<'_>,
    table: &DeTable<'_>,
    scope: Scope,
    problems: &mut Vec<Problem>,
) -> Layer {
    let mut reader = Reader {
        document,
        scope,
        layer: Layer::default(),
        found: problems,
    };
    for (key, value) in table {
        reader.top_level(key, value);
    }
    reader.layer
}

struct Reader<'a> {
    document: &'a Document<'a>,
    scope: Scope,
    layer: Layer,
    found: &'a mut Vec<Problem>,
}

impl Reader<'_> {
    fn top_level(&mut self, key: &Spanned<DeString<'_>>, value: &Spanned<DeValue<'_>>) {
        if self.scope != Scope::Protocol && ["service", "services"].contains(&&**key.get_ref()) {
            if self.scope == Scope::Agent && self.document.has_key(&key.span()) {
                let defined = services::from_value(self.document, value, None, self.found);
                self.layer.services.extend(defined);
            }
            return;
        }
        let setting = table::find(key.get_ref());
        let Some(setting) = setting.filter(|setting| self.is_known(setting)) else {
            self.unknown(key, setting.is_some());
            return;
        };
        if self.scope != Scope::Agent && !setting.is_protocol() {
            return;
        }
        match (&setting.form, value.get_ref()) {
            (Form::List(_), DeValue::Array(items)) => {
                items.iter().for_each(|item| self.item(setting, item));
            }
            (Form::Tags, DeValue::Table(tags)) => {
                let is_below_header = self.document.is_header(&value.span());
                for (key, value) in tags {
                    self.tag(setting, key.get_ref(), value, is_below_header);
                }
            }
            // A string may hold several items, with the same separators as a flag.
            (Form::List(_), DeValue::String(text)) => {
                for item in layer::listed(setting, text) {
                    self.add(setting, setting.name, item.to_owned(), &value.span());
                }
            }
            (Form::Tags, _) => {
                let advice = "tags must be a table, such as tags = { zone = \"a\", role = \"db\" }";
                self.advise(advice.to_owned(), &value.span());
            }
            // A quoted number or boolean is accepted, because its meaning is clear.
            (_, DeValue::String(_)) => self.text(setting, value),
            (Form::Switch, DeValue::Boolean(chosen)) => {
                self.number(setting, value, Some(chosen.to_string()));
            }
            (Form::Count | Form::Choice | Form::List(_), DeValue::Integer(_)) => {
                self.item(setting, value)
            }
            (Form::Mode, DeValue::Integer(number)) => {
                // Only `0o660` is accepted. A bare 660 would be decimal, which is a different mode.
                let octal = (number.radix() == 8).then(|| number.as_str().to_owned());
                self.number(setting, value, octal);
            }
            _ => self.refuse(setting, setting.name, &value.span()),
        }
    }

    fn is_known(&self, setting: &Setting) -> bool {
        self.scope != Scope::Protocol || setting.is_protocol()
    }

    fn unknown(&mut self, key: &Spanned<DeString<'_>>, is_of_agent: bool) {
        if !self.document.has_key(&key.span()) {
            return;
        }
        let place = self.document.place(key.span().start);
        let word = key.get_ref().to_string();
        let nearest = table::nearest(&word, |setting| self.is_known(setting));
        self.found.push(if is_of_agent {
            Problem::OfAgent { place, key: word }
        } else {
            Problem::Unknown {
                place,
                what: "setting",
                key: word,
                nearest: nearest.map(str::to_owned),
            }
        });
    }

    fn text(&mut self, setting: &Setting, value: &Spanned<DeValue<'_>>) {
        match value.get_ref().as_str() {
            Some(text) => self.add(setting, setting.name, text.to_owned(), &value.span()),
            None => self.refuse(setting, setting.name, &value.span()),
        }
    }

    /// A string or a number. People write the IDs of users and groups without quotes.
    fn item(&mut self, setting: &Setting, value: &Spanned<DeValue<'_>>) {
        let is_id = ["USER", "GROUP"].contains(&setting.value_name);
        match value.get_ref().as_integer() {
            Some(number) if is_id || !matches!(setting.form, Form::List(_)) => {
                let digits = u64::from_str_radix(number.as_str(), number.radix());
                self.number(setting, value, digits.ok().map(|n| n.to_string()));
            }
            Some(_) | None => self.text(setting, value),
        }
    }

    fn number(&mut self, setting: &Setting, value: &Spanned<DeValue<'_>>, text: Option<String>) {
        match text {
            Some(text) => self.add(setting, setting.name, text, &value.span()),
            None => self.refuse(setting, setting.name, &value.span()),
        }
    }

    fn tag(
        &mut self,
        setting: &Setting,
        key: &str,
        value: &Spanned<DeValue<'_>>,
        is_below_header: bool,
    ) {
        let (name, at) = (format!("tags.{key}"), value.span());
        match value.get_ref().as_str() {
            Some(_) if key.contains('=') => self.refuse(setting, &name, &at),
            Some(text) => {
                if let Some(mut given) = self.given(&name, format!("{key}={text}"), &at) {
                    given.is_below_header = is_below_header;
                    self.layer.add(setting, given);
                }
            }
            None if is_below_header && misplaced::names_setting(key) => {
                self.advise(misplaced::of_tag(key), &at);
            }
            None => {
                let advice = format!("{name} must be a string; put its value in quotes");
                self.advise(advice, &at);
            }
        }
    }

    fn advise(&mut self, text: String, at: &Range<usize>) {
        if self.document.has_value(at) {
            let place = self.document.place(at.start);
            self.found.push(Problem::Other { place, text });
        }
    }

    fn add(&mut self, setting: &Setting, name: &str, text: String, at: &Range<usize>) {
        if let Some(given) = self.given(name, text, at) {
            self.layer.add(setting, given);
        }
    }

    fn refuse(&mut self, setting: &Setting, name: &str, at: &Range<usize>) {
        if let Some(given) = self.given(name, String::new(), at) {
            self.found.push(Problem::value(&given, setting));
        }
    }

    fn given(&self, name: &str, text: String, at: &Range<usize>) -> Option<Given> {
        self.document.has_value(at).then(|| Given {
            text,
            shown: self.document.shown(at),
            name: name.to_owned(),
            place: self.document.place(at.start),
            is_literal: false,
            is_below_header: false,
        })
    }
}
