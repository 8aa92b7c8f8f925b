//! Tags that have the name of a setting.
//!
//! In TOML every key below `[tags]` belongs to that table, so a setting that is appended to such a
//! file becomes a tag.

use super::layer::Layer;
use super::{Place, Problem, table};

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
