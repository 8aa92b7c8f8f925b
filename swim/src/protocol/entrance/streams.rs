//! The check of streams. Each begins with a greeting and its answer, which tie it to one cluster.
//! The request follows the greeting immediately, unless it would disclose something.

use super::rules::{self, Relation, StreamRuling, WelcomeFacts};
use super::{Entrance, is_namesake};
use crate::agreement::Input as ToReplica;
use crate::base::{Role, StreamId};
use crate::members::{Instance, Name, RecordRef};
use crate::protocol::participation::Seeds;
use crate::runtime::{Affiliation, Context};
use crate::wire::{self, CallMessage, DropReason, Frame, Greeting, Refusal, ViewHeader};

/// What the owner of a stream gets in place of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Passage {
    Frame,
    Nothing,
    /// It may send its request now.
    Ready,
    /// The peer belongs to another cluster.
    Refusal,
    /// The peer's release is too old, so the stream must be closed.
    Unsupported,
}

impl Entrance {
    /// Greets on a stream that this node has opened. Returns whether its owner may send now.
    /// `is_anonymous`: a request to a seed does not show this member yet.
    pub(crate) fn greet(
        &mut self,
        stream: StreamId,
        is_anonymous: bool,
        seeds: &Seeds,
        cx: &mut Context<'_>,
    ) -> bool {
        let open = cx.transport().role(stream).zip(cx.transport().peer(stream));
        let Some((role, peer)) = open.filter(|_| wire::greets(cx.config)) else {
            return true;
        };
        let tag = cx.agreed.cluster_tag();
        let is_to_seed = role == Role::Seed && seeds.have_named(peer).is_some();
        let greeting = Greeting { tag, is_to_seed }.frame(cx.cluster);
        cx.streams().send(stream, &greeting);
        // A seed must not hear of this member before it is known to be in the same cluster.
        let holds_request = matches!(role, Role::KeyOffer(_) | Role::Meeting)
            || role == Role::Seed && !is_anonymous;
        cx.streams()
            .affiliate(stream, Affiliation::Awaited { holds_request });
        !holds_request
    }

    pub(crate) fn check_frame(
        &mut self,
        (stream, role): (StreamId, Role),
        frame: &Frame<RecordRef<'_>>,
        seeds: &Seeds,
        cx: &mut Context<'_>,
    ) -> Passage {
        let ours = cx.agreed.cluster_tag();
        let is_ours = match cx.transport().affiliation(stream) {
            Affiliation::Awaited { holds_request } => {
                return self.on_answer((stream, role), frame, holds_request, seeds, cx);
            }
            Affiliation::Unstated
                if role == Role::Inbound && answer_greeting(stream, frame, cx) =>
            {
                return Passage::Nothing;
            }
            Affiliation::Unstated if role == Role::Inbound && wire::greets(cx.config) => {
                return self.on_ungreeted(stream, frame, cx);
            }
            Affiliation::Unstated => true,
            // A link carries nothing of the cluster, so it may outlast a formation or a merge.
            Affiliation::Cluster(tag) => {
                tag == ours || matches!(role, Role::LinkIn | Role::LinkOut)
            }
            Affiliation::Foreign => false,
        };
        if let Frame::Meet(theirs) = frame {
            self.meetings
                .on_introduction((stream, role), theirs, seeds, cx);
            return Passage::Nothing;
        }
        let may_pass = if let Frame::Ack { view_header, .. } = frame {
            Relation::between(ours, view_header.lineage).allows(true)
        } else {
            // These change nothing: cuts and rosters name their history, which the replica checks.
            is_ours
                || matches!(
                    frame,
                    Frame::Ping { .. }
                        | Frame::Refuse(_)
                        | Frame::Catch { .. }
                        | Frame::Cuts { .. }
                        | Frame::Roster { .. }
                )
        };
        if !may_pass {
            cx.streams().drop_for(stream, DropReason::Unexpected);
            return Passage::Nothing;
        }
        check_name(stream, frame, cx)
    }

    /// Only an unsupported release sends a request without a greeting. It may monitor this member,
    /// which it would otherwise accuse.
    fn on_ungreeted(
        &mut self,
        stream: StreamId,
        frame: &Frame<RecordRef<'_>>,
        cx: &mut Context<'_>,
    ) -> Passage {
        let name = if let Frame::WhoHas { name, .. } = frame {
            Some(name.clone())
        } else if let Frame::Pull { record, .. } = frame {
            Some(record.name.to_name())
        } else {
            sender(frame).and_then(|(name, _)| Name::new(name).ok())
        };
        if name.is_some() {
            self.note_unsupported(stream, name, cx);
        }
        if matches!(frame, Frame::Ping { .. } | Frame::Link { .. }) {
            return check_name(stream, frame, cx);
        }
        // Those releases take a stream that only closes for a sign of release 0.1, and carry on.
        cx.stats.dropped.count(DropReason::Version);
        cx.streams().refuse(stream, Refusal::Full);
        Passage::Nothing
    }

    fn note_unsupported(&mut self, stream: StreamId, name: Option<Name>, cx: &Context<'_>) {
        if let Some(peer) = cx.transport().peer(stream) {
            self.unsupported.forget_past(&cx.around());
            self.unsupported.add(peer, name, &cx.around());
        }
    }

    fn on_answer(
        &mut self,
        (stream, role): (StreamId, Role),
        frame: &Frame<RecordRef<'_>>,
        holds_request: bool,
        seeds: &Seeds,
        cx: &mut Context<'_>,
    ) -> Passage {
        let proceeds = if holds_request {
            Passage::Ready
        } else {
            Passage::Nothing
        };
        let (
            &Frame::Welcome {
                position,
                is_accepted,
            },
            Some(peer),
        ) = (frame, cx.transport().peer(stream))
        else {
            cx.streams().affiliate(stream, Affiliation::Unstated);
            if !matches!(frame, Frame::Refuse(Refusal::Instance)) {
                return Passage::Frame;
            }
            self.note_unsupported(stream, None, cx);
            return match matches!(role, Role::Probe(_) | Role::NameCheck | Role::LinkOut) {
                true => proceeds,
                false => Passage::Unsupported,
            };
        };
        let view_header = position.view_header;
        cx.emit(ToReplica::Sighted(
            peer,
            view_header,
            Some(position.configuration),
        ));
        let facts = WelcomeFacts {
            is_refused: !is_accepted,
            is_joining: view_header.history().is_none(),
            is_copy: role == Role::Seed && cx.agreed.is_copy(position, &cx.around()),
            has_diverged: cx.agreed.has_diverged(position),
            was_met: cx.agreed.has_met(peer),
        };
        let relation = Relation::between(cx.agreed.cluster_tag(), view_header.lineage);
        let ruling = rules::on_welcome(role, relation, facts);
        if ruling == StreamRuling::Accept {
            accept(stream, view_header, cx);
            return proceeds;
        }
        cx.streams().affiliate(stream, Affiliation::Foreign);
        if ruling == StreamRuling::Visit {
            return proceeds;
        }
        cx.streams().meet_under_key_of(stream);
        self.meetings
            .start((view_header.lineage, peer), false, seeds, cx);
        if ruling == StreamRuling::Drop {
            cx.streams().drop_for(stream, DropReason::Unexpected);
        }
        match ruling == StreamRuling::Refuse {
            true => Passage::Refusal,
            false => Passage::Nothing,
        }
    }
}

/// Ties a stream that this node has opened to its cluster, or to the peer's if it has none.
fn accept(stream: StreamId, theirs: ViewHeader, cx: &mut Context<'_>) {
    let tag = cx.agreed.cluster_tag().or(theirs.lineage);
    cx.streams().affiliate(stream, Affiliation::Cluster(tag));
    if cx.agreed.cluster_tag().is_none() || !theirs.history().is_none() {
        cx.emit(ToReplica::Expect(tag));
    }
}

/// Returns false if the frame is no greeting for this cluster name.
fn answer_greeting(stream: StreamId, frame: &Frame<RecordRef<'_>>, cx: &mut Context<'_>) -> bool {
    let greeting = Greeting::of(frame).filter(|of| of.0 == cx.cluster && wire::greets(cx.config));
    let Some((
        _,
        Greeting {
            tag: theirs,
            is_to_seed,
        },
    )) = greeting
    else {
        return false;
    };
    let ours = cx.agreed.cluster_tag();
    let is_accepted = Relation::between(ours, theirs).allows(is_to_seed);
    let affiliation = if is_accepted {
        if ours.is_none() {
            cx.emit(ToReplica::Expect(theirs));
        }
        Affiliation::Cluster(ours.or(theirs))
    } else {
        Affiliation::Foreign
    };
    let position = cx.agreed.position(&cx.around());
    cx.streams().affiliate(stream, affiliation);
    cx.streams().send(
        stream,
        &Frame::Welcome {
            position,
            is_accepted,
        },
    );
    true
}

/// Refuses the request of a process that uses the name of a live member.
fn check_name(stream: StreamId, frame: &Frame<RecordRef<'_>>, cx: &mut Context<'_>) -> Passage {
    let host = cx.transport().peer(stream).map(|peer| peer.ip());
    let is_refused = if let Frame::Pull { record, .. } = frame {
        is_namesake(
            (record.name.as_str(), record.instance),
            |of| of.addr == record.addr,
            cx,
        )
    } else if let Frame::WhoHas { name, .. } = frame {
        // If the member is gone, that is known by the time that its successor pulls.
        is_namesake(
            (name.as_str(), Instance(u64::MAX)),
            |of| Some(of.addr.ip()) == host,
            cx,
        );
        false
    } else {
        sender(frame).is_some_and(|sender| is_namesake(sender, |of| Some(of.addr.ip()) == host, cx))
    };
    if is_refused {
        cx.streams().refuse(stream, Refusal::Instance);
        return Passage::Nothing;
    }
    Passage::Frame
}

fn sender<R>(frame: &Frame<R>) -> Option<(&str, Instance)> {
    if let Frame::Link { from, instance, .. }
    | Frame::Call(CallMessage::Hello { from, instance, .. }) = frame
    {
        Some((from.as_str(), *instance))
    } else if let Frame::Consensus {
        from, message_id, ..
    } = frame
    {
        Some((from.as_str(), message_id.instance))
    } else {
        None
    }
}
