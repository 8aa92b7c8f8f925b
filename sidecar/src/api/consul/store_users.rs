//! Identifies a program that asks for Consul's KV store or sessions. Its requests fail, but it
//! may not report that.

use std::fs;
use std::net::SocketAddr;

use hyper::header::USER_AGENT;
use hyper::http::request::Parts;

use crate::agent::is_local;
use crate::catalog::{StoreUser, StoreUsers};

/// The most characters that are kept of a text from the client.
const SHOWN: usize = 100;

pub(super) fn needs_store(path: &str) -> bool {
    matches!(path.split('/').nth(2), Some("kv" | "session" | "txn"))
}

/// Call this while the connection is open.
pub(super) async fn record(users: &StoreUsers, head: &Parts, caller: SocketAddr) {
    let shown = |text: &str| text.escape_debug().take(SHOWN).collect::<String>();
    let (path, address) = (shown(head.uri.path()), caller.ip().to_canonical());
    let client = head.headers.get(USER_AGENT);
    let client = shown(
        client
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default(),
    );
    // Programs in Go have the same user agent, but each has its own prefix in the store.
    let prefix = path
        .split('/')
        .nth(3)
        .filter(|_| path.starts_with("/v1/kv/"));
    let key = (
        address,
        client.clone(),
        prefix.unwrap_or_default().to_owned(),
    );
    if !users.note_request(&key) {
        return;
    }
    let owner = move || is_local(address).then(|| local_owner(caller.port()))?;
    let details = [smol::unblock(owner).await, Some(client)];
    let details = Vec::from_iter(
        details
            .into_iter()
            .flatten()
            .filter(|detail| !detail.is_empty()),
    );
    let program = match details.is_empty() {
        true => address.to_string(),
        false => format!("{address} ({})", details.join(", ")),
    };
    let consequence = "Muster has no KV store and no sessions, so the request fails";
    tracing::warn!(program, path, consequence, "consul-store-used");
    users.insert(key, StoreUser::new(program, path));
}

/// The process that has connected from this port, or else its user. Only root sees all processes.
fn local_owner(port: u16) -> Option<String> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(fs::read_to_string);
    let (suffix, established) = (format!(":{port:04X}"), "01");
    // The columns are those of proc_net(5).
    let (uid, inode) = tables
        .iter()
        .flatten()
        .flat_map(|table| table.lines())
        .find_map(
            |line| match line.split_whitespace().collect::<Vec<_>>()[..] {
                [_, local, _, state, _, _, _, uid, _, inode, ..] => {
                    (local.ends_with(&suffix) && state == established).then_some((uid, inode))
                }
                _ => None,
            },
        )?;
    let socket = format!("socket:[{inode}]");
    let process = fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
        let pid: u32 = process.file_name().to_str()?.parse().ok()?;
        let mut files = fs::read_dir(process.path().join("fd")).ok()?.flatten();
        files.find(|file| {
            fs::read_link(file.path()).is_ok_and(|target| *target.as_os_str() == *socket)
        })?;
        let name = fs::read_to_string(process.path().join("comm")).ok()?;
        Some(format!("{}, pid {pid}", name.trim_end().escape_debug()))
    });
    Some(process.unwrap_or_else(|| format!("user {uid}")))
}
