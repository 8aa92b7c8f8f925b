//! Calls from and to this node. They use dedicated streams, which are opened on demand.

use super::streams::Purpose;
use super::{Node, Timer};
use crate::agreement::{Surroundings, Verdict};
use crate::calls::{
    CallError, CallId, CallNews, CallOutcome, CallOutput, Calls, ConsumerId, Internal, NewCall,
    NotDone, OfferError, OfferId, Service,
};
use crate::limits;
use crate::members::{Instance, Name};
use crate::stream::{StreamEnd, StreamId};
use crate::time::Time;
use crate::wire::CallMessage;

impl Node {
    /// Calls one or more members. [`Node::poll_call`] returns the outcome, at the latest at the
    /// deadline.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{CallNews, CallOutcome, NewCall, NotDone, Target};
    ///
    /// let call = NewCall {
    ///     target: Target::Coordinator,
    ///     topic: Name::new("greet")?,
    ///     body: b"hello".to_vec(),
    ///     deadline: std::time::Duration::from_secs(5),
    ///     instance: None,
    ///     key: None,
    ///     redeliver: false,
    ///     answers: true,
    /// };
    /// let id = node.call(call, now)?;
    /// drain(&mut node);
    /// // The topic has no consumer.
    /// let Some(CallNews::Told { call, outcome, .. }) = node.poll_call() else { panic!() };
    /// assert_eq!((call, outcome), (id, CallOutcome::NotDone(NotDone::NoConsumer)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn call(&mut self, call: NewCall, now: Time) -> Result<CallId, CallError> {
        self.enter(now);
        let coordinator = self.replica.coordinator_name(&self.around(now));
        let pick = self.rng.below(limits::MEMBERS);
        self.calls_do(|calls, cx| calls.call(call, coordinator, pick, cx))
    }

    /// Cancels a call. Where it has not begun yet, it never will.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// # use muster_swim::{NewCall, Target};
    /// # let topic = Name::new("greet")?;
    /// # let call = NewCall {
    /// #     target: Target::Coordinator,
    /// #     topic: topic.clone(),
    /// #     body: b"hello".to_vec(),
    /// #     deadline: std::time::Duration::from_secs(5),
    /// #     instance: None,
    /// #     key: None,
    /// #     redeliver: false,
    /// #     answers: true,
    /// # };
    /// use muster_swim::{CallNews, OfferError};
    ///
    /// node.attend(&topic, 1, now);
    /// drain(&mut node);
    /// let id = node.call(call, now)?;
    /// drain(&mut node);
    /// let Some(CallNews::Offered { offer, .. }) = node.poll_call() else { panic!() };
    /// node.give_up_call(id, now);
    /// drain(&mut node);
    /// assert_eq!(node.begin_call(offer.id, now), Err(OfferError::Gone));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn give_up_call(&mut self, call: CallId, now: Time) {
        self.enter(now);
        self.calls_do(|calls, cx| calls.give_up(call, cx));
    }

    /// Registers a local consumer for a topic, which handles up to `room` calls at a time.
    ///
    /// In this example a member calls itself, so it sees both sides:
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// # use muster_swim::{CallNews, CallOutcome, NewCall, Target};
    /// # let topic = Name::new("greet")?;
    /// node.attend(&topic, 1, now);
    /// drain(&mut node);
    /// # let call = NewCall {
    /// #     target: Target::Coordinator,
    /// #     topic,
    /// #     body: b"hello".to_vec(),
    /// #     deadline: std::time::Duration::from_secs(5),
    /// #     instance: None,
    /// #     key: None,
    /// #     redeliver: false,
    /// #     answers: true,
    /// # };
    /// node.call(call, now)?;
    /// drain(&mut node);
    /// # let mut told = None;
    /// while let Some(news) = node.poll_call() {
    ///     match news {
    ///         CallNews::Offered { offer, .. } => node.begin_call(offer.id, now)?,
    ///         CallNews::Begun { offer, may: true } => node.answer_call(offer, 0, vec![], now)?,
    ///         CallNews::Told { outcome, .. } => told = Some(outcome),
    ///         CallNews::Begun { .. } | CallNews::Over { .. } => {}
    ///     }
    ///     drain(&mut node);
    /// }
    /// assert_eq!(told, Some(CallOutcome::Answered { status: 0, body: vec![] }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn attend(&mut self, topic: &Name, room: usize, now: Time) -> ConsumerId {
        self.enter(now);
        self.calls_do(|calls, cx| calls.attend(topic, room, cx.now))
    }

    /// Removes a consumer. The calls that it had begun get an unknown outcome.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// # use muster_swim::{NewCall, Target};
    /// # let topic = Name::new("greet")?;
    /// # let call = NewCall {
    /// #     target: Target::Coordinator,
    /// #     topic: topic.clone(),
    /// #     body: b"hello".to_vec(),
    /// #     deadline: std::time::Duration::from_secs(5),
    /// #     instance: None,
    /// #     key: None,
    /// #     redeliver: false,
    /// #     answers: true,
    /// # };
    /// use muster_swim::{CallNews, CallOutcome, Unknown};
    ///
    /// let consumer = node.attend(&topic, 1, now);
    /// drain(&mut node);
    /// node.call(call, now)?;
    /// drain(&mut node);
    /// let mut told = None;
    /// while let Some(news) = node.poll_call() {
    ///     match news {
    ///         CallNews::Offered { offer, .. } => node.begin_call(offer.id, now)?,
    ///         // The consumer dies before it answers.
    ///         CallNews::Begun { .. } => node.dismiss(consumer, now),
    ///         CallNews::Told { outcome, .. } => told = Some(outcome),
    ///         CallNews::Over { .. } => {}
    ///     }
    ///     drain(&mut node);
    /// }
    /// assert_eq!(told, Some(CallOutcome::Unknown(Unknown::ConsumerGone)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn dismiss(&mut self, consumer: ConsumerId, now: Time) {
        self.enter(now);
        self.calls_do(|calls, cx| calls.dismiss(consumer, cx.now));
    }

    /// Asks to begin an offered call. The consumer may act once [`CallNews::Begun`] allows it. See
    /// the example of [`Node::attend`].
    pub fn begin_call(&mut self, offer: OfferId, now: Time) -> Result<(), OfferError> {
        self.enter(now);
        self.calls_do(|calls, cx| calls.begin_offer(offer, cx.now))
    }

    /// Answers a call that has begun. Status 0 means success. See the example of [`Node::attend`].
    pub fn answer_call(
        &mut self,
        offer: OfferId,
        status: u8,
        body: Vec<u8>,
        now: Time,
    ) -> Result<(), OfferError> {
        self.enter(now);
        self.calls_do(|calls, cx| calls.answer_offer(offer, status, body, cx.now))
    }

    /// The next notification for local callers and consumers. There are none unless calls are used.
    /// See the example of [`Node::attend`].
    #[must_use]
    pub fn poll_call(&mut self) -> Option<CallNews> {
        let mut news = self.calls.poll_news()?;
        if let CallNews::Told {
            member, outcome, ..
        } = &mut news
            && *outcome == CallOutcome::NotDone(NotDone::Unreached)
            && self.is_gone(member)
        {
            *outcome = CallOutcome::NotDone(NotDone::MemberGone);
        }
        self.count_call(&news);
        Some(news)
    }

    fn count_call(&mut self, news: &CallNews) {
        let stats = &mut self.stats;
        match news {
            CallNews::Told { outcome, .. } => match outcome {
                CallOutcome::Answered { .. } | CallOutcome::Told => stats.calls_answered += 1,
                CallOutcome::NotDone(_) => stats.calls_not_done += 1,
                CallOutcome::Unknown(_) => stats.calls_unknown += 1,
            },
            CallNews::Begun { may: true, .. } => stats.calls_begun += 1,
            CallNews::Begun { may: false, .. }
            | CallNews::Offered { .. }
            | CallNews::Over { .. } => {}
        }
    }

    /// Whether a verdict has ended the member's last known instance.
    fn is_gone(&self, name: &Name) -> bool {
        let verdict = self.info_of(name.as_str()).and_then(|info| info.verdict);
        matches!(verdict, Some(Verdict::Dead | Verdict::Left))
    }

    /// Runs `act` on the call state and executes its outputs.
    pub(super) fn calls_do<T>(
        &mut self,
        act: impl FnOnce(&mut Calls, &Surroundings<'_>) -> T,
    ) -> T {
        let mut calls = std::mem::take(&mut self.calls);
        let result = act(&mut calls, &self.around(self.now));
        self.calls = calls;
        loop {
            let outputs = self.calls.take_outputs();
            if outputs.is_empty() {
                break;
            }
            for output in outputs {
                self.carry_out_call(output);
            }
        }
        while let Some(inner) = self.calls.poll_internal() {
            self.on_inner_call(inner);
        }
        match self.calls.poll_timeout() {
            Some(at) => self.set_timer(Timer::Calls, at.max(self.now)),
            None => self.timers.cancel(&Timer::Calls),
        }
        result
    }

    fn carry_out_call(&mut self, output: CallOutput) {
        let now = self.now;
        match output {
            CallOutput::Open { to } => {
                let member = self.table.get(to.as_str());
                let addr = member.map(|member| member.statement.record.addr);
                let stream = addr.and_then(|addr| self.open_stream(addr, Purpose::Calls, now));
                self.calls.on_callee_connecting(&to, stream, now);
            }
            CallOutput::Send { stream, message } => {
                self.send_frame(stream, &crate::wire::Frame::Call(message));
            }
            CallOutput::Close { stream } => {
                self.end_stream(stream, StreamEnd::Closed, true, now);
            }
            CallOutput::CloneDetected => self.begin_as_newcomer(now),
            CallOutput::Local { message } => {
                let mut calls = std::mem::take(&mut self.calls);
                calls.handle_local(message, &self.around(now));
                self.calls = calls;
            }
        }
    }

    /// Dispatches the internal calls that members use for ledgers and locks.
    fn on_inner_call(&mut self, inner: Internal) {
        match inner {
            Internal::Outcome {
                service,
                request_id,
                outcome,
            } => match service {
                Service::Ledgers => {
                    self.ledgers_do(|ledgers, cx| ledgers.handle_outcome(request_id, &outcome, cx));
                }
                Service::Locks => {
                    self.locks_do(|locks, cx| locks.handle_outcome(request_id, &outcome, cx));
                }
            },
            Internal::Request {
                service,
                offer,
                body,
            } => {
                let answer = match service {
                    Service::Ledgers => {
                        Some(self.ledgers_do(|ledgers, cx| ledgers.handle_request(&body, cx)))
                    }
                    Service::Locks => {
                        self.locks_do(|locks, cx| locks.handle_request(offer, &body, cx))
                    }
                };
                if let Some(answer) = answer {
                    self.calls_do(|calls, cx| calls.answer_internal(offer, answer, cx.now));
                }
            }
        }
    }

    pub(super) fn on_calls_timeout(&mut self) {
        self.calls_do(|calls, cx| calls.handle_timeout(cx));
    }

    /// A stream to a called member is ready for frames.
    pub(super) fn on_call_open(&mut self, stream: StreamId) {
        self.calls_do(|calls, cx| calls.on_callee_connected(stream, cx));
    }

    /// A member opened a stream to call this node.
    pub(super) fn on_hello(
        &mut self,
        stream: StreamId,
        (cluster, from, instance): (Name, Name, Instance),
        now: Time,
    ) {
        let callers = self
            .streams
            .count(|purpose| matches!(purpose, Purpose::Called));
        if cluster != self.cluster || callers >= limits::CALLERS {
            self.stats.dropped.busy += 1;
            return self.end_stream(stream, StreamEnd::Closed, true, now);
        }
        if let Some(purpose) = self.streams.purpose_mut(stream) {
            *purpose = Purpose::Called;
        }
        // The stream may stay idle for as long as the caller wants.
        self.timers.cancel(&Timer::Stream(stream));
        let me = self.me.instance;
        self.calls_do(|calls, cx| calls.on_caller(stream, (from, instance), me, cx.now));
    }

    /// Handles a message from a caller.
    pub(super) fn on_called(&mut self, stream: StreamId, message: CallMessage) {
        self.calls_do(|calls, cx| calls.on_caller_stream(stream, message, cx.now));
    }

    /// Handles a message from a called member.
    pub(super) fn on_call_said(&mut self, stream: StreamId, message: CallMessage) {
        self.timers.cancel(&Timer::Stream(stream));
        self.calls_do(|calls, cx| calls.on_callee_stream(stream, message, cx));
    }

    pub(super) fn on_call_over(&mut self, stream: StreamId, end: StreamEnd) {
        self.calls_do(|calls, cx| calls.on_callee_closed(stream, end, cx));
    }

    pub(super) fn on_caller_closed(&mut self, stream: StreamId) {
        self.calls_do(|calls, _| calls.on_caller_closed(stream));
    }

    /// Ends the calls that involve an instance that is gone, without waiting for their deadlines.
    pub(super) fn end_calls_of(&mut self, name: &Name, instance: Instance) {
        if !self.calls.is_idle() {
            self.calls_do(|calls, cx| calls.handle_gone(name, instance, cx));
        }
    }
}
