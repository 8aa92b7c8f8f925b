//! The apps that this process has attached. Clients are plain values, so the list is global.

use std::borrow::Cow;
use std::env;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use muster_peer::fork::without_fork;

use crate::http::Request;
use crate::http::uri::percent_encoded;

/// Makes the agent refuse a write instead of assigning the ledger to the member.
const OWNED_BY_APP: &str = "muster-owner: app\r\n";

static APPS: Mutex<Vec<Entry>> = Mutex::new(Vec::new());

/// The state of an app's handle.
pub(crate) trait AttachedApp: Send + Sync + 'static {
    /// Closes the handle if its agent has restarted, and returns whether it did.
    fn close_if_interrupted(&self) -> bool;

    /// The number of the attachment, if the agent is of release 0.2.
    fn legacy_attachment(&self) -> Option<u64>;
}

struct Entry {
    socket: PathBuf,
    name: String,
    shared: Weak<dyn AttachedApp>,
}

fn with_apps<T>(act: impl FnOnce(&mut Vec<Entry>) -> T) -> T {
    without_fork(|| act(&mut APPS.lock().unwrap_or_else(PoisonError::into_inner)))
}

pub(crate) fn add(socket: &Path, name: &str, shared: &Arc<impl AttachedApp>) {
    let entry = Entry {
        socket: socket.to_owned(),
        name: name.to_owned(),
        shared: Arc::downgrade(shared) as Weak<dyn AttachedApp>,
    };
    with_apps(|apps| apps.push(entry));
}

pub(crate) fn remove(shared: &Arc<impl AttachedApp>) {
    let shared = Arc::downgrade(shared) as Weak<dyn AttachedApp>;
    with_apps(|apps| apps.retain(|entry| !entry.shared.ptr_eq(&shared)));
}

/// The most recent handle of the app that a path segment names.
fn find(socket: &Path, segment: &str) -> Option<Arc<dyn AttachedApp>> {
    let found = with_apps(|apps| {
        let is_it = |entry: &&Entry| entry.socket == socket && names(segment, &entry.name);
        apps.iter().rfind(is_it).map(|entry| entry.shared.clone())
    });
    found?.upgrade()
}

fn names(segment: &str, name: &str) -> bool {
    segment == name || segment == percent_encoded(name)
}

/// The last segment and the query of a request with this method and path prefix.
fn parts<'a>(request: &'a Request<'_>, method: &str, prefix: &str) -> Option<(&'a str, &'a str)> {
    let rest = request.target().strip_prefix(prefix)?;
    let is_method = request.method().eq_ignore_ascii_case(method);
    is_method.then(|| rest.split_once('?').unwrap_or((rest, "")))
}

/// Closes this process's earlier handle of the app that `request` attaches, if its agent has
/// restarted since. Returns whether it did. A program may attach again by itself after a restart,
/// and its old handle must not take the name from it.
pub(crate) fn supersede(socket: &Path, request: &Request<'_>) -> bool {
    let earlier = parts(request, "POST", "/v1/apps/").and_then(|(name, _)| find(socket, name));
    earlier.is_some_and(|shared| shared.close_if_interrupted())
}

/// The request and the extra header that keep an app's write from changing its ledger's owner.
/// Other requests are returned as they are.
pub(crate) fn mark_write<'a>(
    socket: &Path,
    request: &'a Request<'a>,
) -> (Cow<'a, Request<'a>>, &'static str) {
    let unchanged = Cow::Borrowed(request);
    let Some((name, query)) = parts(request, "PUT", "/v1/ledgers/") else {
        return (unchanged, "");
    };
    let Some(shared) = find(socket, name) else {
        let is_wrapped = env::var("MUSTER_APP").is_ok_and(|app| names(name, &app))
            && env::var_os("MUSTER_SOCKET").is_some_and(|path| socket == path);
        return (unchanged, if is_wrapped { OWNED_BY_APP } else { "" });
    };
    // An agent of release 0.2 ignores the header, but it checks the attachment.
    let is_pinned = query.split('&').any(|pair| pair.starts_with("attachment="));
    let Some(attachment) = shared.legacy_attachment().filter(|_| !is_pinned) else {
        return (unchanged, OWNED_BY_APP);
    };
    let separator = if query.is_empty() { "" } else { "&" };
    let target = format!("/v1/ledgers/{name}?{query}{separator}attachment={attachment}");
    (
        Cow::Owned(request.clone().with_target(target)),
        OWNED_BY_APP,
    )
}
