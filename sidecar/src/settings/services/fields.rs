//! Converts the TOML of a service to the fields of the API, and refuses what would be misread.

use serde_json::{Map, Value};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::other;
use crate::service::{CHECK_FIELDS, FIELDS};
use crate::settings::document::Document;
use crate::settings::literal::{self, ADVICE, FREE_TEXT, MARK};
use crate::settings::misplaced;
use crate::settings::problem::Problem;

pub(super) fn read(
    document: &Document<'_>,
    service: &DeTable<'_>,
    is_in_settings: bool,
    problems: &mut Vec<Problem>,
) -> Map<String, Value> {
    let mut reader = Reader {
        document,
        is_in_settings,
        has_name: service.contains_key("name"),
        problems,
    };
    reader.table(service)
}

struct Reader<'a> {
    document: &'a Document<'a>,
    /// Whether the service is in the settings file, where a setting may follow it.
    is_in_settings: bool,
    has_name: bool,
    problems: &'a mut Vec<Problem>,
}

impl Reader<'_> {
    fn table(&mut self, table: &DeTable<'_>) -> Map<String, Value> {
        let fields = table.iter().map(|(key, value)| {
            let key = key.get_ref();
            (key.to_string(), self.value(key, value))
        });
        fields.collect()
    }

    fn value(&mut self, field: &str, value: &Spanned<DeValue<'_>>) -> Value {
        match value.get_ref() {
            DeValue::String(text) => self.text(field, text, value.span().start).into(),
            DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
                .map_or_else(|_| number.as_str().into(), Value::from),
            // As written, so that version 1.10 does not become 1.1.
            DeValue::Float(number) => number.as_str().into(),
            DeValue::Boolean(value) => (*value).into(),
            DeValue::Datetime(time) => time.to_string().into(),
            DeValue::Array(items) => items.iter().map(|item| self.value(field, item)).collect(),
            DeValue::Table(table) => {
                if self.document.is_header(&value.span()) {
                    self.refuse_misplaced(field, table);
                }
                self.table(table).into()
            }
        }
    }

    /// An error omits the text, which may be the password in a header.
    fn text<'t>(&mut self, field: &str, text: &'t str, offset: usize) -> &'t str {
        if let Some(unmarked) = text.strip_prefix(MARK) {
            return unmarked;
        }
        if let Some(why) = literal::unexpanded(text)
            && !FREE_TEXT.contains(&field)
        {
            self.refuse(offset, &format!("{field} needs a shell, but {why}"));
        }
        text
    }

    /// Refuses the keys below the header of `field` that were probably meant for an outer table.
    fn refuse_misplaced(&mut self, field: &str, table: &DeTable<'_>) {
        for (key, value) in table {
            let key: &str = key.get_ref();
            let is_of_service = FIELDS.contains(&key) || key == "name" && !self.has_name;
            let is_setting = self.is_in_settings && misplaced::names_setting(key);
            let (effect, is_misplaced) = match field {
                "meta" => ("metadata", is_of_service || is_setting),
                "headers" => (
                    "an HTTP header",
                    is_of_service && key != "host" || is_setting || CHECK_FIELDS.contains(&key),
                ),
                // Other tables have fixed keys.
                _ => return,
            };
            let text = value.get_ref().as_str();
            if is_misplaced && !text.is_some_and(|text| text.starts_with(MARK)) {
                let mistake = format!(
                    "{key} is below [{field}], so it would only be {effect}; move it above that \
                     header"
                );
                self.refuse(value.span().start, &mistake);
            }
        }
    }

    fn refuse(&mut self, offset: usize, mistake: &str) {
        let place = self.document.place(offset);
        self.problems
            .push(other(place, format!("{mistake}. {ADVICE}")));
    }
}
