//! Tests of one node among scripted peers, and of a few nodes that are connected directly. Tests of
//! larger clusters are in `sim`.

mod apps;
mod catch_up;
mod contacts;
mod encryption;
mod harness;
mod heartbeats;
mod hostile;
mod isolation;
mod joining;
mod later_release;
mod leaving;
mod limits;
mod links;
mod long_messages;
mod monkey;
mod name_conflicts;
mod peers;
mod probing;
mod retention;
mod routes;
mod signatures;
mod stored_version;
mod streams;
mod suspicion;
mod sync;
mod traffic;
mod unsupported;
mod views;

use std::time::Duration;

use crate::members::{Incarnation, Instance, Name, Status, Tags};
use crate::wire::Update;

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn name(text: &str) -> Name {
    Name::new(text).expect("a valid name")
}

fn claim(of: &str, instance: u64, incarnation: u32, status: Status, by: &str) -> Update {
    Update::Claim {
        name: name(of),
        instance: Instance(instance),
        incarnation: Incarnation(incarnation),
        status,
        by: name(by),
        refused: Vec::new(),
    }
}

/// The largest tags that a member may have. A record with them does not fit in a datagram.
fn fullest_tags() -> Tags {
    let each = crate::base::limits::TAGS_BYTES / crate::base::limits::TAGS;
    let value = "v".repeat(each - 2);
    let tags = Tags::new((0..crate::base::limits::TAGS).map(|n| (format!("{n:02}"), &value)));
    tags.expect("tags at their limits are within them")
}
