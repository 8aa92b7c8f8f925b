//! The first release closes a stream on which it is asked what it speaks. So does a voter of any
//! release that is just stopping, or has no room for another stream.

use super::agreed::voting;
use super::driven::Driven;
use super::name;
use super::puppets::puppet;
use crate::effect::Recheck;
use crate::limits;
use crate::node::StreamEnd;
use crate::wire::Frame;

/// A voter that asked the only other one, whose streams ended in these ways.
fn asked(ends: &[StreamEnd]) -> Driven {
    let mut node = voting(&[&puppet("a", 11)]);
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
fn a_voter_that_stops_while_it_is_asked_is_not_of_the_first_release() {
    let node = asked(&[StreamEnd::Closed, StreamEnd::Refused]);
    assert_eq!(node.node.versions.of(&name("a")), None);
}

#[test]
fn a_voter_that_was_only_busy_holds_nothing_back_for_long() {
    let mut node = asked(&[StreamEnd::Closed, StreamEnd::Closed]);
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
