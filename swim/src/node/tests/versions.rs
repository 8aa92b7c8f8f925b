//! The first release closes a stream on which it is asked for its protocol version. So does a voter
//! of any release that is stopping, or has no room for another stream.

use super::harness::TestNode;
use super::name;
use super::peers::peer;
use super::views::voting;
use crate::base::limits;
use crate::node::StreamEnd;
use crate::runtime::Recheck;
use crate::wire::Frame;

/// A voter that has queried the only other voter, on streams that ended in these ways.
fn after_queries(ends: &[StreamEnd]) -> TestNode {
    let mut node = voting(&[&peer("a", 11)]);
    node.call(|node, now| node.ask_protocols(now));
    for end in ends {
        let (stream, _) = node.connects().pop().expect("it is asked");
        if *end == StreamEnd::Closed {
            node.connected(stream);
        }
        node.closed(stream, *end);
    }
    assert_eq!(node.connects(), []);
    node
}

#[test]
fn a_voter_that_stops_during_the_query_is_not_taken_for_the_first_release() {
    let node = after_queries(&[StreamEnd::Closed, StreamEnd::Refused]);
    assert_eq!(node.node.versions.of(&name("a")), None);
}

#[test]
fn a_voter_taken_for_the_first_release_is_queried_again() {
    let mut node = after_queries(&[StreamEnd::Closed, StreamEnd::Closed]);
    assert_eq!(node.node.versions.of(&name("a")), Some(1));
    node.send(Recheck::Doubtful);
    let (stream, _) = node.connects().pop().expect("it is asked again");
    node.connected(stream);
    node.read(
        stream,
        &Frame::Speaks {
            cluster: name("test"),
            protocol: limits::PROTOCOL,
        },
    );
    assert_eq!(node.node.versions.of(&name("a")), Some(limits::PROTOCOL));
}
