//! Benchmarks joining, which transfers the whole member table over one stream.

use muster_swim::Node;

use crate::case::Case;
use crate::crowd::{self, Crowd};

/// A member that knows the whole cluster, and one that joins through it. One operation is sending
/// and receiving one entry of the table.
pub struct JoinCase {
    host: Node,
    joiner: Option<Node>,
    members: usize,
}

impl JoinCase {
    /// A case in a cluster of `members`.
    pub fn new(members: usize) -> JoinCase {
        let crowd = Crowd::new(members);
        let mut host = crowd.informed_member(0, members, crowd::minimal_gossip());
        crowd.settle(&mut host);
        JoinCase {
            host,
            joiner: None,
            members,
        }
    }

    /// The member that joined in the last run.
    pub fn joiner(&mut self) -> &mut Node {
        self.joiner.as_mut().expect("somebody was prepared to join")
    }
}

impl Case for JoinCase {
    fn prepare(&mut self) {
        self.joiner = Some(crowd::member(self.members, 0));
    }

    fn run(&mut self) {
        let joiner = self.joiner.as_mut().expect("it was prepared");
        crowd::join(joiner, &mut self.host);
        assert_eq!(
            joiner.members().count(),
            self.members + 1,
            "it heard of everybody"
        );
    }

    fn operations(&self) -> usize {
        self.members
    }
}
