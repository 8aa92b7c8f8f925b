//! `muster reload`.

use muster_client::AsyncClient;

use crate::cli::Failure;
use crate::cli::output::print_line;
use crate::cli::output::table::printable;

pub(crate) const HELP: &str = "\
Does the same as SIGHUP, and waits for the outcome. The agent reads its settings file, key file and
service files. It applies the services, app_rights, check_subnets, log_level, tags, key_file,
key_grace, plaintext, restart_grace, service_dir, outage_tolerance, termination_grace, lease,
stall_timeout and suspicion. Other settings need a restart. If any file has an error, nothing
changes and the exit status is 1.

Examples:
  muster reload
  kubectl exec app-0 -c muster -- muster reload";

pub(crate) async fn run(client: &AsyncClient) -> Result<(), Failure> {
    let pending = client.reload().await?.restart_needed;
    if pending.is_empty() {
        return print_line("Reloaded.");
    }
    let pending = printable(&pending.join(", "));
    print_line(format!("Reloaded. Restart the agent to apply: {pending}."))
}
