//! Keys that are below the wrong header.
//!
//! In TOML every key below `[tags]` or `[meta]` belongs to that table, so a line that is appended
//! to such a file becomes a tag or metadata. An inline table has no such trap.

use super::table;

/// Whether a key names a setting, also in the spelling of its flag or variable.
pub(super) fn names_setting(key: &str) -> bool {
    let name = key.replace('-', "_").to_ascii_lowercase();
    table::find(name.strip_prefix("muster_").unwrap_or(&name)).is_some()
}

/// The error for a setting below `[tags]`. It omits the value, which may be a secret.
pub(super) fn of_tag(key: &str) -> String {
    format!(
        "{key} is below [tags], so it would be a tag and not a setting; move it above the first \
         [table] header of the file"
    )
}
