//! This member's services, and the shared catalog.
//!
//! `checks` runs the health checks, `configured` keeps the services of the settings registered,
//! `drain` stores whether the member is drained, and `members` copies the members to the catalog.

mod checks;
mod configured;
mod drain;
mod members;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use muster_swim::{AppError, CatalogState, Node, ServiceError, ServiceUpdate, Time};
use smol::Task;
use smol::channel::{Receiver, Sender, bounded};

use self::checks::{Checks, Plan};
use self::configured::Configured;
pub(crate) use self::drain::Drain;
use self::members::Members;
use super::apps::{AppSnapshot, attached, fit_note};
use crate::agent::command::{Attached, CommandError};
use crate::agent::handle::{Feature, Handle};
use crate::agent::sockets::own_addresses;
use crate::probe::Finding;
use crate::service::{Host, Origin, Probe, ServiceSpec};
use crate::settings::Settings;

/// How many reported results may wait for their checker.
const QUEUED_REPORTS: usize = 16;

/// Why a request about a service failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServiceFailure {
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    // The wrappers of release 0.5 recognize it by the words after the address.
    #[error(
        "the check would connect to {0}, which is not an address of this host; let `muster attach` \
         run it, report its results with `check.reported`, or define the service in the agent's \
         configuration"
    )]
    ForeignAddress(IpAddr),
    #[error("{0:?} has no check that its client runs; attach it with `check.reported`")]
    NotReported(String),
    #[error("cannot store the drain state in {}: {}; nothing was changed", .0.display(), .1)]
    Storage(PathBuf, io::Error),
}

/// A registered service, which is checked until this is dropped.
#[derive(Debug)]
pub(crate) struct Serving {
    pub(crate) attached: Attached,
    pub(crate) checks: Option<Checks>,
}

/// The state of this feature.
#[derive(Default)]
struct Services {
    /// What the shared catalog has.
    state: CatalogState,
    members: Members,
    /// Whether the endpoints end with the agent, as those of an embedding program do.
    is_embedded: bool,
    drain_file: Option<Arc<drain::File>>,
    configured: Option<Configured>,
    /// Where the results of the checks that clients run go, by app.
    reports: BTreeMap<String, Sender<Finding>>,
}

impl Feature for Services {
    /// Copies the node's changes to the shared catalog.
    fn deliver(&mut self, handle: &Handle) {
        let updates = std::iter::from_fn(|| handle.change(Node::poll_service_update));
        let (updates, state): (Vec<_>, _) = (updates.collect(), handle.read(Node::catalog_state));
        if !updates.is_empty() || state != self.state {
            self.state = state;
            handle
                .recorder()
                .forget_ended_apps(&handle.catalog().snapshot());
            for listing in updates.iter().filter_map(|update| update.listing.as_ref()) {
                handle.recorder().note_service(listing);
            }
            handle.catalog().update(|snapshot| {
                snapshot.state = state;
                for ServiceUpdate {
                    name,
                    members,
                    listing,
                    ..
                } in updates
                {
                    let vanished = snapshot.set_endpoints(&name, members.as_deref(), listing);
                    handle.read(|node| snapshot.keep_lost(&name, vanished, node));
                }
            });
        }
    }
}

impl Handle {
    /// Opens the catalog, and registers the services of the settings. Call it before any client can
    /// attach. `drain_file` exists while the member is drained.
    pub(crate) fn start_services(
        &self,
        settings: &Settings,
        drain_file: PathBuf,
        is_embedded: bool,
    ) {
        let drain_file = drain::File::new(drain_file);
        let drain = drain_file.read();
        self.change_soon(move |node, now| drain.apply(node, now));
        self.change(|node| node.track_member_changes(settings.consul_http.is_some()));
        *self.feature() = Services {
            members: Members::new(settings),
            is_embedded,
            drain_file: Some(Arc::new(drain_file)),
            configured: Some(Configured::start(self)),
            ..Services::default()
        };
        self.configure_services(settings);
    }

    /// Why the services of reloaded settings cannot be applied, if that is so.
    pub(in crate::agent) fn check_services(&self, settings: &Settings) -> Result<(), String> {
        let services = self.feature::<Services>();
        let configured = services.configured.as_ref();
        configured.map_or(Ok(()), |configured| {
            self.read(|node| configured.check(&settings.services, node))
        })
    }

    /// Applies the services and the grace period of the settings.
    pub(in crate::agent) fn configure_services(&self, settings: &Settings) {
        let mut services = self.feature::<Services>();
        let grace = settings.restart_grace;
        let own_grace = if services.is_embedded {
            Duration::ZERO
        } else {
            grace
        };
        services.members.set_grace(grace);
        self.change_soon(move |node, now| node.set_restart_grace(own_grace, now));
        self.change_soon(move |node, now| node.open_catalog(grace, now));
        if let Some(configured) = &mut services.configured {
            configured.set(settings.services.clone());
        }
    }

    /// Waits until the services of the latest settings are registered.
    pub(in crate::agent) async fn services_applied(&self) {
        let applied = self
            .feature::<Services>()
            .configured
            .as_ref()
            .map(|configured| configured.applied.clone());
        if let Some(applied) = applied {
            let _closed = applied.recv().await;
        }
    }

    /// Attaches a service, and starts its checks. `snapshot` is its state before a restart.
    pub(crate) async fn attach_service(
        &self,
        spec: &ServiceSpec,
        origin: Origin,
        snapshot: Option<AppSnapshot>,
    ) -> Result<Serving, ServiceFailure> {
        let address = self.checked_host(spec).addresses()[0];
        let connects = matches!(spec.check.probe, Some(Probe::Tcp | Probe::Http(_)));
        if origin == Origin::Api && connects && !is_local(address) {
            return Err(ServiceFailure::ForeignAddress(address));
        }
        let (app, mut registration) = (spec.app.clone(), spec.registration());
        let ledger = snapshot.map(|snapshot| {
            (registration.health, registration.is_draining) =
                (snapshot.health, snapshot.is_draining);
            registration.note = fit_note(&snapshot.note).into_owned();
            snapshot.ledger
        });
        let attach = move |handle: &Handle, now| {
            let attachment =
                handle.change(|node| node.attach_service(&app, &registration, ledger, now));
            Ok(attachment.map(|attachment| attached(app, attachment, handle)))
        };
        let attached = self.run_in_loop(attach).await??;
        if let Some(warning) = spec.dns_warning() {
            tracing::warn!(app = spec.app, warning, "service-not-in-dns");
        }
        let mut serving = Serving {
            attached,
            checks: None,
        };
        self.apply_checks(spec, &mut serving);
        Ok(serving)
    }

    /// Replaces the definition and the checks of a service.
    async fn update_service(
        &self,
        spec: &ServiceSpec,
        serving: &mut Serving,
    ) -> Result<(), ServiceFailure> {
        let (app, registration) = (spec.app.clone(), spec.registration());
        self.change_service(move |node, now| node.update_service(&app, &registration, now))
            .await?;
        self.apply_checks(spec, serving);
        Ok(())
    }

    /// Passes the result of a check that a client has run to the app's checker.
    pub(crate) fn report_check(&self, app: &str, finding: Finding) -> Result<(), ServiceFailure> {
        let services = self.feature::<Services>();
        match services.reports.get(app).map(|to| to.force_send(finding)) {
            Some(Ok(_)) => Ok(()),
            Some(Err(_)) | None => Err(ServiceFailure::NotReported(app.to_owned())),
        }
    }

    fn expect_reports(&self, app: &str) -> Receiver<Finding> {
        let (sender, receiver) = bounded(QUEUED_REPORTS);
        let reports = &mut self.feature::<Services>().reports;
        reports.retain(|_, to| !to.is_closed());
        reports.insert(app.to_owned(), sender);
        receiver
    }

    pub(crate) async fn drain_app(
        &self,
        app: String,
        is_draining: bool,
    ) -> Result<(), ServiceFailure> {
        self.change_service(move |node, now| node.drain_app(&app, is_draining, now))
            .await
    }

    /// Stores the state first, so that a restart cannot undo what was reported as done.
    pub(crate) async fn drain_member(&self, drain: Drain) -> Result<(), ServiceFailure> {
        let file = self.feature::<Services>().drain_file.clone();
        let handle = self.clone();
        // A task of its own finishes even if the client disconnects.
        let task = self.spawn(async move {
            let _turn = match &file {
                Some(file) => Some(file.store(drain).await?),
                None => None,
            };
            handle
                .change_service(move |node, now| {
                    drain.apply(node, now);
                    Ok(())
                })
                .await
        });
        let mut task = Detached(task);
        match &mut task.0 {
            Some(task) => task.await,
            None => Err(ServiceError::from(AppError::Leaving).into()),
        }
    }

    /// Starts, changes or ends the checks of a service.
    fn apply_checks(&self, spec: &ServiceSpec, serving: &mut Serving) {
        let plan = spec.registration().check.map(|_| Plan {
            check: spec.check.clone(),
            host: self.checked_host(spec),
            pid_file: spec.pid_file.clone(),
        });
        let app = (spec.app.as_str(), serving.attached.attachment());
        match (&mut serving.checks, plan) {
            (Some(checks), Some(plan)) => checks.change(plan),
            (checks, plan) => *checks = plan.and_then(|plan| Checks::start(self, app, plan)),
        }
    }

    /// Where a check connects. The member's own address may belong to a NAT gateway.
    fn checked_host(&self, spec: &ServiceSpec) -> Host {
        let member = self.read(|node| node.identity().addr.ip());
        let given = spec
            .check
            .host
            .clone()
            .or(spec.service.address.map(Host::Ip));
        let given = given.filter(|given| *given != Host::Ip(member));
        given.unwrap_or_else(|| Host::Ip(local_or_loopback(member)))
    }

    async fn change_service(
        &self,
        change: impl FnOnce(&mut Node, Time) -> Result<(), ServiceError> + 'static,
    ) -> Result<(), ServiceFailure> {
        Ok(self
            .run_in_loop(|handle, now| Ok(handle.change(|node| change(node, now))))
            .await??)
    }
}

/// A task that keeps running when this is dropped.
struct Detached<T>(Option<Task<T>>);

impl<T> Drop for Detached<T> {
    fn drop(&mut self) {
        if let Some(task) = self.0.take() {
            task.detach();
        }
    }
}

/// Where to reach a server of this host that is published at its member's address.
pub(crate) fn local_or_loopback(member: IpAddr) -> IpAddr {
    match member {
        address if is_local(address) => address,
        IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    }
}

fn is_local(address: IpAddr) -> bool {
    address.is_loopback() || own_addresses().contains(&address)
}
