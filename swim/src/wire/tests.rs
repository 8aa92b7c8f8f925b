//! Tests of the wire format: golden bytes, invalid input and maximum sizes.

mod calls;
mod fields;
mod golden;
mod hostile;
mod overlong;
mod samples;
mod sizes;

use std::net::SocketAddr;

use super::checks::{accept_datagram, accept_stream, datagram, frames, owned_frame, updates_of};
use super::{
    ClusterNameHash, DropReason, Entry, Frame, FrameReader, Header, Message, Update, decode,
    encode_frame, encode_update,
};
use crate::agreed_state::{Change, Cut, VoterId, Voters};
use crate::base::limits;
use crate::members::{
    Apps, Incarnation, Instance, Name, Record, Status, Tags, fullest_apps, some_apps,
};

/// A header from a member of the cluster `muster`.
const HEADER: fn() -> Header<'static> = || Header {
    cluster: cluster(),
    from: "n1",
    instance: Instance(1_767_225_600_000_001),
    incarnation: Incarnation(7),
    digest: 0x0123_4567_89ab_cdef_u64.to_le_bytes(),
    view_header: samples::view_header(),
};

fn cluster() -> ClusterNameHash {
    ClusterNameHash::of(&name("muster"))
}

fn name(text: &str) -> Name {
    Name::new(text).expect("a valid name")
}

fn address(text: &str) -> SocketAddr {
    text.parse().expect("a valid address")
}

fn one_frame(bytes: &[u8]) -> Result<Frame, DropReason> {
    match frames(bytes) {
        (_, Some(reason)) => Err(reason),
        (mut frames, None) => frames.pop().ok_or(DropReason::Malformed),
    }
}

/// The largest possible tags, in both number and size.
fn fullest_tags() -> Tags {
    let each = limits::TAGS_BYTES / limits::TAGS;
    let tags = Tags::new((0..limits::TAGS).map(|n| (format!("{n:02}"), "v".repeat(each - 2))));
    tags.expect("tags at their limits are within them")
}

/// An entry of a state frame, with the largest possible `lost_for_s`.
fn entry(record: Record, status: Status) -> Entry {
    Entry {
        record,
        status,
        lost_for_s: u32::MAX,
    }
}

fn longest_name() -> Name {
    name(&"n".repeat(limits::NAME_BYTES))
}

/// The largest possible record.
fn longest_record() -> Record {
    Record {
        name: longest_name(),
        addr: address("[2001:db8:ffff:ffff:ffff:ffff:ffff:ffff]:65535"),
        instance: Instance(u64::MAX),
        incarnation: Incarnation(u32::MAX),
        tags: fullest_tags(),
        fields: Default::default(),
        voter: VoterId(u64::MAX),
        returns: u32::MAX,
        apps: fullest_apps(),
    }
}
