//! Consul's API, for programs that discover and register services through it. It has a listener and
//! a thread of its own.

mod answers;
mod documents;
mod filter;
mod near;
mod own_checks;
mod query;
mod routes;
mod store_users;
mod writes;

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use muster_swim::Identity;
use smol::Timer;
use smol::channel::{Sender, bounded};
use smol::future::or;

use self::answers::{Answer, Answers};
use self::query::{Query, Refusal};
use self::routes::{AgentRoute, Route};
pub(crate) use self::writes::ConsulWrites;
use super::listener::hyper_io::HyperIo;
use super::listener::tcp::{self, HttpListener};
use super::listener::timer::HeadTimer;
use super::routes::add_browser_protections;
use super::shared_answers::SharedAnswers;
use crate::access::CurrentRules;
use crate::catalog::{RoundTrips, SharedCatalog, Snapshot};
use crate::connection::Connection;
use crate::listener_thread::{ListenerThread, serve_connections};

/// The most connections. Prometheus keeps one open for each service.
const CONNECTIONS: usize = 4096;

/// How long a connection may be idle, and how long it may take to send the request headers.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);

/// The size limit of the request line and headers.
const HEAD_BYTES: usize = 16 * 1024;

pub(crate) struct Consul {
    /// The cluster's name is that of the datacenter.
    pub(crate) identity: Identity,
    /// Takes a channel for the answer: whether the coordinator has confirmed the latest view.
    pub(crate) confirmations: Sender<Sender<bool>>,
    pub(crate) writes: ConsulWrites,
    pub(crate) rules: CurrentRules,
    pub(crate) catalog: Arc<SharedCatalog>,
    pub(crate) answers: ConsulAnswers,
}

/// The answers that requests are waiting for or sending.
#[derive(Default)]
pub(crate) struct ConsulAnswers(SharedAnswers<Version, Result<Answer, Refusal>>);

/// The revision of the catalog, and the round-trip times if the answer is sorted by them.
type Version = (u64, Option<Arc<RoundTrips>>);

impl Consul {
    /// Serves until the result is dropped.
    pub(crate) fn start(self, listener: HttpListener) -> io::Result<ListenerThread> {
        ListenerThread::start("muster-consul", async move || {
            let hosts = &self.catalog.counters.consul_hosts;
            serve_connections(&listener.inner, CONNECTIONS, hosts, async |stream| {
                self.serve(stream).await
            })
            .await;
        })
    }

    async fn serve(&self, stream: Connection<TcpStream>) {
        let Ok(caller) = stream.socket().peer_addr() else {
            return;
        };
        let service = service_fn(async |request: Request<Incoming>| {
            let (head, body) = request.into_parts();
            if store_users::needs_store(head.uri.path()) && self.check_headers(&head).is_ok() {
                store_users::record(&self.catalog.store_users, &head, caller).await;
            }
            let is_read = matches!(head.method, Method::GET | Method::HEAD)
                && writes::route(head.uri.path()).is_none();
            Ok::<_, Infallible>(match is_read {
                true => self.respond(&head).await,
                false => self.finish(self.write(&head, body, caller.ip().to_canonical()).await),
            })
        });
        let connection = http1::Builder::new()
            // Some clients compare the names of headers with Go's spelling.
            .title_case_headers(true)
            .timer(HeadTimer::default())
            .header_read_timeout(HEAD_TIMEOUT)
            .max_buf_size(HEAD_BYTES)
            .serve_connection(HyperIo(stream), service);
        // An error ends only this connection.
        let _ = connection.await;
    }

    pub(crate) async fn respond(&self, head: &Parts) -> Response<Full<Bytes>> {
        self.finish(self.answer(head).await)
    }

    async fn write(
        &self,
        head: &Parts,
        body: Incoming,
        caller: IpAddr,
    ) -> Result<Response<Full<Bytes>>, Refusal> {
        self.check_headers(head)?;
        let rules = self.rules.get();
        let subnets = &rules.lists.consul_write_from;
        self.writes.serve(head, body, caller, subnets).await?;
        Ok(with_body(StatusCode::OK, None, Bytes::new()))
    }

    /// Clients compare the texts of some refusals with Consul's, which have no line end.
    fn finish(&self, result: Result<Response<Full<Bytes>>, Refusal>) -> Response<Full<Bytes>> {
        let mut response = result.unwrap_or_else(|Refusal(status, text)| {
            with_body(status, Some("text/plain; charset=utf-8"), text.into())
        });
        add_browser_protections(response.headers_mut());
        let status = response.status();
        let class =
            usize::from(status.is_client_error()) + 2 * usize::from(status.is_server_error());
        self.catalog.counters.consul[class].increment();
        response
    }

    fn check_headers(&self, head: &Parts) -> Result<(), Refusal> {
        tcp::check(head, &self.rules.get().lists.http_hosts)
            .map_err(|error| Refusal(error.status(), error.into_detail()))
    }

    async fn answer(&self, head: &Parts) -> Result<Response<Full<Bytes>>, Refusal> {
        self.check_headers(head)?;
        let route = Route::parse(head.uri.path())?;
        let query = Query::parse(
            head.uri.query().unwrap_or_default(),
            self.identity.cluster.as_str(),
            &route,
        )?;
        let shared = self
            .answers
            .0
            .join(format!("{route:?} {:?}", query.selection()));
        if let Some(known) = query.index {
            let changed = self
                .catalog
                .until(|snapshot| route.index(snapshot) != Some(known));
            or(changed, async { _ = Timer::after(query.wait).await }).await;
        }
        if let (Some(known), Route::Agent(AgentRoute::Service(_))) = (&query.hash, &route) {
            let changed = self.catalog.until(|snapshot| {
                let answer = self.answer_from(snapshot, &route, &query);
                !answer.is_ok_and(|answer| answer.header.is_some_and(|(_, hash)| hash == *known))
            });
            or(changed, async { _ = Timer::after(query.wait).await }).await;
        }
        if query.is_consistent && route.index(&self.catalog.snapshot()).is_some() {
            self.confirm_view().await?;
        }
        // A reload may have removed the host name while this request waited.
        self.check_headers(head)?;
        let snapshot = self.catalog.snapshot();
        let round_trips = query
            .near
            .as_ref()
            .map(|_| Arc::clone(&self.catalog.round_trips()));
        let render = async { self.answer_from(&snapshot, &route, &query) };
        // This member's checks change without a new revision.
        let answer = match matches!(
            route,
            Route::Agent(
                AgentRoute::Checks | AgentRoute::HealthById(_) | AgentRoute::HealthByName(_)
            )
        ) {
            true => render.await?,
            false => shared.get((snapshot.revision, round_trips), render).await?,
        };
        let body = shared.keep_while_sending(answer.body);
        let mut response = with_body(answer.status, answer.media_type, body);
        if let Some((name, Ok(value))) = answer.header.map(|(name, value)| (name, value.try_into()))
        {
            response.headers_mut().insert(name, value);
        }
        if let Some(index) = route.index(&snapshot) {
            let has_leader = if snapshot.coordinator.is_some() {
                "true"
            } else {
                "false"
            };
            let consistency = if query.is_consistent {
                "consistent"
            } else {
                "stale"
            };
            let headers = response.headers_mut();
            headers.insert("x-consul-index", index.into());
            for (name, value) in [
                ("x-consul-knownleader", has_leader),
                ("x-consul-lastcontact", "0"),
            ] {
                headers.insert(name, HeaderValue::from_static(value));
            }
            headers.insert(
                "x-consul-effective-consistency",
                HeaderValue::from_static(consistency),
            );
        }
        Ok(response)
    }

    fn answer_from(
        &self,
        snapshot: &Snapshot,
        route: &Route,
        query: &Query,
    ) -> Result<Answer, Refusal> {
        let round_trips = Arc::clone(&self.catalog.round_trips());
        let answers = Answers {
            query,
            snapshot,
            me: &self.identity,
            round_trips: &round_trips,
            own_checks: &self.catalog.own_checks(),
        };
        answers.to(route)
    }

    async fn confirm_view(&self) -> Result<(), Refusal> {
        let (answer, answered) = bounded(1);
        if self.confirmations.send(answer).await.is_ok() && answered.recv().await == Ok(true) {
            return Ok(());
        }
        let text = "No cluster leader: the coordinator did not confirm the latest view; retry, or \
                    omit `consistent` to read this agent's own view";
        Err(Refusal(StatusCode::INTERNAL_SERVER_ERROR, text.to_owned()))
    }
}

fn with_body(
    status: StatusCode,
    media_type: Option<&'static str>,
    body: Bytes,
) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status;
    let header = media_type.map(|media_type| (CONTENT_TYPE, HeaderValue::from_static(media_type)));
    response.headers_mut().extend(header);
    response
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;
    use crate::catalog::sample;

    #[test]
    fn equal_queries_share_a_body_until_the_catalog_changes() {
        let consul = Consul {
            identity: sample::identity(),
            confirmations: bounded(1).0,
            writes: ConsulWrites::new(bounded(1).0),
            rules: CurrentRules::default(),
            catalog: sample::catalog(&[("web", 3)]),
            answers: ConsulAnswers::default(),
        };
        let get = |query: &str| {
            let request = Request::get(format!("/v1/health/service/web?{query}"));
            let (head, ()) = request
                .header("host", "127.0.0.1")
                .body(())
                .unwrap()
                .into_parts();
            let mut body = smol::block_on(consul.respond(&head)).into_body();
            smol::block_on(body.frame())
                .unwrap()
                .unwrap()
                .into_data()
                .unwrap()
        };
        let first = get("");
        assert_eq!(get("index=0&wait=1ms").as_ptr(), first.as_ptr());
        assert_eq!(get("tag=unknown"), "[]");
        consul
            .catalog
            .update(|snapshot| drop(snapshot.set_endpoints("web", None, None)));
        assert_eq!(get(""), "[]");
    }
}
