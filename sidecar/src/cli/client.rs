//! The client of release 0.1, as a wrapper around [`muster_client`].

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use muster_client::{AsyncAttached, AsyncClient, AttachmentState, Error, Events, News, operations};
pub use muster_client::{Attempt, percent_encoded};
use muster_swim::Key;
use smol::Async;

use super::sse;
use crate::shapes;

/// A failure to reach the agent, or an error that it returned.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No agent could be reached at any of the paths that were tried.
    #[error("no agent responds: {}", .0.iter().map(Attempt::to_string).collect::<Vec<_>>().join("; "))]
    NoAgent(Vec<Attempt>),
    /// The request could not be sent, or the connection closed before the response was complete.
    #[error("the connection to the agent at {} failed: {reason}", .socket.display())]
    Broken {
        /// The path of the socket.
        socket: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The agent accepted the connection but did not respond in time.
    #[error("{}", Error::Silent { socket: socket.clone(), waited: *waited })]
    Silent {
        /// The path of the socket.
        socket: PathBuf,
        /// How long the client waited.
        waited: Duration,
    },
    /// The agent rejected the request.
    #[error("{}", Error::Refused(.0.clone()))]
    Refused(Box<shapes::Problem>),
    /// The response is not what this version of the client expects.
    #[error("cannot read the response of the agent at {}: {reason}", .socket.display())]
    Unreadable {
        /// The path of the socket.
        socket: PathBuf,
        /// What is wrong with the response.
        reason: String,
    },
}

impl ClientError {
    fn new(socket: &Path, error: Error) -> ClientError {
        match error {
            Error::NoAgent(attempts) => ClientError::NoAgent(attempts),
            Error::Broken { socket, reason } => ClientError::Broken { socket, reason },
            Error::Silent { socket, waited } => ClientError::Silent { socket, waited },
            Error::Refused(problem)
            | Error::OtherVersion {
                problem: Some(problem),
                ..
            } => ClientError::Refused(problem),
            Error::NotMuster { socket, reason } | Error::OtherVersion { socket, reason, .. } => {
                ClientError::Unreadable { socket, reason }
            }
            Error::Invalid(_) | Error::System { .. } => ClientError::Broken {
                socket: socket.to_owned(),
                reason: error.to_string(),
            },
        }
    }
}

/// A client for one agent. Each request uses its own connection.
#[derive(Clone, Debug)]
pub struct Client(AsyncClient);

/// Generates the methods that send one request and return its response.
macro_rules! requests {
    ($($(#[$doc:meta])+ fn $name:ident($($argument:ident: $kind:ty),*) -> $answer:ty;)+) => {$(
        $(#[$doc])+
        pub async fn $name(&self, $($argument: $kind),*) -> Result<$answer, ClientError> {
            self.convert(self.0.$name($($argument),*).await)
        }
    )+};
}

impl Client {
    /// Finds the agent at `socket`, or else at the first default path where one is listening.
    pub fn find(socket: Option<&Path>) -> Result<Client, ClientError> {
        match muster_client::Client::find_ignoring_variable(socket.map(Path::to_owned)) {
            Ok(client) => Ok(Client(client.into())),
            Err(error) => Err(ClientError::new(socket.unwrap_or(Path::new("")), error)),
        }
    }

    /// Creates a client for this socket, without checking that an agent is listening.
    pub fn at(socket: PathBuf) -> Client {
        Client(AsyncClient::at(socket))
    }

    /// Sets the timeout of each request.
    #[must_use]
    pub fn with_patience(self, timeout: Duration) -> Client {
        Client(self.0.with_timeout(timeout))
    }

    /// The path of the agent's socket.
    pub fn socket(&self) -> &Path {
        self.0.socket()
    }

    requests! {
        /// `GET /readyz`. The error explains why the member is not ready.
        fn ready() -> ();
        /// `GET /v1/members/{name}`.
        fn member(name: &str) -> shapes::Member;
        /// `GET /v1/members/{name}/evidence`.
        fn evidence(name: &str) -> shapes::Evidence;
        /// `GET /v1/coordinator`, which waits up to `wait` for one to be elected.
        fn coordinator(wait: Option<Duration>) -> shapes::Coordinator;
        /// `DELETE /v1/members/{name}`.
        fn remove(name: &str, force: bool) -> shapes::Removed;
        /// `POST /v1/recover`.
        fn recover(survivors: &[String]) -> ();
        /// `GET /v1/ring`.
        fn ring() -> shapes::Rings;
        /// `POST /v1/join`.
        fn join(seeds: &[String]) -> ();
        /// `POST /v1/leave`.
        fn leave() -> ();
        /// `DELETE /v1/apps/{app}`.
        fn end_app(app: &str, ended: &shapes::Ended) -> ();
        /// `GET /v1/keys`.
        fn keys() -> shapes::Keys;
        /// `PUT /v1/keys/{id}`.
        fn spread_key(id: &str) -> shapes::Keys;
        /// `PUT /v1/keys/{id}/primary`.
        fn use_key(id: &str) -> shapes::Keys;
        /// `DELETE /v1/keys/{id}`. Without `grace`, the agent uses its default.
        fn remove_key(id: &str, grace: Option<Duration>, force: bool) -> shapes::Keys;
    }

    /// `GET /v1/status`.
    pub async fn status(&self) -> Result<shapes::Status, ClientError> {
        self.convert(self.0.ask(&operations::status()).await)
    }

    /// `GET /v1/members`, with these query parameters.
    pub async fn members(
        &self,
        filter: &[(String, String)],
    ) -> Result<shapes::Members, ClientError> {
        let filter: Vec<(&str, &str)> = filter.iter().map(|(k, v)| (&**k, &**v)).collect();
        self.convert(self.0.members(&filter).await)
    }

    /// The agent's own member.
    pub async fn myself(&self) -> Result<shapes::Member, ClientError> {
        self.member(&self.status().await?.name).await
    }

    /// The current end of the agent's event stream.
    pub async fn cursor(&self) -> Result<String, ClientError> {
        let only_self = [("name".to_owned(), self.status().await?.name)];
        Ok(self.members(&only_self).await?.cursor)
    }

    /// `PUT /v1/tags/{key}`.
    pub async fn set_tag(&self, key: &str, value: &str) -> Result<(), ClientError> {
        self.convert(self.0.set_tag(key, value).await.map(drop))
    }

    /// `DELETE /v1/tags/{key}`.
    pub async fn remove_tag(&self, key: &str) -> Result<(), ClientError> {
        self.convert(self.0.remove_tag(key).await.map(drop))
    }

    /// `POST /v1/keys`. Without a key, the agent generates one.
    pub async fn add_key(&self, key: Option<&Key>) -> Result<shapes::Keys, ClientError> {
        let key = key.map(Key::reveal);
        self.convert(self.0.add_key(key.as_ref().map(|key| key.as_str())).await)
    }

    /// `POST /v1/apps/{app}`. The app is attached until the handle is dropped.
    pub async fn attach(&self, app: &str) -> Result<AttachedApp, ClientError> {
        self.convert(self.0.attach(app, None).await.map(AttachedApp::new))
    }

    /// `GET /v1/events`: the events after the cursor `since`, or else from now on. If `types` is
    /// empty, all types are included.
    pub async fn events(
        &self,
        since: Option<&str>,
        types: &[String],
    ) -> Result<EventStream, ClientError> {
        let (socket, waited) = (self.socket().to_owned(), self.0.timeout());
        let types: Vec<&str> = types.iter().map(String::as_str).collect();
        let subscribe = async {
            let events = muster_client::Client::at(&socket).watch(since, &types)?;
            let descriptor = events.as_fd().try_clone_to_owned().and_then(Async::new);
            let mut subscription = Subscription {
                descriptor: descriptor.map_err(poll_error)?,
                events,
            };
            // Wait for the agent to accept the request, so that no later event is missed.
            let first = subscription.wait(Events::is_connected).await?;
            Ok(EventStream {
                socket: socket.clone(),
                subscription: Some(subscription),
                first,
            })
        };
        let timeout = async {
            smol::Timer::after(waited).await;
            let socket = socket.clone();
            Err(Error::Silent { socket, waited })
        };
        self.convert(smol::future::or(subscribe, timeout).await)
    }

    fn convert<T>(&self, result: Result<T, Error>) -> Result<T, ClientError> {
        result.map_err(|error| ClientError::new(self.socket(), error))
    }
}

/// The events of an agent. The stream does not reconnect.
pub struct EventStream {
    socket: PathBuf,
    subscription: Option<Subscription>,
    /// An item that arrived together with the response header.
    first: Option<News>,
}

impl EventStream {
    /// Waits for the next event. Returns `None` once the agent has ended the stream.
    pub async fn next(&mut self) -> Option<Result<sse::Message, ClientError>> {
        let news = match self.first.take() {
            Some(news) => Ok(Some(news)),
            None => self.subscription.as_mut()?.wait(|_| false).await,
        };
        let error = match news {
            Ok(Some(News::Event(message))) => return Some(Ok(message)),
            Ok(Some(News::Lost(error))) => error,
            Ok(Some(News::Back) | None) => None,
            Err(error) => Some(error),
        };
        self.subscription = None;
        error.map(|error| Err(ClientError::new(&self.socket, error)))
    }
}

/// Polls [`Events`], because `AsyncEvents` cannot wait for the response header alone.
struct Subscription {
    events: Events,
    descriptor: Async<OwnedFd>,
}

impl Subscription {
    /// Waits for the next item, or returns `None` as soon as `is_done` holds.
    async fn wait(&mut self, is_done: fn(&Events) -> bool) -> Result<Option<News>, Error> {
        loop {
            let news = self.events.try_next()?;
            if news.is_some() || is_done(&self.events) {
                return Ok(news);
            }
            self.descriptor.readable().await.map_err(poll_error)?;
        }
    }
}

fn poll_error(error: io::Error) -> Error {
    let what = "poll the event stream";
    Error::System { what, error }
}

/// An app that is attached until this handle is dropped.
pub struct AttachedApp {
    attachment: u64,
    attached: Option<AsyncAttached>,
}

impl AttachedApp {
    fn new(attached: AsyncAttached) -> AttachedApp {
        AttachedApp {
            attachment: attached.attachment(),
            attached: Some(attached),
        }
    }

    /// The number of the attachment.
    pub fn attachment(&self) -> u64 {
        self.attachment
    }

    /// Waits until the app has ended or the agent is gone. It is safe to cancel and call again.
    pub async fn ended(&mut self) {
        if let Some(attached) = &mut self.attached {
            // An error also means that the app is no longer attached.
            let _ = attached.changed(AttachmentState::Attached).await;
        }
        // The caller may now attach the app again, so the handle must stop trying to.
        self.attached = None;
    }
}
