//! What the agent's supervisor does when the agent exits.

use strum::{EnumString, IntoStaticStr};

/// When the supervisor restarts the agent. The agent needs to know, so that no restart undoes
/// `muster leave`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum RestartPolicy {
    /// Unless the exit status is 0, which is therefore kept for `muster leave`.
    OnFailure,
    /// After every exit, so `muster leave` is refused.
    Always,
}

impl RestartPolicy {
    pub(super) fn as_str(self) -> &'static str {
        self.into()
    }
}
