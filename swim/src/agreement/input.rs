//! What the other parts of a node tell the replica.

use std::net::SocketAddr;
use std::time::Duration;

use super::{Context, Replica, SaveTicket, Ticket};
use crate::history::{Finding, Lineage, Roster, Signature, Signed, View, VoterId};
use crate::members::{Instance, Name, NameHash};
use crate::state::Silence;
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::{Outlook, Question};

/// An input for [`Replica::handle`].
#[derive(Debug)]
pub(crate) enum Input {
    /// An instance has not acknowledged a ping, and this node's probe round continues.
    MissedAck(Name, Instance),
    /// This node's probe round for an instance failed. It is reported to the coordinator.
    Report(Name, Instance, Silence),
    /// The result of a probe that the coordinator asked for. `asker` is `None` if that is this
    /// node.
    Testimony {
        subject: Name,
        instance: Instance,
        finding: Finding,
        asker: Option<(NameHash, SocketAddr)>,
    },
    /// This node hears others again, so reports that it held back are sent.
    ResumeReports,
    /// The kernel of an instance's host has shown that its process is gone.
    ProcessGone(Name, Instance),
    /// A member's entry has changed, and the coordinator should review it.
    MemberChanged(Name),
    /// A member has refuted a suspicion.
    Refuted(Name),
    /// This member continues as a new instance.
    NewInstance,
    /// Once a period: check whether a majority of the voters is present.
    LookForVoters,
    /// Check whether a cluster can be formed.
    LookForFounders,
    /// The member table reflects the new view, so this node may take up its role in it.
    FollowView,
    /// Store the history that was adopted.
    SaveHistory,
    /// A member at this address has shown how far it knows the history.
    PeerView(Name, SocketAddr, Outlook),
    /// Fetch the history from this address.
    CatchUp(SocketAddr),
    /// The stream for [`Output::CatchUp`](super::Output::CatchUp), unless there was no room for
    /// one.
    CatchingUp(Option<StreamId>),
    /// Consecutive cuts of a history, from this view on.
    Cuts(Lineage, View, Vec<Signed>),
    /// A whole roster, and a voter's signature of it.
    Roster(Box<(Roster, Option<Signature>)>),
    /// The stream for catching up is closed.
    CaughtUp(StreamId),
    /// A message that holds up later ones to this voter is on this stream.
    Sending(VoterId, StreamId),
    /// The stream of a message is closed.
    Sent(StreamId),
    /// Ask the coordinator. [`Output::Answered`](super::Output::Answered) follows.
    Ask(Ticket, Question),
    /// As the coordinator, commit a new epoch.
    NewEpoch,
    /// As the coordinator, this member has answered a request for the lease of a lock or shard.
    LeaseRequested,
    /// Until this time, only members that support this protocol version may become voters.
    RequireProtocol(u8, Time),
    /// The answer to [`Output::AskProtocol`](super::Output::AskProtocol), if there was one.
    Protocol(Name, Instance, Option<u8>),
    /// The caller has stored the writes of [`Output::Save`](super::Output::Save), or failed to.
    Saved(SaveTicket, bool),
    /// The node has halted: decide nothing more, and fail all questions.
    Halt,
}

impl Replica {
    pub(crate) fn handle(&mut self, input: Input, cx: &mut Context<'_>) {
        match input {
            Input::MissedAck(subject, instance) => self.notify_missed_ack(subject, instance, cx),
            Input::Report(subject, instance, silence) => {
                self.report(&subject, instance, silence, cx)
            }
            Input::Testimony {
                subject,
                instance,
                finding,
                asker,
            } => self.report_probe(&subject, instance, finding, asker, cx),
            Input::ResumeReports => self.resume_reports(cx),
            Input::ProcessGone(name, instance) => self.on_process_gone(&name, instance, cx),
            Input::MemberChanged(name) => self.schedule_review(&name, cx),
            Input::Refuted(name) => self.note_refutation(&name, cx),
            Input::NewInstance => self.on_new_instance(cx),
            Input::LookForVoters => self.check_voter_presence(cx),
            Input::LookForFounders => self.look_for_founders(cx),
            Input::FollowView => self.follow(cx),
            Input::SaveHistory => self.save_history(cx),
            Input::PeerView(name, addr, outlook) => {
                self.on_outlook(outlook, name.as_str(), addr, cx)
            }
            Input::CatchUp(from) => drop(self.catch_up(from, Duration::ZERO, cx)),
            Input::CatchingUp(stream) => self.on_catch_up_opened(stream),
            Input::Cuts(lineage, first, cuts) => self.on_cuts(lineage, first, cuts),
            Input::Roster(signed) => self.consider(signed.0, signed.1, cx),
            Input::CaughtUp(stream) => self.on_catch_up_closed(stream, cx),
            Input::Sending(voter, stream) => self.on_stream_message_opened(voter, stream),
            Input::Sent(stream) => self.on_stream_message_closed(stream, cx),
            Input::Ask(ticket, question) => self.ask(ticket, question, cx),
            Input::LeaseRequested => self.on_lease_requested(cx),
            Input::NewEpoch => self.begin_epoch(),
            Input::RequireProtocol(version, until) => self.require_protocol(version, until, cx),
            Input::Protocol(name, instance, version) => {
                self.observe_protocol(name, instance, version, cx)
            }
            Input::Saved(ticket, is_stored) => self.handle_saved(ticket, is_stored, cx),
            Input::Halt => self.end(),
        }
    }
}
