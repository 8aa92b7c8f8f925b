//! The effective value of each setting, and its source.

use std::net::SocketAddr;
use std::path::PathBuf;

use toml::Value;

use super::layer::Given;
use super::table::Form;
use super::{Place, Setting, Settings, TABLE};

/// One setting, or one tag.
pub(crate) struct Effective {
    pub(crate) setting: &'static Setting,
    /// The key, if this is a tag.
    pub(crate) tag: Option<String>,
    /// `None` if the setting is not set and its default is not a fixed value.
    pub(crate) value: Option<Value>,
    /// A flag, a variable, a position in the file, a preset, `host name` or `default`.
    pub(crate) source: String,
}

impl Settings {
    /// All settings in the order of the help, with one entry for each tag.
    pub(crate) fn effective(&self) -> Vec<Effective> {
        let mut all = Vec::new();
        for setting in TABLE {
            let entry = |tag: Option<&str>, value| Effective {
                setting,
                tag: tag.map(str::to_owned),
                value,
                source: self.source(setting, tag),
            };
            if matches!(setting.form, Form::Tags) && self.tags.iter().next().is_some() {
                let tags = self.tags.iter();
                all.extend(tags.map(|(key, value)| entry(Some(key), Some(value.into()))));
            } else {
                all.push(entry(None, self.value(setting)));
            }
        }
        all
    }

    /// The `[[service]]` tables of the settings file, with their positions. `service_dir` stands
    /// for the others.
    pub(crate) fn effective_services(&self) -> Vec<(toml::Table, String)> {
        let defined = self.given.file.services.iter();
        defined
            .map(|(spec, place)| {
                (
                    toml::Table::try_from(spec.written()).expect("no field is null"),
                    place.to_string(),
                )
            })
            .collect()
    }

    /// Whether the operator has set this setting.
    pub(crate) fn is_given(&self, name: &str) -> bool {
        let layers = [&self.given.flags, &self.given.variables, &self.given.file];
        layers
            .iter()
            .any(|layer| layer.texts(name).next().is_some())
    }

    fn source(&self, setting: &Setting, tag: Option<&str>) -> String {
        let layers = [&self.given.flags, &self.given.variables, &self.given.file];
        let mut values = layers.iter().flat_map(|layer| layer.values(setting.name));
        let applies = |given: &&Given| tag.is_none_or(|key| given.tag_key() == key);
        match (values.find(applies), setting.name) {
            (Some(given), _) => given.place.to_string(),
            (None, "name") => "host name".to_owned(),
            (None, name) if name != "preset" && setting.is_protocol() => {
                let preset = || Place::Preset(self.preset.as_str()).to_string();
                self.leading_setting(name)
                    .map_or_else(preset, str::to_owned)
            }
            (None, _) => "default".to_owned(),
        }
    }

    pub(super) fn value(&self, setting: &Setting) -> Option<Value> {
        if let Form::List(list) = setting.form {
            return Some(list(&mut self.clone()).clone().into());
        }
        let path = |path: &PathBuf| path.display().to_string();
        // For these settings the table describes the default in words instead of showing a value.
        let text = match setting.name {
            "name" => self.name.to_string(),
            "advertise" if self.advertise_selector.is_some() => {
                self.advertise_selector.as_ref()?.to_string()
            }
            "advertise" => self.advertise.map(|advertise| match advertise.port {
                Some(port) => SocketAddr::new(advertise.ip, port).to_string(),
                None => advertise.ip.to_string(),
            })?,
            "tags" => return Some(toml::Table::new().into()),
            "key_file" => path(self.key_file.as_ref()?),
            "plaintext" => super::values::plaintext_name(self.plaintext?).to_owned(),
            "data_dir" => self.data_dir.text()?,
            "require" => self.require.clone()?,
            "socket" => path(self.socket.as_ref()?),
            "socket_group" => self.access.group.clone()?,
            "http" => self.http?.to_string(),
            "monitoring_http" => self.monitoring_http?.to_string(),
            "restart_policy" => self.restart_policy?.as_str().to_owned(),
            "service_dir" => path(self.service_dir.as_ref()?),
            "dns" => self.dns?.to_string(),
            "consul_http" => self.consul_http?.to_string(),
            _ => (setting.show)(self),
        };
        let typed = match setting.form {
            Form::Count | Form::Choice => text.parse().ok().map(Value::Integer),
            Form::Switch => text.parse().ok().map(Value::Boolean),
            Form::Text | Form::Mode | Form::Duration | Form::List(_) | Form::Tags => None,
        };
        Some(typed.unwrap_or(Value::String(text)))
    }
}
