//! The dispatch of requests to their handlers.

mod agreed;
mod apps;
mod calls;
mod downgrade;
mod filter;
mod handler;
mod history;
mod keys;
mod leases;
mod ledgers;
mod lock_ledgers;
mod locks;
mod monitoring;
mod ownership;
pub(super) mod problems;
mod request_body;
mod rights;
mod rtt;
mod runs;
mod services;
mod shards;
mod state;
mod succession;
mod table;
mod tags;
mod takeover;
mod timing;
mod version;
mod waiting;

use hyper::body::Bytes;
use hyper::header::{HeaderMap, HeaderValue, X_CONTENT_TYPE_OPTIONS};
use hyper::{Method, Request, Response, StatusCode};
use muster_client::shapes::Reloaded;
use muster_swim::AskError;

use self::handler::{RequestBody, Result, json, whole};
use self::services::Form;
use self::table::{Endpoint, Route};
use super::body::ResponseBody;
use super::error::{ApiError, Kind};
use super::listener::slots::Usage;
use super::listener::{Caller, ListenerName, Traffic};
use super::request::client_clock::ClientClock;
use super::request::query::parameters;
use crate::access::Class;
use crate::agent::{CommandError, RunOf};
use crate::history::Operation;
use crate::settings::RestartPolicy;

pub(super) use self::handler::Handler;
#[cfg(test)]
pub(super) use self::table::ROUTES;

/// The OpenAPI description, served at `/v1/openapi.json`.
const DESCRIPTION: &str = include_str!("../openapi.json");

impl Handler {
    pub(super) fn traffic(&self) -> &Traffic {
        self.listeners.traffic(self.listener)
    }

    /// The limit that a request counts against.
    pub(super) fn usage<B>(&self, caller: &Caller, request: &Request<B>) -> Usage {
        let lasting = [
            Endpoint::Lock,
            Endpoint::Run,
            Endpoint::ShardGroup,
            Endpoint::App,
            Endpoint::Inbox,
            Endpoint::Call,
        ];
        let method = request.method();
        let Ok(Route {
            endpoint, class, ..
        }) = self.route(request.uri().path(), method)
        else {
            return Usage::Read;
        };
        let blocks = |query| waiting::is_blocking(endpoint, query);
        match class {
            Class::Read if endpoint == Endpoint::Events => Usage::Watch,
            Class::Read if request.uri().query().is_some_and(blocks) => Usage::Watch,
            Class::Read => Usage::Read,
            Class::App | Class::Admin if caller.require(class, &self.rules(), method).is_err() => {
                Usage::Read
            }
            Class::App if lasting.contains(&endpoint) && method == Method::POST => Usage::Session,
            Class::App => Usage::App,
            Class::Admin => Usage::Admin,
        }
    }

    /// Handles one request. An error becomes a problem document.
    pub(super) async fn answer<B: RequestBody>(
        &self,
        caller: &Caller,
        request: Request<B>,
    ) -> Response<ResponseBody> {
        let path = request.uri().path().to_owned();
        let method = request.method().clone();
        let path = keys::printable_path(&path);
        // A call is logged on the caller's member, and a check's result when it changes.
        let is_routine = path.is_some_and(|path| is_begin_or_answer(path) || is_check_result(path));
        let changes = is_change(&method) && !is_routine;
        let mut response = match self.dispatch(caller, request).await {
            Ok(mut response) => {
                if let Some(peer) = caller.peer() {
                    response
                        .body_mut()
                        .open_session(|| self.sessions.open(peer.uid));
                }
                response
            }
            Err(error) => error.respond(path).map(ResponseBody::Whole),
        };
        self.traffic().count(response.status());
        if self.listener != ListenerName::Socket {
            add_browser_protections(response.headers_mut());
        }
        let status = response.status().as_u16();
        let (uid, pid) = (caller.peer().map(|p| p.uid), caller.peer().map(|p| p.pid));
        let from = caller.from().map(tracing::field::display);
        if changes {
            tracing::info!(%method, path, status, uid, pid, from, "api-change");
        } else if is_routine {
            tracing::debug!(%method, path, status, uid, pid, from, "api-change");
        } else {
            tracing::debug!(%method, path, status, uid, pid, from, "api-read");
        }
        response
    }

    async fn leave(&self) -> Result<Response<ResponseBody>> {
        if self.info.restart_policy == Some(RestartPolicy::Always) {
            let name = self.handle.read(|node| node.identity().name);
            let detail = format!(
                "this agent would be restarted and join again, because its `restart_policy` is \
                 `always`; stop its container or remove its pod, and then run `muster remove \
                 {name}` on another member"
            );
            return Err(ApiError::new(Kind::NotAllowed, detail));
        }
        self.features.control.leave().await?;
        self.status(StatusCode::OK)
    }

    async fn dispatch<B: RequestBody>(
        &self,
        caller: &Caller,
        request: Request<B>,
    ) -> Result<Response<ResponseBody>> {
        let (head, body) = request.into_parts();
        let route = self.route(head.uri.path(), &head.method);
        // Only a client with read access learns which paths exist.
        let needed = route.as_ref().map_or(Class::Read, |route| route.class);
        caller.admit(&head, needed, &self.rules())?;
        if self.listener == ListenerName::Monitoring
            && !(route.as_ref()).is_ok_and(|route| route.endpoint.is_for_monitoring())
        {
            let detail = "this address serves only GET /healthz, /readyz and /metrics; use the \
                agent's UNIX socket, or the address in its setting `http`";
            return Err(ApiError::new(Kind::NotAllowed, detail));
        }
        if self.listener == ListenerName::Http
            && let Some(page) = super::ui::serve(&head.method, head.uri.path())
        {
            return Ok(page?.map(ResponseBody::Whole));
        }
        let Route {
            endpoint,
            class,
            arguments,
        } = route?;
        let mut arguments = arguments.into_iter();
        let argument = arguments.next().unwrap_or_default();
        let second = arguments.next().unwrap_or_default();
        let query = parameters(head.uri.query().unwrap_or_default())
            .map_err(|error| ApiError::invalid(format!("invalid query: {error}")))?;
        caller.require(class, &self.rules(), &head.method)?;
        if class == Class::App {
            if let Some((kind, position)) = endpoint.right()
                && !self.is_about_own_holding(caller, (endpoint, &head.method), &argument, &query)
            {
                self.require_right(caller, kind, [&argument, &second][position])
                    .await?;
            }
            self.require_owner(
                caller,
                (endpoint, &head.method),
                (&argument, &second),
                &query,
            )
            .await?;
        }
        let deletes = head.method == Method::DELETE;
        let posts = head.method == Method::POST;
        let takes_no_parameters = match endpoint {
            Endpoint::Members
            | Endpoint::Member
            | Endpoint::Events
            | Endpoint::Ring
            | Endpoint::Rtt
            | Endpoint::History
            | Endpoint::Coordinator
            | Endpoint::Call
            | Endpoint::Inbox
            | Endpoint::Answered
            | Endpoint::Ledgers
            | Endpoint::WriteLedger
            | Endpoint::Ledger
            | Endpoint::LockValue
            | Endpoint::LockLedger
            | Endpoint::LockFailure
            | Endpoint::LostLock
            | Endpoint::LostShards
            | Endpoint::Failover
            | Endpoint::MoveLock
            | Endpoint::Run
            | Endpoint::FailShards
            | Endpoint::ShardGroup
            | Endpoint::ReleaseShards
            | Endpoint::LeaveGroup
            | Endpoint::Services
            | Endpoint::Service
            | Endpoint::PrometheusTargets
            | Endpoint::Recover
            | Endpoint::AppCheck
            | Endpoint::Apps => false,
            Endpoint::Downgrade | Endpoint::Drain | Endpoint::PauseLock => deletes,
            Endpoint::Key => !deletes,
            Endpoint::Lock => !deletes && !posts,
            Endpoint::Status
            | Endpoint::Evidence
            | Endpoint::Problems
            | Endpoint::Dismiss
            | Endpoint::Locks
            | Endpoint::LockWaiters
            | Endpoint::MissedRun
            | Endpoint::MissedWorker
            | Endpoint::ShardGroups
            | Endpoint::Tags
            | Endpoint::Tag
            | Endpoint::App
            | Endpoint::AppHealth
            | Endpoint::AppQuorum
            | Endpoint::DrainApp
            | Endpoint::Begin
            | Endpoint::Join
            | Endpoint::Leave
            | Endpoint::Reload
            | Endpoint::Keys
            | Endpoint::PrimaryKey
            | Endpoint::Description
            | Endpoint::Metrics
            | Endpoint::Healthz
            | Endpoint::Readyz => true,
        };
        if takes_no_parameters {
            no_parameters(&query)?;
        }
        match endpoint {
            Endpoint::Status => self.status_for(StatusCode::OK, Some(caller.class(&self.rules()))),
            Endpoint::Members => self.members(&query).await,
            Endpoint::Member if deletes => self.remove(caller, argument, &query).await,
            Endpoint::Member => self.member(&argument, &query).await,
            Endpoint::Evidence => self.evidence(&argument),
            Endpoint::Ring => self.ring(&query),
            Endpoint::History => self.history(&query).await,
            Endpoint::Problems => self.problems().await,
            Endpoint::Dismiss => self.dismiss(&argument).await,
            Endpoint::Rtt => self.rtt(&query).await,
            Endpoint::Coordinator => self.coordinator(&query).await,
            Endpoint::Events => self.events(&query, &head.headers).await,
            Endpoint::Tags if posts => self.change_tags(caller, &head.headers, body).await,
            Endpoint::Tags => self.tags(),
            Endpoint::Tag if deletes => self.remove_tag(argument).await,
            Endpoint::Tag => {
                let value = self.tag_value(&head.headers, body).await?;
                self.set_tag(argument, value).await
            }
            Endpoint::Apps => self.apps(&query),
            Endpoint::App if deletes => self.end_app(caller, argument, &head.headers, body).await,
            Endpoint::App => self.attach(caller, argument, &head.headers, body).await,
            Endpoint::AppCheck => {
                self.report_check(caller, &argument, &query, &head.headers, body)
                    .await
            }
            Endpoint::AppQuorum => self.check_quorum(&argument, &head.headers).await,
            Endpoint::AppHealth => self.report_app(caller, argument, &head.headers, body).await,
            Endpoint::DrainApp => {
                self.confirm_own_attachment(caller, &argument)?;
                self.drain_app(argument, !deletes).await
            }
            Endpoint::Drain => self.drain_member(!deletes, &query).await,
            Endpoint::Services => self.services(Form::All, &query).await,
            Endpoint::Service => self.services(Form::One(argument), &query).await,
            Endpoint::PrometheusTargets => self.services(Form::Prometheus, &query).await,
            Endpoint::Call => {
                let clock = ClientClock::of(&head.headers)?;
                self.call(caller, (&argument, &second), &query, clock, body)
                    .await
            }
            Endpoint::Inbox => self.inbox(&argument, &query, &head).await,
            Endpoint::Begin => self.begin_call(caller, &argument).await,
            Endpoint::Answered => self.answer_call(caller, &argument, &query, body).await,
            Endpoint::Ledgers => self.left_ledgers(caller, &query).await,
            Endpoint::WriteLedger => {
                self.write_ledger(caller, &argument, &query, &head.headers, body)
                    .await
            }
            Endpoint::Ledger if deletes => self.drop_ledger(&argument, &second, &query).await,
            Endpoint::Ledger => self.ledger(&argument, &second, &query).await,
            Endpoint::Locks => self.locks().await,
            Endpoint::Lock if posts => self.acquire_lock(&argument, &query, &head).await,
            Endpoint::Lock if deletes => self.revoke_lock(caller, &argument, &query).await,
            Endpoint::Lock => self.show_lock(&argument).await,
            Endpoint::LockLedger => {
                self.lock_ledger(&head.method, &argument, &query, body)
                    .await
            }
            Endpoint::LockWaiters => self.lock_waiters(&argument).await,
            Endpoint::LockValue => self.publish_lock(&argument, &query, body).await,
            Endpoint::LockFailure => self.fail_lock(&argument, &query, &head.headers, body).await,
            Endpoint::Failover => {
                self.propose_failover(&argument, &query, &head.headers, body)
                    .await
            }
            Endpoint::PauseLock => self.pause_lock(caller, &argument, &query, deletes).await,
            Endpoint::MoveLock => self.move_lock(caller, &argument, &query).await,
            Endpoint::Run if posts => {
                self.begin_run(caller, &argument, &query, &head.headers)
                    .await
            }
            Endpoint::Run => self.end_run(&argument, &query).await,
            Endpoint::MissedRun => {
                let lock = RunOf::Lock(crate::api::request::query::name("lock name", &argument)?);
                self.record_missed_run(caller, lock, &head.headers, body)
                    .await
            }
            Endpoint::MissedWorker => {
                let group = RunOf::Group(shards::group_name(&argument)?);
                self.record_missed_run(caller, group, &head.headers, body)
                    .await
            }
            Endpoint::LostLock => self.record_lost_lock(&argument, &query),
            Endpoint::LostShards => self.record_lost_shards(&argument, &query),
            Endpoint::FailShards => {
                self.fail_shards(&argument, &query, &head.headers, body)
                    .await
            }
            Endpoint::ShardGroups => self.shard_groups().await,
            Endpoint::ShardGroup if posts => self.join_group(&argument, &query, &head, body).await,
            Endpoint::ShardGroup => self.shard_table(&argument, &query).await,
            Endpoint::ReleaseShards => {
                self.release_shards(&argument, &query, &head.headers, body)
                    .await
            }
            Endpoint::LeaveGroup => self.leave_group(&argument, &query).await,
            Endpoint::Join => {
                let seeds = self.seeds(&head.headers, body).await?;
                self.features.cluster.join(seeds).await?;
                self.status(StatusCode::ACCEPTED)
            }
            Endpoint::Leave => self.leave().await,
            Endpoint::Recover => {
                let wait = agreed::recovery_wait(&query)?;
                let survivors = self.survivors(&head.headers, body).await?;
                let cluster = &self.features.cluster;
                cluster.recover(survivors, wait.unwrap_or_default()).await?;
                self.record_operation(caller, Operation::ClusterRecovered, None)
                    .await;
                self.status(StatusCode::ACCEPTED)
            }
            Endpoint::Downgrade if deletes => self.cancel_downgrade().await,
            Endpoint::Downgrade => self.downgrade(&query).await,
            Endpoint::Reload => {
                let names = self.features.control.reload().await?;
                let restart_needed = names.into_iter().map(str::to_owned).collect();
                json(StatusCode::OK, &Reloaded { restart_needed })
            }
            Endpoint::Keys if posts => self.add_key(&head.headers, body).await,
            Endpoint::Keys => self.keys().await,
            Endpoint::Key if deletes => self.remove_key(&argument, &query).await,
            Endpoint::Key => self.spread_key(&argument).await,
            Endpoint::PrimaryKey => self.use_key(caller, &argument).await,
            Endpoint::Description => Ok(whole(
                StatusCode::OK,
                "application/json",
                Bytes::from_static(DESCRIPTION.as_bytes()),
            )),
            Endpoint::Metrics => Ok(self.metrics(&head.headers)),
            Endpoint::Healthz => self.healthz(),
            Endpoint::Readyz => self.readyz(),
        }
    }

    /// Records in the history who has done this. `member` is the one that it was done to.
    async fn record_operation(&self, caller: &Caller, operation: Operation, member: Option<&str>) {
        let user = self.user_of(caller).await;
        self.features
            .history
            .record_operation(operation, member, user)
            .await;
    }

    /// The core's error does not say why there is no coordinator, and the advice depends on that.
    fn cluster_problem(&self, error: CommandError) -> ApiError {
        match error == CommandError::Ask(AskError::NoCoordinator) {
            true => self.no_coordinator(None),
            false => error.into(),
        }
    }
}

/// Tells browsers not to load the response into other sites, or to guess its content type.
pub(super) fn add_browser_protections(headers: &mut HeaderMap) {
    headers.insert(
        "cross-origin-resource-policy",
        HeaderValue::from_static("same-origin"),
    );
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
}

fn is_begin_or_answer(path: &str) -> bool {
    let rest = path.strip_prefix("/v1/inbox/");
    rest.is_some_and(|rest| rest.contains('/'))
}

fn is_change(method: &Method) -> bool {
    *method != Method::GET && *method != Method::HEAD
}

fn no_parameters(query: &[(String, String)]) -> Result<()> {
    match query.first() {
        None => Ok(()),
        Some((key, _)) => {
            let detail = format!("this route takes no parameters; remove {key:?}");
            Err(ApiError::invalid(detail))
        }
    }
}

fn is_check_result(path: &str) -> bool {
    let rest = path
        .strip_prefix("/v1/apps/")
        .and_then(|rest| rest.split_once('/'));
    rest.is_some_and(|(_, route)| route == "check")
}
