//! Reads Consul's configuration files.
//!
//! `json` or `hcl` parses a file into a `tree`, in which `definitions` finds the services and
//! checks. `crate::service::consul` translates each of them.

mod definitions;
mod demands;
mod hcl;
mod hcl1;
mod ignored;
mod json;
#[cfg(test)]
mod tests;
mod tree;

use std::path::{Path, PathBuf};

use muster_swim::limits;

use self::definitions::Definitions;
pub(in crate::settings) use self::demands::Demand;
use self::tree::{Invalid, Node};
use super::{Defined, other};
use crate::service::{FieldError, Origin, consul};
use crate::settings::document::Document;
use crate::settings::problem::{Place, Problem};

/// The most ignored settings that a warning names.
const NAMED_SETTINGS: usize = 32;

pub(super) struct ConsulFile {
    path: PathBuf,
    text: String,
    definitions: Definitions,
}

impl ConsulFile {
    pub(super) fn parse(path: &Path, text: &str, is_json: bool) -> Result<ConsulFile, Problem> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        // JSON is also valid HCL 1.
        let root = match is_json || text.trim_start().starts_with('{') {
            true => json::parse(text),
            false => hcl::parse(text),
        };
        let definitions = root
            .and_then(Definitions::find)
            .map_err(|Invalid(at, why)| other(Document::new(path, text).place(at), why))?;
        Ok(ConsulFile {
            path: path.to_owned(),
            text: text.to_owned(),
            definitions,
        })
    }

    pub(super) fn services(&self, problems: &mut Vec<Problem>) -> Vec<Defined> {
        let mut services = Vec::new();
        // One more than the limit is enough for `check` to refuse the directory.
        for node in self
            .definitions
            .services
            .iter()
            .take(limits::MEMBER_APPS + 1)
        {
            match consul::service(&node.value(), Origin::File) {
                Ok(spec) => services.push((spec, self.place(node.at))),
                Err(error) => problems.push(self.problem(node, error)),
            }
        }
        services
    }

    /// Adds the separate checks to their services. `is_complete` is false if a service may be
    /// missing because of an error that is already reported.
    pub(super) fn add_checks(
        &self,
        services: &mut [Defined],
        is_complete: bool,
    ) -> Result<(), Problem> {
        for node in &self.definitions.checks {
            let problem = |error| self.problem(node, error);
            let (id, check) = consul::check(&node.value(), Origin::File).map_err(problem)?;
            let text = match services.iter_mut().find(|(spec, _)| spec.app == id) {
                Some((spec, _)) if spec.check(&check.id).is_some() => {
                    format!("the service {id:?} already has a check with this ID; set another id")
                }
                Some((spec, _)) => {
                    spec.set_check(check).map_err(problem)?;
                    continue;
                }
                None if is_complete => {
                    format!("no file defines a service with the ID {id:?}; correct service_id")
                }
                None => continue,
            };
            return Err(other(self.place(node.at), text));
        }
        Ok(())
    }

    /// A warning about the settings of Consul's agent. It omits their values, which may be secret.
    pub(super) fn ignored(&self) -> Option<Problem> {
        let settings = &self.definitions.settings;
        let place = self.place(settings.first()?.1.at);
        let named = settings.iter().take(NAMED_SETTINGS);
        let mut keys: Vec<_> = named
            .map(|(key, _)| key.escape_debug().to_string())
            .collect();
        keys.extend((settings.len() > NAMED_SETTINGS).then(|| "and others".to_owned()));
        let mut text = format!(
            "Muster reads only services and checks from this file, and ignores {}",
            keys.join(", ")
        );
        let consequences = ignored::with_consequences(settings);
        if !consequences.is_empty() {
            text += &format!(". These change answers: {}", consequences.join(", "));
        }
        Some(other(place, text))
    }

    pub(super) fn demands(&self) -> Vec<Demand> {
        demands::find(&self.definitions.settings, |offset| self.place(offset))
    }

    fn problem(&self, definition: &Node, error: FieldError) -> Problem {
        other(self.place(definition.offset_of(&error.field)), error.text)
    }

    fn place(&self, offset: usize) -> Place {
        Document::new(&self.path, &self.text).place(offset)
    }
}
