//! The default paths of the agent's socket.

use std::env;
use std::path::PathBuf;

/// The default paths of the agent's socket, in the order in which clients try them.
///
/// ```
/// let paths = muster_client::socket_candidates();
/// assert!(paths.contains(&"/run/muster/muster.sock".into()));
/// ```
pub fn socket_candidates() -> Vec<PathBuf> {
    let mut candidates = Vec::new();
    if let Some(runtime) = env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from)
        && runtime.is_absolute()
        && runtime.is_dir()
    {
        candidates.push(runtime.join("muster.sock"));
    }
    candidates.push(PathBuf::from("/run/muster/muster.sock"));
    let user = rustix::process::geteuid().as_raw();
    candidates.push(PathBuf::from(format!("/tmp/muster-{user}/muster.sock")));
    candidates
}
