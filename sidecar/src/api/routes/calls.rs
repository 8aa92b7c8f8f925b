//! Routes for calls.

use std::future::ready;
use std::time::Duration;

use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use muster_swim::{
    CallError, Instance, NewCall, OfferId, ShardQuery, Target, Time, Unknown, limits,
};

use super::handler::{Handler, RequestBody, Result, empty, lines, unknown_parameter};
use super::shards::{group_name, key_query, session, shard_number};
use crate::agent::{Attending, CallAnswer};
use crate::api::body::ResponseBody;
use crate::api::body::call::{CallBody, InboxBody, unchecked_key};
use crate::api::body::delivery_check::DeliveryCheck;
use crate::api::body::inbox_answers::InboxAnswers;
use crate::api::body::shard_call::ShardCall;
use crate::api::error::{ApiError, Kind};
use crate::api::listener::{Caller, ReadCheck};
use crate::api::request::client_clock::ClientClock;
use crate::api::request::query::{name, number};
use crate::api::state::readiness::why_not_ready;

/// The default deadline of a call.
const DEADLINE: Duration = Duration::from_secs(10);

const DEADLINE_MAX: Duration = Duration::from_secs(3600);

/// The limit on concurrent calls for one consumer.
const AT_ONCE: usize = 64;

impl Handler {
    /// Starts a call, and streams one line per member as the outcomes arrive.
    pub(super) async fn call<B: RequestBody>(
        &self,
        caller: &Caller,
        (target, topic): (&str, &str),
        query: &[(String, String)],
        clock: ClientClock,
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let started = self.handle.clock().now();
        let shard = shard_of(target, query)?;
        let resolved = match target.strip_prefix("@lock.") {
            Some(lock) => self.holder_of(lock).await,
            // A placeholder: each attempt goes to the shard's current owner.
            None if shard.is_some() => Ok(Target::Coordinator),
            None => Ok(target_of(target)?),
        };
        let mut call = NewCall {
            target: Target::Coordinator,
            topic: name("topic", topic)?,
            body: Vec::new(),
            deadline: DEADLINE,
            instance: None,
            key: None,
            user: caller
                .peer()
                .expect("only local clients have app access")
                .uid,
            redeliver: false,
            answers: true,
        };
        let mut waited = Duration::ZERO;
        for (key, value) in query {
            match key.as_str() {
                "deadline" => call.deadline = deadline(value)?,
                "asked" => waited = since(value, clock)?,
                "instance" => call.instance = Some(Instance(number("instance", value)?)),
                "key" => call.key = Some(name("key", value)?),
                "redeliver" => call.redeliver = one_of("redeliver", value, ["true", "false"])?,
                "reply" => call.answers = !one_of("reply", value, ["none", "all"])?,
                "shard_key" => {}
                _ => {
                    let known = "deadline, asked, instance, key, redeliver, reply, shard_key";
                    return Err(unknown_parameter(key, known));
                }
            }
        }
        if call.key.is_some() && call.instance.is_none() {
            return Err(ApiError::invalid(
                "`key` requires `instance`, because an idempotency key applies to one instance of \
                 the member",
            ));
        }
        call.deadline = call.deadline.saturating_sub(waited);
        let is_expired = call.deadline.is_zero();
        call.body = self.read(body, limits::CALL_BYTES).await?.into();
        if topic.starts_with(limits::OWN_TOPICS) {
            return Err(ApiError::invalid(CallError::Reserved.to_string()));
        }
        let has_key = call.key.is_some();
        // An agent that has just restarted does not know the other members yet.
        let may_be_uninformed = has_key
            && self
                .handle
                .read(|node| why_not_ready(node, started).is_some());
        let body = match resolved {
            Ok(target) => {
                self.start_call(NewCall { target, ..call }, shard, started)
                    .await
            }
            Err(error) => Err(error),
        };
        let body = body.or_else(|error| {
            let why = why_unresolved(&error, may_be_uninformed)
                .filter(|_| has_key)
                .ok_or(error)?;
            let member = if target.starts_with('@') { "" } else { target };
            Result::Ok(CallBody::single(ready(Some(unchecked_key(member, why)))))
        })?;
        let mut response = lines(ResponseBody::Call(Box::new(body)));
        // A wrong clock may have expired the call. If it can still start, its outcome matters more
        // than a clock check.
        if is_expired {
            clock.stamp(response.headers_mut());
        }
        Ok(response)
    }

    async fn start_call(
        &self,
        call: NewCall,
        shard: Option<ShardQuery>,
        started: Time,
    ) -> Result<CallBody> {
        if let Some(shard) = shard {
            let call = ShardCall::new(&self.features, shard, call, started);
            let lookup = call.look_up().await?;
            return Ok(CallBody::single(call.run(lookup)));
        }
        let calling = self.features.calls.call(call).await?;
        Ok(CallBody::new(calling))
    }

    /// Streams the calls of a topic while the response is open.
    pub(super) async fn inbox(
        &self,
        topic: &str,
        query: &[(String, String)],
        head: &Parts,
    ) -> Result<Response<ResponseBody>> {
        if topic.starts_with(limits::OWN_TOPICS) {
            return Err(ApiError::invalid(CallError::Reserved.to_string()));
        }
        let (topic, mut room) = (name("topic", topic)?, 1);
        let (mut worker, mut shard, mut sent) = (None, None, None);
        let mut answers = false;
        for (key, value) in query {
            match key.as_str() {
                "at_once" => room = number("at_once", value)? as usize,
                "session" => worker = Some(session(value)?),
                "shard" => shard = Some(shard_number(value)?),
                "begin_on_delivery" => sent = Some(boot_time(key, value)?),
                "answers" => answers = one_of("answers", value, ["true", "false"])?,
                _ => {
                    let known = "at_once, session, shard, begin_on_delivery, answers";
                    return Err(unknown_parameter(key, known));
                }
            }
        }
        if !(1..=AT_ONCE).contains(&room) {
            let detail = format!("`at_once` must be 1 to {AT_ONCE}, not {room}");
            return Err(ApiError::invalid(detail));
        }
        if let Some(sent) = sent {
            if (room, worker, shard) != (1, None, None) {
                return Err(ApiError::invalid(
                    "`begin_on_delivery` cannot be combined with `at_once`, `session` or `shard`",
                ));
            }
            let clock = ClientClock::of(&head.headers)?;
            // No call begins on delivery if the client's clock is ahead of the agent's.
            if let Ok(lag) = Duration::try_from_secs_f64(clock.now() - sent.as_secs_f64())
                && let Some(connection) = head.extensions.get::<ReadCheck>().cloned()
            {
                let lag = lag.min(DEADLINE_MAX);
                let (attending, delivery) =
                    self.features.calls.attend_beginning(topic, lag).await?;
                let check = DeliveryCheck::new(delivery, connection, clock, self.handle.clone());
                return Ok(self.offers(attending, Some(check), answers));
            }
        }
        let attending = match (worker, shard) {
            (Some(worker), _) => {
                self.features
                    .calls
                    .attend_shards(topic, (worker, shard), room)
                    .await?
            }
            (None, Some(_)) => {
                let detail = "`shard` requires the `session` from the worker's `joined` line";
                return Err(ApiError::invalid(detail));
            }
            (None, None) => self.features.calls.attend(topic, room).await?,
        };
        Ok(self.offers(attending, None, answers))
    }

    fn offers(
        &self,
        attending: Attending,
        check: Option<DeliveryCheck>,
        takes_answers: bool,
    ) -> Response<ResponseBody> {
        let answers =
            takes_answers.then(|| InboxAnswers::new(self.features.calls.clone(), attending.id()));
        let body = InboxBody::new(
            attending,
            check,
            answers,
            self.keep_alive,
            self.stopping.clone(),
        );
        lines(ResponseBody::Inbox(Box::new(body)))
    }

    /// Marks a call as started. From now on, a failure makes its outcome `unknown`.
    pub(super) async fn begin_call(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<Response<ResponseBody>> {
        let offer = OfferId(number("the call's ID", id)?);
        self.require_own_call(caller, offer)?;
        self.features.calls.begin(offer).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Passes a consumer's answer to the caller.
    pub(super) async fn answer_call<B: RequestBody>(
        &self,
        caller: &Caller,
        id: &str,
        query: &[(String, String)],
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let (offer, mut status) = (OfferId(number("the call's ID", id)?), 0);
        for (key, value) in query {
            match key.as_str() {
                "status" => {
                    let given = value.parse();
                    status = given.map_err(|_| {
                        ApiError::invalid(format!("`status` must be 0 to 255, not {value:?}"))
                    })?;
                }
                _ => return Err(unknown_parameter(key, "status")),
            }
        }
        let body = self.read(body, limits::CALL_BYTES).await?.into();
        self.require_own_call(caller, offer)?;
        let answer = CallAnswer {
            offer,
            status,
            body,
        };
        self.features.calls.answer(answer).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }
}

/// Why a valid target leads to no member now, although it may have earlier.
fn why_unresolved(error: &ApiError, may_be_uninformed: bool) -> Option<Unknown> {
    let unlisted = match may_be_uninformed {
        true => Unknown::Silent,
        false => Unknown::MemberGone,
    };
    let reasons = [
        (Kind::NoSuchMember, unlisted),
        (Kind::LockFree, Unknown::MemberGone),
        (Kind::NoSuchGroup, Unknown::MemberGone),
        (Kind::NoCoordinator, Unknown::Silent),
    ];
    let mut reasons = reasons.into_iter();
    reasons.find_map(|(kind, why)| error.is(kind).then_some(why))
}

/// Parses the target `@shard.GROUP.N`, or `@shard.GROUP` with `shard_key`. `None` for any other.
fn shard_of(target: &str, query: &[(String, String)]) -> Result<Option<ShardQuery>> {
    let key = query.iter().rfind(|(name, _)| name == "shard_key");
    match (target.strip_prefix("@shard."), key) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(ApiError::invalid(
            "`shard_key` requires the target @shard.GROUP",
        )),
        (Some(group), Some((_, key))) => Ok(Some(key_query(group_name(group)?, key))),
        (Some(rest), None) => {
            let parts = rest.rsplit_once('.');
            let parts = parts.filter(|(_, shard)| shard.bytes().all(|byte| byte.is_ascii_digit()));
            let Some((group, shard)) = parts else {
                return Err(ApiError::invalid(format!(
                    "the target {target:?} names no shard; use @shard.GROUP.N, or @shard.GROUP \
                     with `shard_key`"
                )));
            };
            Ok(Some(ShardQuery::Shard(
                group_name(group)?,
                shard_number(shard)?,
            )))
        }
    }
}

/// Parses a call's target, except for a lock's holder or a shard's owner.
fn target_of(text: &str) -> Result<Target> {
    let tag = |tag: &str| {
        let pair = tag.split_once('=');
        let pair = pair.filter(|(key, _)| !key.is_empty());
        pair.map(|(key, value)| (key.to_owned(), value.to_owned()))
    };
    let Some(word) = text.strip_prefix('@') else {
        return Ok(Target::Member(name("member", text)?));
    };
    let target = match word.split_once('.') {
        None if word == "coordinator" => Some(Target::Coordinator),
        None if word == "all" => Some(Target::All(None)),
        Some(("any", rest)) => tag(rest).map(|(key, value)| Target::Any(key, value)),
        Some(("all", rest)) => tag(rest).map(|tag| Target::All(Some(tag))),
        Some(_) | None => None,
    };
    target.ok_or_else(|| {
        ApiError::invalid(format!(
            "invalid target {text:?}; use a member's name, @coordinator, @lock.NAME, \
             @shard.GROUP.N, @any.KEY=VALUE, @all or @all.KEY=VALUE"
        ))
    })
}

/// Parses a choice between two values, and returns whether it is the first.
fn one_of(what: &str, text: &str, [first, second]: [&str; 2]) -> Result<bool> {
    if text == first || text == second {
        return Ok(text == first);
    }
    let detail = format!("`{what}` must be `{first}` or `{second}`, not {text:?}");
    Err(ApiError::invalid(detail))
}

/// Returns the time elapsed since `text`, which is in seconds of the client's `CLOCK_BOOTTIME`.
fn since(text: &str, clock: ClientClock) -> Result<Duration> {
    let then = boot_time("asked", text)?;
    Ok(Duration::try_from_secs_f64(clock.now() - then.as_secs_f64()).unwrap_or_default())
}

fn boot_time(what: &str, text: &str) -> Result<Duration> {
    let time = text.parse().ok().map(Duration::try_from_secs_f64);
    let Some(Ok(time)) = time else {
        let detail = format!("`{what}` must be a time in seconds of CLOCK_BOOTTIME, not {text:?}");
        return Err(ApiError::invalid(detail));
    };
    Ok(time)
}

fn deadline(text: &str) -> Result<Duration> {
    let given = humantime::parse_duration(text).ok();
    let given = given.filter(|given| !given.is_zero() && *given <= DEADLINE_MAX);
    given.ok_or_else(|| {
        ApiError::new(
            Kind::InvalidRequest,
            format!(
                "`deadline` must be a positive duration of at most 1h, such as 500ms or 5s, \
                not {text:?}"
            ),
        )
    })
}
