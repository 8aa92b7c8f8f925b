//! Checks the permissions of the local socket, and the settings file.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use super::finding::Finding;
use crate::settings::{Flags, Settings, SettingsError};

const OTHERS_WRITE: u32 = 0o002;
const GROUP_WRITE: u32 = 0o020;
const STICKY: u32 = 0o1000;

/// What is known about the agent behind a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Server {
    Gone,
    /// It does not answer, or this user cannot open its socket.
    Unknown,
    /// Every client that can open the socket has read access.
    Open,
    /// It has a list of readers.
    Restricted,
}

/// Checks the socket that an agent serves or would create.
pub(super) fn socket(path: &Path, server: Server) -> Finding {
    let shown = path.display();
    let folder = match path.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        Some(_) | None => Path::new("."),
    };
    let of_folder = match fs::metadata(folder) {
        Ok(found) => found,
        Err(error) => {
            let found = format!("{shown}: cannot access its directory: {error}");
            let advice = format!(
                "create {} for the agent's user, or choose another path with --socket",
                folder.display()
            );
            return Finding::warn("socket", found, advice);
        }
    };
    let file = match fs::symlink_metadata(path) {
        Ok(file) => Some(file),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => {
            let found = format!("cannot access {shown}: {error}");
            return Finding::warn("socket", found, "run this as root or as the agent's user");
        }
    };
    if let Some(finding) = folder_open_to_others(folder, &of_folder, file.as_ref()) {
        return finding;
    }
    let Some(file) = file else {
        let found = format!(
            "{shown} does not exist yet; its directory has {}",
            permissions(&of_folder)
        );
        return Finding::ok("socket", found);
    };
    if !file.file_type().is_socket() {
        let found = format!("{shown} is not a socket");
        return Finding::fail(
            "socket",
            found,
            "move it away, or choose another path with --socket",
        );
    }
    let found = format!("{shown}: {}", permissions(&file));
    match server {
        Server::Gone => Finding::ok(
            "socket",
            format!("{found}; the agent that created it is no longer running"),
        ),
        Server::Unknown => Finding::ok("socket", found),
        Server::Restricted => Finding::ok(
            "socket",
            format!("{found}; read_users or read_groups limits read access"),
        ),
        Server::Open if file.mode() & 0o006 == 0 => Finding::ok("socket", found),
        Server::Open => Finding::warn(
            "socket",
            format!("{found}: every user on this host has read access to the API"),
            "if that is not intended, set read_users or read_groups, or use --socket-mode 0660 and \
             grant access with --socket-group",
        ),
    }
}

/// A user who can write to the directory can replace the agent's socket.
fn folder_open_to_others(
    folder: &Path,
    found: &Metadata,
    socket: Option<&Metadata>,
) -> Option<Finding> {
    let (shown, mode) = (folder.display(), found.mode());
    let is_sticky = mode & STICKY != 0;
    let text = format!(
        "its directory {shown} is not protected: {}",
        permissions(found)
    );
    let risk = "and could replace the agent's socket";
    if mode & OTHERS_WRITE != 0 && !is_sticky {
        let found = format!("{text}; all users can write to it {risk}");
        let advice = format!("chmod o-w {shown}");
        return Some(Finding::fail("socket", found, advice));
    }
    if mode & GROUP_WRITE != 0 && !is_sticky && found.gid() != 0 {
        let found = format!(
            "{text}; the members of group {} can write to it {risk}",
            found.gid()
        );
        let advice = format!("chmod g-w {shown}, unless you trust everyone in that group");
        return Some(Finding::warn("socket", found, advice));
    }
    let owners = [Some(0), socket.map(MetadataExt::uid)];
    if socket.is_some() && !owners.contains(&Some(found.uid())) {
        let found = format!("{text}; user {} owns it {risk}", found.uid());
        let advice = format!("chown {shown} to the agent's user or to root");
        return Some(Finding::warn("socket", found, advice));
    }
    None
}

/// Formats permissions as `mode 0660, user 0, group 0`.
pub(super) fn permissions(found: &Metadata) -> String {
    format!(
        "mode {:04o}, user {}, group {}",
        found.mode() & 0o7777,
        found.uid(),
        found.gid()
    )
}

/// Joins all problems with the settings into one line.
pub(super) fn problems(error: &SettingsError) -> String {
    let each: Vec<String> = error.0.iter().map(ToString::to_string).collect();
    each.join("; ").replace('\n', " ")
}

/// Checks the settings file, if there is one.
pub(super) fn config(path: Option<&Path>) -> Finding {
    let Some(path) = path else {
        return Finding::ok("config", "no settings file (--config, MUSTER_CONFIG)");
    };
    let shown = path.display();
    let opened = fs::File::open(path);
    if opened.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
        let found = format!("this user cannot read {shown}");
        let advice =
            "run this as the agent's user; if it still fails, make the file readable for that user";
        return Finding::warn("config", found, advice);
    }
    let read = Settings::load_with(Flags::of_file(path.to_owned()), |_| None);
    if let Err(error) = read {
        let advice = "correct the file; an agent cannot start with it";
        return Finding::fail("config", problems(&error), advice);
    }
    match fs::metadata(path) {
        Ok(found) if found.mode() & OTHERS_WRITE != 0 => Finding::warn(
            "config",
            format!("{shown} is writable by all users ({})", permissions(&found)),
            format!("chmod o-w {shown}"),
        ),
        Ok(_) | Err(_) => Finding::ok("config", format!("{shown} is readable and valid")),
    }
}

#[cfg(test)]
mod tests;
