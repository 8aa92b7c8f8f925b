//! Values that are taken literally, although they look as if they would be split or expanded.

use super::layer::{Given, Layer};
use super::{Place, Problem, TABLE};

/// The warnings about one source of settings.
pub(super) fn in_layer(layer: &Layer) -> impl Iterator<Item = Problem> {
    let all = TABLE.iter().flat_map(|setting| layer.values(setting.name));
    let in_file = all.filter(|given| matches!(given.place, Place::File { .. }));
    let unexpanded = in_file.filter_map(|given| {
        let text = format!(
            "{} is {}, and {}",
            given.name,
            given.shown,
            unexpanded(&given.text)?
        );
        Some((given, text))
    });
    let joined = layer.values("tags").iter();
    let joined = joined.filter_map(|given| Some((given, joined_tags(given)?)));
    unexpanded
        .chain(joined)
        .map(|(given, text)| Problem::Other {
            place: given.place.clone(),
            text,
        })
}

/// What a shell would have done with a value.
pub(super) fn unexpanded(text: &str) -> Option<&'static str> {
    let is_variable =
        |rest: &str| rest.starts_with(|next: char| next == '{' || next.is_ascii_uppercase());
    if text.split('$').skip(1).any(is_variable) {
        Some("variables are not expanded in a file; write the value itself, or pass it in a flag")
    } else if text == "~" || text.starts_with("~/") {
        Some("~ is not expanded in a file; write the full path")
    } else {
        None
    }
}

/// Whether the value of a tag continues with what looks like another tag.
pub(crate) fn contains_tags(value: &str) -> bool {
    let is_name = |name: &str| {
        !name.is_empty()
            && name
                .chars()
                .all(|one| one.is_alphanumeric() || "-_./".contains(one))
    };
    let mut rest = value.split([',', ' ', ';']).skip(1);
    rest.any(|part| part.split_once('=').is_some_and(|(name, _)| is_name(name)))
}

fn joined_tags(given: &Given) -> Option<String> {
    let (key, value) = given.text.split_once('=')?;
    let advice = match given.place {
        Place::Variable(_) => "separate them with commas",
        Place::File { .. } => "write each on a line of its own below [tags]",
        Place::Flag(_) | Place::Preset(_) | Place::BuiltIn(_) => "repeat the flag for each",
    };
    contains_tags(value)
        .then(|| format!("the tag {key} has the value {value:?}; for several tags, {advice}"))
}
