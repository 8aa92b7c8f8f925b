//! Tags that have the name of a setting.
//!
//! In TOML every key below `[tags]` belongs to that table, so a setting that is appended to such a
//! file becomes a tag.

use std::path::Path;

use super::layer::Layer;
use super::{Place, Problem, Scope, file, table};

/// The setting that a tag's key names, also in the spelling of its flag or variable.
pub(crate) fn setting_named_by_tag(key: &str) -> Option<&'static str> {
    let name = key.replace('-', "_").to_ascii_lowercase();
    let name = name.strip_prefix("muster_").unwrap_or(&name);
    table::find(name).map(|setting| setting.name)
}

/// The problem with a tag at `place`, if it has the name of a setting.
pub(super) fn check(key: &str, place: &Place) -> Option<Problem> {
    let setting = setting_named_by_tag(key)?;
    let advice = match place {
        Place::File { .. } => "move it out of `tags`, above the first [table] header of the file",
        Place::Flag(_) | Place::Variable(_) | Place::Preset(_) | Place::BuiltIn(_) => {
            "use its own flag or variable"
        }
    };
    Some(Problem::Other {
        place: place.clone(),
        text: format!(
            "{key} is a tag here and does not change the setting {setting}; if you meant the \
             setting, {advice}"
        ),
    })
}

/// The problems with the tags of one source.
pub(super) fn in_layer(layer: &Layer) -> impl Iterator<Item = Problem> {
    let tags = layer.values("tags").iter();
    tags.filter_map(|given| check(given.tag_key(), &given.place))
}

/// The keys of such tags in a settings file, each with its problem.
pub(crate) fn misplaced_in_file(path: &Path) -> Vec<(String, Problem)> {
    let layer = file::read(path, Scope::Agent, &mut Vec::new());
    let tags = layer.values("tags").iter();
    let found = tags.filter_map(|given| {
        let key = given.tag_key();
        Some((key.to_owned(), check(key, &given.place)?))
    });
    found.collect()
}
