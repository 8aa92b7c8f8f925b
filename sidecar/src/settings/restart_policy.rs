//! What the agent's supervisor does when the agent exits.

/// When the supervisor restarts the agent. The agent needs to know, so that no restart undoes
/// `muster leave`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestartPolicy {
    /// Unless the exit status is 0, which is therefore kept for `muster leave`.
    OnFailure,
    /// After every exit, so `muster leave` is refused.
    Always,
}

impl RestartPolicy {
    pub(super) fn parse(text: &str) -> Option<RestartPolicy> {
        let all = [RestartPolicy::OnFailure, RestartPolicy::Always];
        all.into_iter().find(|policy| policy.as_str() == text)
    }

    pub(super) fn as_str(self) -> &'static str {
        match self {
            RestartPolicy::OnFailure => "on-failure",
            RestartPolicy::Always => "always",
        }
    }
}
