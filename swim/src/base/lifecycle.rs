//! The lifecycle of a member.

use strum::IntoStaticStr;

/// The stage of a node's lifecycle.
///
/// ```
/// use muster_swim::Lifecycle;
///
/// assert_eq!(Lifecycle::Leaving.as_str(), "leaving");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Lifecycle {
    /// The node has seeds, and none has answered yet.
    Joining,
    /// It takes part in the cluster.
    Member,
    /// It is announcing that it leaves.
    Leaving,
    /// It has left.
    Left,
    /// Another member has its name. The node stops, or waits for the name to become free
    /// ([`Node::lost_name`](crate::Node::lost_name)).
    Removed,
}

impl Lifecycle {
    /// The value used in listings and JSON.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// Whether the node still exchanges messages with others.
    pub(crate) fn is_active(self) -> bool {
        match self {
            Lifecycle::Joining | Lifecycle::Member | Lifecycle::Leaving => true,
            Lifecycle::Left | Lifecycle::Removed => false,
        }
    }

    /// Whether the node is a member or is joining.
    pub(crate) fn stays(self) -> bool {
        match self {
            Lifecycle::Joining | Lifecycle::Member => true,
            Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => false,
        }
    }
}
