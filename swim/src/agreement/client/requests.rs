//! Requests to the coordinator on behalf of local clients (design: Local clients).

use std::collections::BTreeMap;
use std::time::Duration;

use super::Client;
use crate::agreement::{
    AskError, CoordinatorLink, Learner, Outcome, Output, Quorum, RoleContext, Ticket, Timer,
};
use crate::base::{Time, limits};
use crate::wire::{CoordinatorMessage, CoordinatorRequest, LineageHash, Reply};

/// Requests that have no result yet.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    open: BTreeMap<Ticket, Open>,
}

#[derive(Debug)]
struct Open {
    question: CoordinatorRequest,
    seq: u32,
    /// The history in which it was sent. A reply from one history means nothing in another.
    lineage_hash: LineageHash,
    since: Time,
    /// The coordinator's reply, held back until this node has the view that it names.
    answer: Option<Outcome>,
}

/// The interval at which an unanswered request is resent.
const RESEND_INTERVAL: Duration = Duration::from_millis(200);

/// How long a request may take before it fails.
const TIMEOUT: Duration = Duration::from_secs(5);

impl Client {
    fn answer(&mut self, ticket: Ticket, outcome: Outcome, cx: &mut RoleContext<'_>) {
        cx.emit(Output::Answered { ticket, outcome });
    }

    pub(crate) fn ask(
        &mut self,
        ticket: Ticket,
        question: CoordinatorRequest,
        link: &mut CoordinatorLink<'_>,
        cx: &mut RoleContext<'_>,
    ) {
        if !cx.lifecycle.stays() {
            return self.answer(ticket, Outcome::Failed(AskError::Stopped), cx);
        }
        let full = self.requests.open.len() >= limits::QUESTIONS;
        if full || link.learner.quorum(link.vote, cx) != Quorum::Held {
            return self.answer(ticket, Outcome::Failed(AskError::NoCoordinator), cx);
        }
        // The id is unguessable, so that no other member can reply in the coordinator's place.
        let seq = cx.crypto.draw();
        let open = Open {
            question,
            seq,
            lineage_hash: link.learner.lineage_hash(),
            since: cx.now,
            answer: None,
        };
        self.requests.open.insert(ticket, open);
        self.send_question(ticket, link, cx);
        cx.set_timer(Timer::Ask, cx.now + RESEND_INTERVAL);
    }

    /// Sends a request to the coordinator, or handles it locally if that is this node.
    fn send_question(
        &mut self,
        ticket: Ticket,
        link: &mut CoordinatorLink<'_>,
        cx: &mut RoleContext<'_>,
    ) {
        let lineage_hash = link.learner.lineage_hash();
        let Some(open) = self.requests.open.get_mut(&ticket) else {
            return;
        };
        if open.lineage_hash != lineage_hash {
            (open.lineage_hash, open.seq, open.answer) = (lineage_hash, cx.crypto.draw(), None);
        }
        if open.answer.is_some() {
            return;
        }
        let (seq, question) = (open.seq, open.question.clone());
        let Some(coordinator) = link.learner.leader_name() else {
            return;
        };
        if coordinator == cx.me.name {
            let me = cx.me.name.clone();
            if let Some(reply) = link.reply_to(&question, &me, cx) {
                self.on_reply(seq, reply, link.learner, cx);
            }
        } else {
            cx.send_to(&coordinator, CoordinatorMessage::Ask { seq, question });
        }
    }

    pub(crate) fn on_ask_timeout(
        &mut self,
        link: &mut CoordinatorLink<'_>,
        cx: &mut RoleContext<'_>,
    ) {
        let open = &self.requests.open;
        let tickets: Vec<(Ticket, Time)> = open
            .iter()
            .map(|(ticket, open)| (*ticket, open.since))
            .collect();
        for (ticket, since) in tickets {
            if cx.now.since(since) < TIMEOUT {
                self.send_question(ticket, link, cx);
            } else {
                self.requests.open.remove(&ticket);
                self.answer(ticket, Outcome::Failed(AskError::Unanswered), cx);
            }
        }
        if !self.requests.open.is_empty() {
            cx.set_timer(Timer::Ask, cx.now + RESEND_INTERVAL);
        }
    }

    pub(crate) fn on_reply(
        &mut self,
        seq: u32,
        reply: Reply,
        learner: &Learner,
        cx: &mut RoleContext<'_>,
    ) {
        let (holder, lineage_hash) = (learner.leader_name(), learner.lineage_hash());
        let mut open = self.requests.open.iter_mut();
        let is_it = |open: &Open| open.seq == seq && open.lineage_hash == lineage_hash;
        let Some((&ticket, open)) = open.find(|(_, open)| is_it(open)) else {
            return;
        };
        // A forced removal is refused only if it targets the coordinator itself.
        let (subject, is_decider) = match &open.question {
            CoordinatorRequest::Current | CoordinatorRequest::HoldVersion(_) => {
                (String::new(), false)
            }
            CoordinatorRequest::Remove { name, force } => {
                (name.to_string(), *force || Some(name) == holder.as_ref())
            }
        };
        let failed = match reply {
            Reply::Current(view) => {
                open.answer = Some(Outcome::Current(view));
                None
            }
            Reply::Removed(view) => {
                open.answer = Some(Outcome::Removed(view));
                None
            }
            Reply::NoSuchMember => Some(AskError::NoSuchMember(subject)),
            Reply::StillAlive if is_decider => Some(AskError::IsCoordinator(subject)),
            Reply::StillAlive => Some(AskError::StillAlive(subject)),
            // A new coordinator may take over soon, so the request stays open and is resent.
            Reply::NotCoordinator => None,
        };
        if let Some(error) = failed {
            self.requests.open.remove(&ticket);
            return self.answer(ticket, Outcome::Failed(error), cx);
        }
        self.answer_waiting(learner, cx);
    }

    /// Completes the requests that were waiting for a view that this node now has.
    pub(crate) fn answer_waiting(&mut self, learner: &Learner, cx: &mut RoleContext<'_>) {
        let (view, lineage_hash) = (learner.view(), learner.lineage_hash());
        let waits = |answer: &Outcome| match answer {
            Outcome::Current(wanted) | Outcome::Removed(wanted) => *wanted > view,
            Outcome::Failed(_) => false,
        };
        let ready: Vec<(Ticket, Outcome)> = self
            .requests
            .open
            .iter()
            .filter(|(_, open)| open.lineage_hash == lineage_hash)
            .filter_map(|(ticket, open)| Some((*ticket, open.answer.clone()?)))
            .filter(|(_, answer)| !waits(answer))
            .collect();
        for (ticket, answer) in ready {
            if let Some(open) = self.requests.open.remove(&ticket)
                && let (CoordinatorRequest::Remove { name, .. }, Outcome::Removed(_)) =
                    (open.question, &answer)
            {
                cx.emit(Output::Dismissed(name));
            }
            // Report this node's own view, which may be later than the one in the reply.
            let answer = match answer {
                Outcome::Current(wanted) => Outcome::Current(view.max(wanted)),
                Outcome::Removed(_) | Outcome::Failed(_) => answer,
            };
            self.answer(ticket, answer, cx);
        }
    }

    /// Fails all open requests, because this node is stopping.
    pub(crate) fn fail_questions(&mut self, cx: &mut RoleContext<'_>) {
        for ticket in std::mem::take(&mut self.requests.open).into_keys() {
            self.answer(ticket, Outcome::Failed(AskError::Stopped), cx);
        }
    }
}
