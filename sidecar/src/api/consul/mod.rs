//! Consul's read API, for programs that discover services through it. It has a listener and a
//! thread of its own.

mod documents;
mod query;
mod routes;

use std::convert::Infallible;
use std::io;
use std::net::TcpStream;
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
use smol::future::or;
use smol_hyper::rt::FuturesIo;

use self::query::{Query, Refusal};
use self::routes::Route;
use super::http::{self, HttpListener};
use super::routes::add_browser_protections;
use super::timer::HeadTimer;
use crate::connection::Connection;
use crate::directory::Directory;
use crate::worker::{Worker, serve_connections};

/// The most connections. Prometheus keeps one open for each service.
const CONNECTIONS: usize = 4096;

/// How long a connection may be idle, and how long it may take to send the request headers.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);

/// The size limit of the request line and headers.
const HEAD_BYTES: usize = 16 * 1024;

pub(crate) struct Consul {
    /// The cluster's name is that of the datacenter.
    pub(crate) identity: Identity,
    pub(crate) hosts: Vec<String>,
    pub(crate) directory: Arc<Directory>,
}

impl Consul {
    /// Serves until the result is dropped.
    pub(crate) fn start(self, listener: HttpListener) -> io::Result<Worker> {
        Worker::start("muster-consul", async move || {
            serve_connections(&listener.inner, CONNECTIONS, async |stream| {
                self.serve(stream).await
            })
            .await;
        })
    }

    async fn serve(&self, stream: Connection<TcpStream>) {
        let service = service_fn(async |request: Request<Incoming>| {
            Ok::<_, Infallible>(self.respond(&request.into_parts().0).await)
        });
        let connection = http1::Builder::new()
            .timer(HeadTimer::default())
            .header_read_timeout(HEAD_TIMEOUT)
            .max_buf_size(HEAD_BYTES)
            .serve_connection(FuturesIo::new(stream), service);
        // An error ends only this connection.
        let _ = connection.await;
    }

    pub(crate) async fn respond(&self, head: &Parts) -> Response<Full<Bytes>> {
        let mut response = self
            .answer(head)
            .await
            .unwrap_or_else(|Refusal(status, text)| {
                with_body(
                    status,
                    "text/plain; charset=utf-8",
                    format!("{text}\n").into(),
                )
            });
        add_browser_protections(response.headers_mut());
        let status = response.status();
        let class =
            usize::from(status.is_client_error()) + 2 * usize::from(status.is_server_error());
        self.directory.counters.consul[class].increment();
        response
    }

    async fn answer(&self, head: &Parts) -> Result<Response<Full<Bytes>>, Refusal> {
        http::check(head, &self.hosts)
            .map_err(|problem| Refusal(problem.status(), problem.into_detail()))?;
        if head.method != Method::GET && head.method != Method::HEAD {
            let text = "this is Muster, which serves Consul's API read-only; register a service with \
                        `muster attach --port` or in the agent's configuration";
            return Err(Refusal(StatusCode::METHOD_NOT_ALLOWED, text.to_owned()));
        }
        let route = Route::parse(head.uri.path())?;
        let query = Query::parse(
            head.uri.query().unwrap_or_default(),
            self.identity.cluster.as_str(),
        )?;
        if let Some(known) = query.index {
            let changed = self
                .directory
                .until(|snapshot| route.index(snapshot) != Some(known));
            or(changed, async { _ = Timer::after(query.wait).await }).await;
        }
        let snapshot = self.directory.snapshot();
        let document = route.answer(&query, &snapshot, &self.identity)?;
        let mut response = with_body(StatusCode::OK, "application/json", document);
        if let Some(index) = route.index(&snapshot) {
            let has_leader = if snapshot.coordinator.is_some() {
                "true"
            } else {
                "false"
            };
            let headers = response.headers_mut();
            headers.insert("x-consul-index", index.into());
            headers.insert("x-consul-knownleader", HeaderValue::from_static(has_leader));
            headers.insert("x-consul-lastcontact", HeaderValue::from_static("0"));
        }
        Ok(response)
    }
}

fn with_body(status: StatusCode, media_type: &'static str, body: Vec<u8>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}
