//! `muster leave`: removes the local member from its cluster.

use muster_client::shapes::Status;
use muster_client::{AsyncClient, operations};

use crate::cli::Failure;
use crate::cli::output::{notice, print_line};

/// The agent waits for its own `leave_timeout`, which is much shorter.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(70);

pub(crate) async fn run(client: &AsyncClient) -> Result<(), Failure> {
    let name = client.status().await?.name;
    let client = client.clone().with_timeout(TIMEOUT);
    let response = client.request(operations::leave().request()).await?;
    if response
        .json()
        .is_ok_and(|last| has_kept_the_only_vote(&last))
    {
        notice!(
            "no member took over from {name}, the only voter, so the others have no quorum; start \
             {name} again, or run `muster recover` on one of them that may vote"
        );
    }
    print_line(format!("{name} has left the cluster and is stopping."))
}

fn has_kept_the_only_vote(last: &Status) -> bool {
    let mut states = last.members.iter();
    last.voters == [last.name.as_str()]
        && states.any(|(state, count)| state != "left" && *count > 0)
}
