//! `muster reload`.

use muster_client::AsyncClient;

use crate::cli::Failure;
use crate::cli::output::print_line;
use crate::cli::output::table::printable;

pub(crate) const HELP: &str = "\
Does the same as SIGHUP, and waits for the outcome. The agent reads its settings file, key file and
service files. It applies the services, service_dir, log_level, tags, key_file, key_grace,
plaintext, the read_*, app_* and allow_* lists, http_hosts, consul_write_from, check_subnets,
restart_grace, outage_tolerance, termination_grace, lease, stall_timeout and suspicion.

Exit status: 0 if all changes are in effect. 1 if a file has an error, in which case nothing
changes, or if another setting has changed, which needs a restart.

Examples:
  muster reload
  kubectl exec app-0 -c muster -- muster reload";

pub(crate) async fn run(client: &AsyncClient) -> Result<(), Failure> {
    let pending = client.reload().await?.restart_needed;
    if pending.is_empty() {
        return print_line("Reloaded.");
    }
    let pending = printable(&pending.join(", "));
    Err(Failure::Message(format!(
        "a reload cannot change {pending}; restart the agent. All other changes are in effect"
    )))
}
