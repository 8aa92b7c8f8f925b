//! Whether this member is ready, for `/readyz` and the metrics.

use muster_swim::{Lifecycle, Node, Quorum, Time, Verdict};

/// Returns the reason why this member is not ready, or `None` if it is.
pub(crate) fn why_not_ready(node: &Node, now: Time) -> Option<String> {
    match node.lifecycle() {
        // A member that is in the view stays ready while it joins through additional seeds.
        Lifecycle::Member | Lifecycle::Joining => {}
        Lifecycle::Removed => {
            return Some(
                "another member has taken this member's name; waiting for the name to become free"
                    .to_owned(),
            );
        }
        Lifecycle::Leaving | Lifecycle::Left => {
            return Some(
                "this member is leaving the cluster, and the agent is stopping".to_owned(),
            );
        }
    }
    let agreement = node.agreement(now);
    match agreement.quorum {
        Quorum::Held => {}
        Quorum::Forming if agreement.lineage.is_some() => {
            return Some(
                "this member is starting, and has not reached a majority of the voters yet"
                    .to_owned(),
            );
        }
        Quorum::Forming => {
            return Some(
                "no cluster has formed yet: this member must reach the hosts that will form it, \
                 or a member of an existing cluster; `muster status` shows what it is waiting for"
                    .to_owned(),
            );
        }
        Quorum::Lost => {
            return Some(
                "the quorum is lost: too few voters are reachable from this member, and no \
                 decisions are made until they return"
                    .to_owned(),
            );
        }
    }
    match node.me().verdict {
        Some(Verdict::Up) => None,
        Some(Verdict::Dead | Verdict::Left) => {
            Some("this member was removed and is waiting to be readmitted".to_owned())
        }
        None => Some("this member is not in the agreed view yet".to_owned()),
    }
}
