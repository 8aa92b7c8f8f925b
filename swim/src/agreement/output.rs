//! What a replica wants its member to carry out and to tell.

use std::net::SocketAddr;
use std::sync::Arc;

use super::asking::Outcome;
use super::report::{SaveTicket, Ticket, Write};
use super::stands::Stand;
use super::{Cut, Leader, Signature, Turn, VoterId};
use crate::members::{Instance, MemberId, Name, NameHash};
use crate::wire::CoordinatorMessage;
use crate::wire::wiped::Wiped;

/// One thing to carry out, in the order in which it comes.
#[derive(Debug)]
pub(crate) enum Output {
    /// Send this to a member, and where that is.
    Message {
        to: (NameHash, SocketAddr),
        message: CoordinatorMessage,
    },
    /// Send a message that is too long for a datagram, and say on which stream it is under way if
    /// it holds up others to that voter.
    Send {
        to: SocketAddr,
        frame: Wiped,
        holds_up: Option<VoterId>,
    },
    /// Ask for what is missing of the views, and say on which stream.
    CatchUp { from: SocketAddr },
    /// Make these changes to what is stored, and say when that is done.
    Save {
        ticket: SaveTicket,
        writes: Vec<Write>,
    },
    /// A question has an answer.
    Answered { ticket: Ticket, outcome: Outcome },
    /// Look whether a life is there, to tell `asker`; `None`: this replica.
    Witness {
        subject: Name,
        instance: Instance,
        addr: Option<SocketAddr>,
        asker: Option<(NameHash, SocketAddr)>,
    },
    /// Look whether a member is there, as at any time.
    Probe { name: Name },
    /// A cut was applied.
    Applied(Box<Applied>),
    /// Another roster took the place of the one before.
    Adopted(Box<Adopted>),
    /// Tell a voter that it has lived later than it knows: its clock was set back since.
    LivedLater { voter: Name, life: Instance },
    /// Tell others that this member votes no more.
    VotesNoMore,
    /// One more of those that vote in this member's place knows that it does.
    HeirKnows,
    /// Tell the users that this member decides.
    Decides,
    /// This member stops deciding, and proposes a successor. That is not agreed yet.
    Resigns { heir: Name },
    /// Tell them that no majority of the voters is known to work.
    QuorumLost,
    /// Tell them that one is again.
    QuorumRegained,
}

/// A cut, and what it changed.
#[derive(Debug)]
pub(crate) struct Applied {
    pub(crate) cut: Arc<Cut>,
    pub(crate) signature: Signature,
    /// The cut, encoded.
    pub(crate) bytes: Arc<[u8]>,
    pub(crate) turns: Arc<[Turn]>,
    /// Whom its changes are about, in their order, as far as they are known.
    pub(crate) subjects: Vec<Option<MemberId>>,
    /// What the users saw of them.
    pub(crate) before: Vec<Stand>,
    /// Whether it names the successor of this member, which resigned.
    pub(crate) is_handover: bool,
}

/// What another roster changed.
#[derive(Debug)]
pub(crate) struct Adopted {
    /// Whether somebody rebuilt the quorum in it.
    pub(crate) recovered: bool,
    /// Whether it is of another history.
    pub(crate) new_lineage: bool,
    pub(crate) turns: Vec<Turn>,
    /// Who took leader meanwhile.
    pub(crate) leader: Option<Leader>,
    /// What the users saw of all members.
    pub(crate) before: Vec<Stand>,
}
