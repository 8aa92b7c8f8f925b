//! Decides whether a datagram that arrived is authentic, current and meant for this cluster.

use std::net::SocketAddr;

use crate::members::{Instance, NameHash, Rank, Status, Table};
use crate::runtime::Context;
use crate::wire::encryption::Origin;
use crate::wire::{self, ClusterNameHash, Datagram, DropReason, Header};

/// Decrypts a datagram into `plain`, and decodes it.
pub(crate) fn decode<'a>(
    datagram: &[u8],
    plain: &'a mut Vec<u8>,
    cx: &mut Context<'_>,
) -> Result<(Datagram<'a>, Option<Origin>), DropReason> {
    let me = NameHash::of(cx.me.name.as_str());
    let origin = cx.crypto.decrypt_datagram(me, datagram, plain)?;
    let decoded = wire::decode(plain, ClusterNameHash::of(cx.cluster))?;
    let header = &decoded.header;
    // Before the replay check, so that an impossible instance cannot lock out a real one.
    if Rank::new(header.instance, header.incarnation, Status::Alive).is_implausible(None) {
        return Err(DropReason::Implausible);
    }
    // The address of a seed, or of a member that moved, led back to this node.
    if header.from == cx.me.name.as_str() && header.instance == cx.me.instance {
        return Err(DropReason::Unexpected);
    }
    Ok((decoded, origin))
}

/// Rejects an encrypted datagram that was replayed. A member accepts older instances of its own
/// name, which is how these learn that the name is taken.
pub(crate) fn check_replay(
    origin: Origin,
    header: &Header<'_>,
    cx: &mut Context<'_>,
) -> Result<(), DropReason> {
    let current = known_instance(header, cx.members);
    let current = current.filter(|_| header.from != cx.me.name.as_str());
    cx.crypto
        .hear(origin, header.from, header.instance, current)
}

/// Whether the sender has restarted since, so that nothing in the header is current. It is still
/// answered, and learns of its successor. Its consensus messages count too, because a leaving voter
/// hands over its vote while its successor may already run.
pub(crate) fn is_superseded(header: &Header<'_>, members: &Table) -> bool {
    known_instance(header, members).is_some_and(|known| known > header.instance)
}

/// Where the sender accepts streams: at its known address, unless it is a new instance, which may
/// have moved.
pub(crate) fn stream_address(header: &Header<'_>, from: SocketAddr, members: &Table) -> SocketAddr {
    let known = members
        .get(header.from)
        .map(|member| &member.statement.record);
    let known = known.filter(|record| record.instance == header.instance);
    known.map_or(from, |record| record.addr)
}

/// The instance that the table holds of the sender, if that is plausible.
fn known_instance(header: &Header<'_>, members: &Table) -> Option<Instance> {
    let held = &members.get(header.from)?.statement;
    let shown = (header.instance, header.incarnation);
    (!held.rank().is_implausible(Some(shown))).then_some(held.record.instance)
}
