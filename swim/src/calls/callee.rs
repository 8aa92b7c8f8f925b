//! The half that is called: topics, their consumers, and what became of each call.

mod consumers;
mod lines;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::any::{self, LimitedCall};
use super::inner::{self, is_inner};
use super::{CallNews, CallOutcome, CallOutput, Calls, ConsumerId, NotDone, OfferId, Unknown};
use crate::limits;
use crate::locks::Token;
use crate::members::{Instance, Name};
use crate::stream::StreamId;
use crate::time::Time;
use crate::timers::Timers;
use crate::wire::CallMessage;

/// A life of a member that calls.
pub(super) type Life = (Name, Instance);

/// How old a call may be that is taken as it is: of an older one the caller is asked first.
const FRESH: Duration = Duration::from_millis(100);

/// So long before the deadline nothing begins any more: the caller is to hear of it in time.
const SLACK: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    /// A call that has not begun can begin no more.
    Expire(OfferId),
    /// A call that is still queued goes back to its caller, which has other candidates.
    Return(OfferId),
    /// What became of it is forgotten.
    Forget(OfferId),
}

#[derive(Debug, Default)]
pub(super) struct Callee {
    /// The last number of an offer or a consumer.
    pub(super) last: u64,
    consumers: BTreeMap<ConsumerId, Consumer>,
    topics: BTreeMap<Name, Topic>,
    offers: BTreeMap<OfferId, Incoming>,
    /// By who calls, and the caller's number.
    numbers: BTreeMap<(Life, u64), OfferId>,
    /// The highest number of each caller, and when it came: what was forgotten is not begun again.
    highest: BTreeMap<Life, (u64, Time)>,
    /// By topic and key.
    keys: BTreeMap<(Name, Name), OfferId>,
    /// The streams of those that call.
    lines: BTreeMap<Life, StreamId>,
    /// This member, which may call itself.
    pub(super) own: Option<Life>,
    /// Nothing begins any more.
    is_leaving: bool,
    /// Calls that are about to come, and are only for who has a lock.
    for_holders: BTreeMap<(Life, u64), (Name, Token)>,
    /// Bytes of all bodies and answers that are held.
    bytes: usize,
    timers: Timers<Timer>,
}

#[derive(Debug)]
struct Consumer {
    topic: Name,
    /// How many more calls it takes at a time.
    room: usize,
}

#[derive(Debug, Default)]
struct Topic {
    consumers: VecDeque<ConsumerId>,
    queue: VecDeque<OfferId>,
}

#[derive(Debug)]
struct Incoming {
    /// Who called first.
    from: Name,
    /// Who waits for it, with the numbers that they gave it: more than one only by its key.
    callers: Vec<(Life, u64)>,
    topic: Name,
    key: Option<Name>,
    redeliver: bool,
    /// Whether its callers hear more than that it is taken.
    answers: bool,
    body: Vec<u8>,
    /// Until then somebody waits for it for sure.
    until: Time,
    /// How long it may wait for a consumer, if that is limited.
    wait: Option<Duration>,
    /// It is only for who has this lock.
    holder: Option<(Name, Token)>,
    /// Whether a consumer has ever begun it.
    has_begun: bool,
    stage: Stage,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Stage {
    /// It may be old: its caller is asked whether it still waits, and nobody gets it before.
    Unsure,
    Queued,
    Offered(ConsumerId),
    /// Its consumer wants to begin, and the caller is asked whether it still waits.
    Asking(ConsumerId),
    Begun(ConsumerId),
    Done(CallOutcome),
}

impl Incoming {
    /// Whether another call with its key is the same: not when this one never began.
    fn stands(&self) -> bool {
        !matches!(self.stage, Stage::Done(CallOutcome::NotDone(_)))
    }
}

impl Stage {
    fn consumer(&self) -> Option<ConsumerId> {
        match self {
            Stage::Offered(consumer) | Stage::Asking(consumer) | Stage::Begun(consumer) => {
                Some(*consumer)
            }
            Stage::Unsure | Stage::Queued | Stage::Done(_) => None,
        }
    }
}

/// What a caller asks for.
struct Wanted {
    topic: Name,
    key: Option<Name>,
    redeliver: bool,
    answers: bool,
    body: Vec<u8>,
    until: Time,
    wait: Option<Duration>,
    /// Whether the caller is asked first whether it still waits.
    is_old: bool,
}

impl Callee {
    pub(super) fn is_idle(&self) -> bool {
        self.offers.is_empty() && self.consumers.is_empty() && self.lines.is_empty()
    }

    pub(super) fn poll_timeout(&self) -> Option<Time> {
        self.timers.first().map(|(at, _)| at)
    }

    /// The member itself begins what it is asked; gives the topic and the body.
    pub(super) fn begin_inner(&mut self, id: OfferId) -> Option<(Name, Vec<u8>)> {
        let offer = self.offers.get_mut(&id)?;
        offer.stage = Stage::Begun(inner::ITSELF);
        offer.has_begun = true;
        self.bytes -= offer.body.len();
        Some((offer.topic.clone(), std::mem::take(&mut offer.body)))
    }
}

impl Calls {
    /// A call has its outcome, which is kept until its caller has it; of one with a key for longer.
    pub(super) fn close(&mut self, id: OfferId, outcome: CallOutcome, now: Time) {
        let Some(offer) = self.callee.offers.get_mut(&id) else {
            return;
        };
        // An earlier consumer may have done it.
        let outcome = if offer.has_begun && matches!(outcome, CallOutcome::NotDone(_)) {
            CallOutcome::Unknown(Unknown::ConsumerGone)
        } else {
            outcome
        };
        if let Some(consumer) = offer.stage.consumer()
            && let Some(consumer) = self.callee.consumers.get_mut(&consumer)
        {
            consumer.room += 1;
        }
        self.callee.bytes -= offer.body.len();
        offer.body = Vec::new();
        if let CallOutcome::Answered { body, .. } = &outcome {
            self.callee.bytes += body.len();
        }
        offer.stage = Stage::Done(outcome.clone());
        let is_done = matches!(
            outcome,
            CallOutcome::Answered { .. } | CallOutcome::Unknown(_)
        );
        let keeps = offer.key.is_some() && is_done;
        let kept = if keeps {
            limits::CALL_KEPT
        } else {
            limits::CALL_IDLE
        };
        let callers = offer.callers.clone();
        self.callee.timers.cancel(&Timer::Expire(id));
        let forgotten = offer.until.max(now) + kept;
        self.callee.timers.set(Timer::Forget(id), forgotten);
        for (life, number) in callers {
            let (outcome, stamp) = (outcome.clone(), now.as_nanos());
            self.tell_caller(
                &life,
                CallMessage::Outcome {
                    number,
                    stamp,
                    outcome,
                },
            );
        }
    }

    fn forget(&mut self, id: OfferId) {
        let Some(offer) = self.callee.offers.remove(&id) else {
            return;
        };
        self.callee.timers.cancel(&Timer::Expire(id));
        self.callee.timers.cancel(&Timer::Return(id));
        self.callee.timers.cancel(&Timer::Forget(id));
        self.callee.bytes -= offer.body.len();
        if let Stage::Done(CallOutcome::Answered { body, .. }) = &offer.stage {
            self.callee.bytes -= body.len();
        }
        for caller in offer.callers {
            self.callee.numbers.remove(&caller);
        }
        if let Some(key) = offer.key {
            let key = (offer.topic.clone(), key);
            if self.callee.keys.get(&key) == Some(&id) {
                self.callee.keys.remove(&key);
            }
        }
        if let Some(topic) = self.callee.topics.get_mut(&offer.topic) {
            topic.queue.retain(|known| *known != id);
        }
    }

    /// A caller speaks on its stream.
    pub(crate) fn on_caller_line(&mut self, stream: StreamId, message: CallMessage, now: Time) {
        let mut lines = self.callee.lines.iter();
        let life = lines.find(|(_, known)| **known == stream);
        if let Some(life) = life.map(|(life, _)| life.clone()) {
            self.on_caller_says(&life, message, now);
        }
    }

    pub(super) fn on_caller_says(&mut self, life: &Life, message: CallMessage, now: Time) {
        let until = |echo: u64, left_ms: u32| {
            // What it echoes it heard before it wrote: it waits for so long after that at least.
            let heard = Time::from_nanos(echo.min(now.as_nanos()));
            heard + Duration::from_millis(left_ms.into())
        };
        match message {
            CallMessage::Call {
                number,
                echo,
                left_ms,
                topic,
                key,
                redeliver,
                answers,
                body,
            } => {
                let heard = Time::from_nanos(echo.min(now.as_nanos()));
                let limited = (topic.as_str() == any::TOPIC).then(|| LimitedCall::decode(&body));
                let (topic, body, wait) = match limited.flatten() {
                    Some(LimitedCall {
                        topic,
                        wait_ms,
                        body,
                    }) => (topic, body, Some(Duration::from_millis(wait_ms.into()))),
                    None => (topic, body, None),
                };
                // What members want of each other does no harm late.
                let is_old = now.since(heard) > FRESH && !is_inner(&topic);
                let wanted = Wanted {
                    topic,
                    key,
                    redeliver,
                    answers,
                    body,
                    until: until(echo, left_ms),
                    wait,
                    is_old,
                };
                self.on_call(life, number, wanted, now);
                if is_old && let Some(id) = self.callee.numbers.get(&(life.clone(), number)) {
                    self.ask_callers(*id, now);
                }
            }
            CallMessage::Waits {
                number,
                echo,
                left_ms,
            } => self.on_waits(life, number, until(echo, left_ms), now),
            CallMessage::Forget { number } => self.on_forget(life, number, now),
            CallMessage::ForHolder {
                number,
                lock,
                token,
            } => {
                // One of each caller: the call follows.
                let for_holders = &mut self.callee.for_holders;
                for_holders.retain(|(caller, _), _| caller != life);
                for_holders.insert((life.clone(), number), (lock, token));
            }
            CallMessage::Hello { .. }
            | CallMessage::Welcome { .. }
            | CallMessage::Ask { .. }
            | CallMessage::Begun { .. }
            | CallMessage::Outcome { .. } => {}
        }
    }

    fn on_call(&mut self, life: &Life, number: u64, wanted: Wanted, now: Time) {
        let caller = (life.clone(), number);
        let holder = self.callee.for_holders.remove(&caller);
        if let Some(id) = self.callee.numbers.get(&caller) {
            // The stream broke: it is said again, and so is what became of it.
            let stage = self.callee.offers.get(id).map(|offer| offer.stage.clone());
            let stamp = now.as_nanos();
            match stage {
                Some(Stage::Begun(_)) => {
                    self.tell_caller(life, CallMessage::Begun { number, stamp });
                }
                Some(Stage::Done(outcome)) => self.refuse(life, number, outcome, now),
                Some(Stage::Unsure | Stage::Queued | Stage::Offered(_) | Stage::Asking(_))
                | None => {}
            }
            return;
        }
        if self
            .callee
            .highest
            .get(life)
            .is_some_and(|(highest, _)| number <= *highest)
        {
            // What became of it was known, and is forgotten.
            return;
        }
        let key = wanted.key.clone().map(|key| (wanted.topic.clone(), key));
        let same = key.as_ref().and_then(|key| self.callee.keys.get(key));
        let same = same.filter(|id| self.callee.offers.get(id).is_some_and(Incoming::stands));
        if let Some(id) = same.copied()
            && let Some(offer) = self.callee.offers.get_mut(&id)
        {
            self.callee.highest.insert(life.clone(), (number, now));
            offer.callers.push(caller.clone());
            offer.until = offer.until.max(wanted.until);
            let (stage, until) = (offer.stage.clone(), offer.until);
            if matches!(stage, Stage::Queued | Stage::Offered(_)) {
                self.callee.timers.set(Timer::Expire(id), early(until));
            }
            self.callee.numbers.insert(caller, id);
            let stamp = now.as_nanos();
            match stage {
                Stage::Begun(_) => self.tell_caller(life, CallMessage::Begun { number, stamp }),
                Stage::Done(outcome) => self.refuse(life, number, outcome, now),
                Stage::Unsure | Stage::Queued | Stage::Offered(_) | Stage::Asking(_) => {}
            }
            return;
        }
        self.make_room(wanted.body.len());
        let queue = self.callee.topics.get(&wanted.topic);
        let refused = match queue {
            _ if self.callee.is_leaving => Some(NotDone::Leaving),
            _ if is_inner(&wanted.topic) => None,
            _ if !self.holds(holder.as_ref(), now) => Some(NotDone::NotHolder),
            None => Some(NotDone::NoConsumer),
            Some(topic) if topic.consumers.is_empty() => Some(NotDone::NoConsumer),
            Some(_) if self.callee.bytes + wanted.body.len() > limits::CALLS_HELD_BYTES => {
                Some(NotDone::Full)
            }
            Some(_) => None,
        };
        if let Some(why) = refused {
            return self.refuse(life, number, CallOutcome::NotDone(why), now);
        }
        self.note_number(life, number, now);
        self.callee.last += 1;
        let id = OfferId(self.callee.last);
        let topic = wanted.topic.clone();
        self.callee.bytes += wanted.body.len();
        self.callee.numbers.insert(caller.clone(), id);
        if let Some(key) = key {
            self.callee.keys.insert(key, id);
        }
        let (is_old, is_inner) = (wanted.is_old, is_inner(&wanted.topic));
        self.callee.offers.insert(
            id,
            Incoming {
                from: life.0.clone(),
                callers: vec![caller],
                topic,
                key: wanted.key,
                redeliver: wanted.redeliver,
                answers: wanted.answers,
                body: wanted.body,
                until: wanted.until,
                wait: wanted.wait,
                holder,
                has_begun: false,
                stage: Stage::Unsure,
            },
        );
        if is_inner {
            self.take_in(id);
        } else if is_old {
            let answered = now + limits::CALL_ASK;
            self.callee.timers.set(Timer::Expire(id), answered);
        } else {
            self.enqueue(id, now);
        }
    }

    /// Somebody waits for a call for sure: consumers may have it.
    fn enqueue(&mut self, id: OfferId, now: Time) {
        let Some(offer) = self.callee.offers.get_mut(&id) else {
            return;
        };
        let topic = offer.topic.clone();
        let Some(held) = self.callee.topics.get_mut(&topic) else {
            return self.close(id, CallOutcome::NotDone(NotDone::NoConsumer), now);
        };
        let consumers = &self.callee.consumers;
        let has_room = |id: &ConsumerId| consumers.get(id).is_some_and(|of| of.room > 0);
        let must_wait = !held.consumers.iter().any(has_room);
        let may_wait =
            held.queue.len() < limits::CALLS_QUEUED && offer.wait != Some(Duration::ZERO);
        if must_wait && !may_wait {
            return self.close(id, CallOutcome::NotDone(NotDone::Full), now);
        }
        offer.stage = Stage::Queued;
        held.queue.push_back(id);
        let ends = early(offer.until);
        self.callee.timers.set(Timer::Expire(id), ends);
        if let Some(wait) = offer.wait.filter(|_| must_wait && offer.answers) {
            self.callee.timers.set(Timer::Return(id), now + wait);
        }
        if !offer.answers {
            // Who wants no answer is told now, and waits for nothing.
            for caller in std::mem::take(&mut offer.callers) {
                self.callee.numbers.remove(&caller);
                self.refuse(&caller.0, caller.1, CallOutcome::Told, now);
            }
        }
        self.hand_out(&topic, now);
    }

    fn note_number(&mut self, life: &Life, number: u64, now: Time) {
        let highest = &mut self.callee.highest;
        highest.insert(life.clone(), (number, now));
        if highest.len() > limits::CALLERS {
            highest.retain(|_, (_, at)| now.since(*at) < limits::CALL_KEPT);
        }
    }

    /// What was done long ago makes room for what is to be done.
    fn make_room(&mut self, bytes: usize) {
        while self.callee.bytes + bytes > limits::CALLS_HELD_BYTES {
            let done = |offer: &Incoming| matches!(offer.stage, Stage::Done(_));
            let oldest = self.callee.offers.iter().find(|(_, offer)| done(offer));
            let Some(id) = oldest.map(|(id, _)| *id) else {
                return;
            };
            self.forget(id);
        }
    }

    /// Tells a caller an outcome that is known now.
    /// Whether a program here has the lock, if one is needed.
    pub(super) fn holds(&self, lock: Option<&(Name, Token)>, now: Time) -> bool {
        lock.is_none_or(|lock| self.held.get(lock).is_some_and(|until| now < *until))
    }

    fn refuse(&mut self, life: &Life, number: u64, outcome: CallOutcome, now: Time) {
        let stamp = now.as_nanos();
        self.tell_caller(
            life,
            CallMessage::Outcome {
                number,
                stamp,
                outcome,
            },
        );
    }

    fn ask_callers(&mut self, id: OfferId, now: Time) {
        let callers = self.callee.offers.get(&id).map(|offer| &offer.callers);
        let stamp = now.as_nanos();
        for (life, number) in callers.cloned().unwrap_or_default() {
            self.tell_caller(&life, CallMessage::Ask { number, stamp });
        }
    }

    fn tell_caller(&mut self, life: &Life, message: CallMessage) {
        match self.callee.lines.get(life) {
            Some(stream) => {
                let stream = *stream;
                self.outputs.push_back(CallOutput::Send { stream, message });
            }
            None if self.callee.own.as_ref() == Some(life) => {
                self.outputs.push_back(CallOutput::Local { message });
            }
            None => {}
        }
    }

    /// A caller still waits.
    fn on_waits(&mut self, life: &Life, number: u64, until: Time, now: Time) {
        let Some(id) = self.callee.numbers.get(&(life.clone(), number)).copied() else {
            return;
        };
        let Some(offer) = self.callee.offers.get_mut(&id) else {
            return;
        };
        offer.until = offer.until.max(until);
        match offer.stage {
            Stage::Unsure if now + SLACK < offer.until => self.enqueue(id, now),
            Stage::Queued | Stage::Offered(_) => {
                self.callee
                    .timers
                    .set(Timer::Expire(id), early(offer.until));
            }
            Stage::Asking(consumer) if now + SLACK < offer.until => self.start(id, consumer, now),
            Stage::Unsure | Stage::Asking(_) | Stage::Begun(_) | Stage::Done(_) => {}
        }
    }

    /// A caller waits no more, or has its outcome.
    fn on_forget(&mut self, life: &Life, number: u64, now: Time) {
        let caller = (life.clone(), number);
        let Some(id) = self.callee.numbers.remove(&caller) else {
            return;
        };
        let Some(offer) = self.callee.offers.get_mut(&id) else {
            return;
        };
        offer.callers.retain(|known| *known != caller);
        if !offer.callers.is_empty() {
            return;
        }
        match offer.stage {
            Stage::Done(_) if offer.key.is_none() => self.forget(id),
            Stage::Done(_) | Stage::Begun(_) => {}
            Stage::Unsure | Stage::Queued | Stage::Offered(_) | Stage::Asking(_) => {
                self.expire(id, now);
            }
        }
    }

    /// A call that has not begun never will.
    fn expire(&mut self, id: OfferId, now: Time) {
        let Some(offer) = self.callee.offers.get(&id) else {
            return;
        };
        let topic = offer.topic.clone();
        match offer.stage {
            Stage::Asking(_) => self.news.push_back(CallNews::Begun {
                offer: id,
                may: false,
            }),
            Stage::Unsure | Stage::Queued | Stage::Offered(_) => {}
            Stage::Begun(_) | Stage::Done(_) => return,
        }
        if let Some(held) = self.callee.topics.get_mut(&topic) {
            held.queue.retain(|known| *known != id);
        }
        self.close(id, CallOutcome::NotDone(NotDone::Expired), now);
        self.hand_out(&topic, now);
        self.turn_away(&topic, now);
    }

    /// What has not begun never will.
    pub(super) fn stop_answering(&mut self, now: Time) {
        self.callee.is_leaving = true;
        let waits = |offer: &Incoming| !matches!(offer.stage, Stage::Begun(_) | Stage::Done(_));
        let offers = self.callee.offers.iter();
        let offers: Vec<OfferId> = offers
            .filter(|(_, offer)| waits(offer))
            .map(|(id, _)| *id)
            .collect();
        for topic in self.callee.topics.values_mut() {
            topic.queue.clear();
        }
        for id in offers {
            self.close(id, CallOutcome::NotDone(NotDone::Leaving), now);
        }
    }

    pub(super) fn expire_offers(&mut self, now: Time) {
        while let Some(timer) = self.callee.timers.take_due(now) {
            match timer {
                Timer::Expire(id) => self.expire(id, now),
                Timer::Return(id) => self.return_queued(id, now),
                Timer::Forget(id) => self.forget(id),
            }
        }
    }

    /// A life that called is over: nobody waits for what it wanted.
    pub(crate) fn on_caller_gone(&mut self, name: &Name, gone: Instance, now: Time) {
        let is_gone = |life: &Life| life.0 == *name && life.1 <= gone;
        let numbers = self.callee.numbers.iter();
        let numbers = numbers.filter(|((life, _), _)| is_gone(life));
        let offers: Vec<OfferId> = numbers.map(|(_, offer)| *offer).collect();
        for offer in offers {
            // The caller may be there after all: then it hears that nothing was done.
            let held = self.callee.offers.get(&offer);
            if held.is_some_and(|held| held.callers.len() == 1) {
                self.expire(offer, now);
            }
        }
        let lines = self.callee.lines.iter().filter(|(life, _)| is_gone(life));
        let lines: Vec<StreamId> = lines.map(|(_, stream)| *stream).collect();
        for stream in lines {
            self.on_caller_over(stream);
            self.outputs.push_back(CallOutput::Close { stream });
        }
    }
}

/// When a call ends that has not begun: its caller is to hear of it in time.
fn early(until: Time) -> Time {
    Time::from_nanos(until.as_nanos().saturating_sub(SLACK.as_nanos() as u64))
}
