//! The services that are registered through Consul's API. No connection holds them, so they are
//! stored. A change is published immediately, and acknowledged when it is on disk.

mod entries;
mod file;
mod write;

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use smol::Timer;
use smol::channel::{Sender, bounded};
use smol::lock::{Mutex, Semaphore};

use self::entries::Entries;
use self::file::{Contents, File};
pub(crate) use self::write::{Write, WriteError};
use super::{Detached, ServiceFailure, Services};
use crate::access::CONSUL_HTTP;
use crate::agent::state_file::Location;

/// The interval of [`Entries::review`].
const REVIEW: Duration = Duration::from_secs(1);

/// The most changes that wait for the disk.
const WAITING: usize = 256;

/// A change from another thread, and a channel for its result.
pub(crate) type WriteRequest = (Write, Sender<Result<(), WriteError>>);

pub(super) struct Registry {
    /// It is never held while the disk or the resolver works.
    entries: Mutex<Entries>,
    file: File,
    /// Whether [`Registry::keep`] runs. An agent without registrations needs no timer.
    is_kept: Cell<bool>,
}

/// The file as it was at the start.
pub(super) struct Saved {
    file: File,
    contents: Contents,
}

impl Saved {
    pub(super) fn read(location: Location<'_>) -> io::Result<Saved> {
        File::open(location).map(|(file, contents)| Saved { file, contents })
    }
}

impl Registry {
    pub(super) fn start(services: &Services, saved: Saved) -> Rc<Registry> {
        let Saved { file, contents } = saved;
        let has_services = !contents.services.is_empty();
        let registry = Rc::new(Registry {
            entries: Mutex::new(Entries::new(services, contents)),
            file,
            is_kept: Cell::new(false),
        });
        if has_services {
            registry.start_keeping(services);
        }
        registry
    }

    fn start_keeping(self: &Rc<Registry>, services: &Services) {
        if !self.is_kept.replace(true)
            && let Some(task) = services
                .handle
                .spawn(Rc::clone(self).keep(services.clone()))
        {
            task.detach();
        }
    }

    async fn keep(self: Rc<Registry>, services: Services) {
        loop {
            let has_changed = self.entries.lock().await.review(&services).await;
            // After a failed write, a restart would undo changes that are in effect.
            if (has_changed || self.file.has_failed())
                && let Err(error) = self.store().await
                && has_changed
            {
                tracing::warn!(%error, "services-not-stored");
            }
            Timer::after(REVIEW).await;
        }
    }

    pub(super) async fn has(&self, app: &str) -> bool {
        self.entries.lock().await.has(app)
    }

    pub(super) async fn forget_ended(
        &self,
        services: &Services,
        app: &str,
    ) -> Result<(), ServiceFailure> {
        self.entries.lock().await.forget_ended(services, app);
        let stored = self.write_file().await;
        stored.map_err(|error| ServiceFailure::EndNotStored(self.file.path.clone(), error))
    }

    /// For a client of the socket. It does nothing for an app that is not registered here.
    pub(super) async fn set_maintenance(
        self: Rc<Registry>,
        services: &Services,
        app: Option<String>,
        is_on: bool,
    ) -> Result<(), ServiceFailure> {
        let (own, write) = (
            services.clone(),
            Write::Maintenance {
                app,
                reason: is_on.then(String::new),
            },
        );
        let mut task = Detached(
            services
                .handle
                .spawn(async move { self.write(&own, write).await }),
        );
        if let Some(task) = &mut task.0
            && let Err(error @ WriteError::Storage(..)) = task.await
        {
            return Err(ServiceFailure::MaintenanceNotStored(error.to_string()));
        }
        Ok(())
    }

    /// For a client of Consul's API.
    async fn write_if_granted(&self, services: &Services, write: Write) -> Result<(), WriteError> {
        let missing = {
            let entries = self.entries.lock().await;
            entries.missing_right(&write, &services.rules.get().lists.rights)
        };
        if let Some(name) = missing {
            let right = format!("service:{name}");
            tracing::warn!(right, user = CONSUL_HTTP, "right-refused");
            return Err(WriteError::NoRight(right));
        }
        self.write(services, write).await
    }

    async fn write(&self, services: &Services, write: Write) -> Result<(), WriteError> {
        if let Write::Register { spec, .. } = &write {
            services.admit(&spec.checks, None).await?;
        } else if let Write::RegisterCheck { check, .. } = &write {
            services.admit(std::slice::from_ref(check), None).await?;
        }
        let is_heartbeat = matches!(write, Write::Heartbeat { .. });
        self.entries.lock().await.apply(services, write).await?;
        if is_heartbeat {
            Ok(())
        } else {
            self.store().await
        }
    }

    async fn store(&self) -> Result<(), WriteError> {
        let stored = self.write_file().await;
        stored.map_err(|error| WriteError::Storage(self.file.path.clone(), error))
    }

    async fn write_file(&self) -> io::Result<()> {
        let current = async { self.entries.lock().await.contents() };
        self.file.store(current).await
    }
}

impl Services {
    /// Lets another thread change the registry. A change finishes even if its client disconnects.
    pub(crate) fn accept_writes(&self) -> Sender<WriteRequest> {
        let (sender, requests) = bounded::<WriteRequest>(1);
        let (services, registry) = (self.clone(), self.state().registry.clone());
        let serve = async move {
            let (registry, turns) = (registry?, Arc::new(Semaphore::new(WAITING)));
            while let Ok((write, answer)) = requests.recv().await {
                registry.start_keeping(&services);
                let (own, registry, turn) = (
                    services.clone(),
                    Rc::clone(&registry),
                    turns.try_acquire_arc(),
                );
                let work = async move {
                    let result = match turn.is_some() || matches!(write, Write::Heartbeat { .. }) {
                        true => registry.write_if_granted(&own, write).await,
                        false => Err(WriteError::Busy),
                    };
                    let _ = answer.try_send(result);
                };
                services.handle.spawn(work)?.detach();
                smol::future::yield_now().await;
            }
            Some(())
        };
        if let Some(task) = self.handle.spawn(serve) {
            task.detach();
        }
        sender
    }
}
