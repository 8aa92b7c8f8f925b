//! Attempts to reach lost members, at a constant low rate and until they are retired (design:
//! Healing).

use super::probes::Purpose;
use super::{Detection, Timer};
use crate::agreement::Quorum;
use crate::base::Lifecycle;
use crate::members::{Record, Status};
use crate::runtime::{Context, ToParticipation};

impl Detection {
    pub(super) fn reconnect(&mut self, cx: &mut Context<'_>) {
        let is_lost = cx.agreed.quorum(&cx.around()) == Quorum::Lost || is_stranded(cx);
        // Non-voters look too: restarted voters may know nobody else, and their last decision may
        // have made this member a voter.
        let interval = if is_lost {
            cx.search_interval()
        } else {
            cx.config.reconnect_interval
        };
        self.timers
            .set(Timer::Reconnect, cx.now + cx.rng.around(interval));
        if cx.local.lifecycle == Lifecycle::Leaving {
            return;
        }
        let mut targets = if is_lost {
            cx.agreed.missing_voters(&cx.around())
        } else {
            Vec::new()
        };
        let retry_silent = !targets.is_empty();
        // Nobody looks for a retired member, and all the voters that it knows may be gone.
        if targets.is_empty() || cx.config.ephemeral {
            // Every other time it is the member that was lost last, which may have restarted.
            let latest = cx.config.parts.verdicts && cx.rng.below(2) == 0;
            let agreed = cx.agreed;
            let is_expected = |record: &Record| !agreed.is_retired(record);
            targets.extend(cx.members.random_lost(latest, cx.rng, is_expected));
        }
        for target in targets {
            self.start_round(&target, Purpose::Reconnect, None, cx);
        }
        cx.emit(ToParticipation::CheckSeeds { retry_silent });
    }

    /// Pings a lost member whose datagram has arrived, if this node has no other member left.
    ///
    /// After an outage between the last two members, each holds the other as unreachable, and sends
    /// it no calls. Each refutes only when it is pinged, and there is no relay to ask for that. A
    /// lease could end before the next regular attempt.
    pub(super) fn reconnect_if_alone(&mut self, from: &str, cx: &mut Context<'_>) {
        let members = cx.members;
        if cx.config.parts.verdicts
            && members.present() == 1
            && cx.local.lifecycle.stays()
            && let Some(held) = members.get(from).map(|member| &member.statement)
            && held.status == Status::Unreachable
        {
            self.start_round(&held.record.name, Purpose::Reconnect, None, cx);
        }
    }
}

/// Whether the only member that this node has met went away before it was admitted. Nobody else
/// knows of it, so it must not wait until its sign of the quorum has aged.
pub(super) fn is_stranded(cx: &Context<'_>) -> bool {
    cx.members.present() == 1 && !cx.is_admitted() && cx.agreed.quorum(&cx.around()) == Quorum::Held
}
