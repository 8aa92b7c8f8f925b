//! Formats the keys of a cluster as a table, followed by the next step.

use std::time::SystemTime;

use crate::cli::output::table::{Cell, Style, Table, Tone};
use crate::cli::output::{names, short_duration};
use crate::shapes::{Key, Keys};

const ENCRYPTION_OFF: &str = "Encryption is off: this member has no key, so the cluster probably has none. \
    To enable it without downtime, give every member the same --key-file, set plaintext = \
    \"send\", and run `muster reload` on each. `muster keys list` then shows the progress and the \
    next step.";

/// The table, followed by the members that are behind and the next step.
pub(super) fn lines(keys: &Keys, style: Style) -> Vec<String> {
    if keys.keys.is_empty() {
        return vec![ENCRYPTION_OFF.to_owned()];
    }
    let mut table = Table::new(&["KEY", "STATE", "HELD BY", "USED BY", "EXPIRES"]);
    for key in &keys.keys {
        table.row([
            Cell::new(&key.id, Tone::Strong),
            Cell::new(&key.state, tone_of(key)),
            share(key.held_by.len(), keys),
            share(key.used_by.len(), keys),
            Cell::plain(expiry(key)),
        ]);
    }
    let mut lines = table.lines(style);
    lines.push(String::new());
    lines.extend(lacking(keys));
    lines.push(next(keys));
    lines
}

fn tone_of(key: &Key) -> Tone {
    match &*key.state {
        "primary" => Tone::Good,
        "new" | "elsewhere" => Tone::Warning,
        "retired" => Tone::Faint,
        _ => Tone::Plain,
    }
}

fn share(some: usize, keys: &Keys) -> Cell {
    let all = keys.members.len() + keys.unanswered.len();
    match some {
        0 => Cell::plain("-"),
        some => Cell::plain(format!("{some} of {all}")),
    }
}

fn expiry(key: &Key) -> String {
    let Some(until) = &key.until else {
        return "-".to_owned();
    };
    let left = humantime::parse_rfc3339(until).ok();
    let left = left.and_then(|until| until.duration_since(SystemTime::now()).ok());
    format!("in {}", short_duration(left.unwrap_or_default()))
}

/// Lists the members that did not respond, and those that lack a key that is not retired.
fn lacking(keys: &Keys) -> Vec<String> {
    let mut lines = Vec::new();
    if !keys.unanswered.is_empty() {
        let members_named = names(keys.unanswered.iter().map(String::as_str));
        lines.push(format!(
            "Not responding, or without any of these keys: {members_named}."
        ));
    }
    for key in keys.keys.iter().filter(|key| key.state != "retired") {
        let members_named = keys.members.iter().map(|member| member.name.as_str());
        let members_named: Vec<&str> = members_named
            .filter(|name| !key.held_by.iter().any(|holder| holder == name))
            .collect();
        if !members_named.is_empty() {
            lines.push(format!("Missing key {}: {}.", key.id, names(members_named)));
        }
    }
    lines
}

/// Describes the state of encryption, and the next step in enabling it.
fn next(keys: &Keys) -> String {
    let with = |word: &str| {
        let with = keys.members.iter();
        let with: Vec<&str> = with
            .filter(|member| member.plaintext == word)
            .map(|member| member.name.as_str())
            .collect();
        with
    };
    let (sending, accepting) = (with("send"), with("accept"));
    let all = keys.members.len() + keys.unanswered.len();
    let has_all = keys.keys.first().map(|key| key.held_by.len()) == Some(all);
    if !sending.is_empty() {
        let members_named = names(sending);
        let next = if has_all {
            "All members have the key. Next, set plaintext = \"accept\" on every member and \
             reload it."
        } else {
            "Next, give the key to the other members too, with plaintext = \"send\"."
        };
        return format!("Still sending plaintext (plaintext = \"send\"): {members_named}. {next}");
    }
    if !accepting.is_empty() {
        let members_named = names(accepting);
        let next = if has_all {
            "All members encrypt. Next, remove the plaintext setting from every member and reload \
             it."
        } else {
            "Wait until all members respond before you continue."
        };
        return format!("Encrypting, but still accepting plaintext: {members_named}. {next}");
    }
    "All traffic between the responding members is encrypted.".to_owned()
}
