//! Sends this member's profile to each new coordinator, if its tags leave no room for it.

use std::time::Duration;

use super::Client;
use crate::agreement::{Learner, RoleContext, Timer};
use crate::members::Profile;
use crate::wire::CoordinatorMessage;

/// The first pause between attempts. It doubles up to 32 s.
const PAUSE: Duration = Duration::from_millis(125);
const DOUBLINGS: u32 = 8;

#[derive(Debug, Default)]
pub(super) struct Displaced {
    profile: Option<Profile>,
    /// The number of the message, until it is acknowledged.
    seq: Option<u32>,
    attempts: u32,
}

impl Client {
    pub(crate) fn set_displaced_profile(
        &mut self,
        profile: Option<Profile>,
        cx: &mut RoleContext<'_>,
    ) {
        if self.displaced.profile != profile {
            self.displaced.profile = profile;
            self.repeat_profile(cx);
        }
    }

    /// The coordinator, or this member's instance, is new.
    pub(crate) fn repeat_profile(&mut self, cx: &mut RoleContext<'_>) {
        if self.displaced.profile.is_some() {
            (self.displaced.seq, self.displaced.attempts) = (Some(cx.next_seq()), 0);
            cx.set_timer(Timer::Profile, cx.now);
        }
    }

    pub(crate) fn send_profile(&mut self, learner: &Learner, cx: &mut RoleContext<'_>) {
        let leader = learner.leader_name().filter(|name| *name != cx.me.name);
        let (Some(leader), Some(profile), Some(seq)) =
            (leader, &self.displaced.profile, self.displaced.seq)
        else {
            return;
        };
        let (instance, text) = (cx.me.instance, profile.text());
        cx.send_to(
            &leader,
            CoordinatorMessage::Profile {
                seq,
                instance,
                text,
            },
        );
        cx.set_timer(
            Timer::Profile,
            cx.now + PAUSE * 2u32.pow(self.displaced.attempts),
        );
        self.displaced.attempts = DOUBLINGS.min(self.displaced.attempts + 1);
    }

    pub(super) fn on_profile_acknowledged(&mut self, seq: u32) {
        self.displaced.seq.take_if(|own| *own == seq);
    }
}
