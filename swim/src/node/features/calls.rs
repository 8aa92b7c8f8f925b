//! The public methods for calls.

use crate::base::{Binding, OfferId, Time};
use crate::features::calls::{CallError, CallId, CallUpdate, ConsumerId, NewCall, OfferError};
use crate::members::Name;
use crate::node::Node;

/// Calls.
impl Node {
    /// Calls one or more members. [`Node::poll_call`] returns the outcome, at the latest at the
    /// deadline.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{CallUpdate, CallOutcome, NewCall, NotDone, Target};
    ///
    /// let call = NewCall {
    ///     target: Target::Coordinator,
    ///     topic: Name::new("greet")?,
    ///     body: b"hello".to_vec(),
    ///     deadline: std::time::Duration::from_secs(5),
    ///     instance: None,
    ///     key: None,
    ///     user: 0,
    ///     redeliver: false,
    ///     answers: true,
    /// };
    /// let id = node.call(call, now)?;
    /// drain(&mut node);
    /// // The topic has no consumer.
    /// let Some(CallUpdate::Told { call, outcome, .. }) = node.poll_call() else { panic!() };
    /// assert_eq!((call, outcome), (id, CallOutcome::NotDone(NotDone::NoConsumer)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn call(&mut self, call: NewCall, now: Time) -> Result<CallId, CallError> {
        self.on_calls(now, |calls, cx| calls.call(call, cx))
    }

    /// Cancels a call. Where it has not begun yet, it never will.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// # use muster_swim::{NewCall, Target};
    /// # let topic = Name::new("greet")?;
    /// # let call = NewCall {
    /// #     target: Target::Coordinator,
    /// #     topic: topic.clone(),
    /// #     body: b"hello".to_vec(),
    /// #     deadline: std::time::Duration::from_secs(5),
    /// #     instance: None,
    /// #     key: None,
    /// #     user: 0,
    /// #     redeliver: false,
    /// #     answers: true,
    /// # };
    /// use muster_swim::{CallUpdate, OfferError};
    ///
    /// node.attend(&topic, 1, now);
    /// drain(&mut node);
    /// let id = node.call(call, now)?;
    /// drain(&mut node);
    /// let Some(CallUpdate::Offered { offer, .. }) = node.poll_call() else { panic!() };
    /// node.give_up_call(id, now);
    /// drain(&mut node);
    /// assert_eq!(node.begin_call(offer.id, now), Err(OfferError::Gone));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn give_up_call(&mut self, call: CallId, now: Time) {
        self.on_calls(now, |calls, cx| calls.give_up(call, cx));
    }

    /// Registers a local consumer for a topic, which handles up to `room` calls at a time.
    ///
    /// In this example a member calls itself, so it sees both sides:
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// # use muster_swim::{CallUpdate, CallOutcome, NewCall, Target};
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
    /// #     user: 0,
    /// #     redeliver: false,
    /// #     answers: true,
    /// # };
    /// node.call(call, now)?;
    /// drain(&mut node);
    /// # let mut reported = None;
    /// while let Some(news) = node.poll_call() {
    ///     match news {
    ///         CallUpdate::Offered { offer, .. } => node.begin_call(offer.id, now)?,
    ///         CallUpdate::Begun { offer, may: true } => node.answer_call(offer, 0, vec![], now)?,
    ///         CallUpdate::Told { outcome, .. } => reported = Some(outcome),
    ///         CallUpdate::Begun { .. } | CallUpdate::Over { .. } => {}
    ///     }
    ///     drain(&mut node);
    /// }
    /// assert_eq!(reported, Some(CallOutcome::Answered { status: 0, body: vec![] }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn attend(&mut self, topic: &Name, room: usize, now: Time) -> ConsumerId {
        self.on_calls(now, |calls, cx| {
            calls.attend((topic, Binding::Member), room, cx)
        })
    }

    /// Removes a consumer. The calls that it had begun get an unknown outcome.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// # use muster_swim::{NewCall, Target};
    /// # let topic = Name::new("greet")?;
    /// # let call = NewCall {
    /// #     target: Target::Coordinator,
    /// #     topic: topic.clone(),
    /// #     body: b"hello".to_vec(),
    /// #     deadline: std::time::Duration::from_secs(5),
    /// #     instance: None,
    /// #     key: None,
    /// #     user: 0,
    /// #     redeliver: false,
    /// #     answers: true,
    /// # };
    /// use muster_swim::{CallUpdate, CallOutcome, Unknown};
    ///
    /// let consumer = node.attend(&topic, 1, now);
    /// drain(&mut node);
    /// node.call(call, now)?;
    /// drain(&mut node);
    /// let mut reported = None;
    /// while let Some(news) = node.poll_call() {
    ///     match news {
    ///         CallUpdate::Offered { offer, .. } => node.begin_call(offer.id, now)?,
    ///         // The consumer dies before it answers.
    ///         CallUpdate::Begun { .. } => node.dismiss(consumer, now),
    ///         CallUpdate::Told { outcome, .. } => reported = Some(outcome),
    ///         CallUpdate::Over { .. } => {}
    ///     }
    ///     drain(&mut node);
    /// }
    /// assert_eq!(reported, Some(CallOutcome::Unknown(Unknown::ConsumerGone)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn dismiss(&mut self, consumer: ConsumerId, now: Time) {
        self.on_calls(now, |calls, cx| calls.dismiss(consumer, cx));
    }

    /// Asks to begin an offered call. The consumer may act once [`CallUpdate::Begun`] allows it.
    /// See the example of [`Node::attend`].
    pub fn begin_call(&mut self, offer: OfferId, now: Time) -> Result<(), OfferError> {
        self.on_calls(now, |calls, cx| calls.begin_offer(offer, cx))
    }

    /// Undoes [`Node::begin_call`], so that the call is only offered again. It must be certain that
    /// the consumer has not acted on it, and that it will not without another `begin_call`.
    pub fn undo_begin_call(&mut self, offer: OfferId, now: Time) {
        self.on_calls(now, |calls, cx| calls.undo_begin(offer, cx));
    }

    /// The consumer that a call is offered to, or that has begun it. The ID of an offer is easy to
    /// guess, so check this before you pass on a program's request. See the example of
    /// [`Node::attend`].
    pub fn call_consumer(&self, offer: OfferId) -> Option<ConsumerId> {
        self.features.call_consumer(offer)
    }

    /// Answers a call that has begun. Status 0 means success. See the example of [`Node::attend`].
    pub fn answer_call(
        &mut self,
        offer: OfferId,
        status: u8,
        body: Vec<u8>,
        now: Time,
    ) -> Result<(), OfferError> {
        self.on_calls(now, |calls, cx| calls.answer_offer(offer, status, body, cx))
    }

    /// The next notification for local callers and consumers. There are none unless calls are used.
    /// See the example of [`Node::attend`].
    #[must_use]
    pub fn poll_call(&mut self) -> Option<CallUpdate> {
        deliver!(self.features.poll_call())
    }
}
