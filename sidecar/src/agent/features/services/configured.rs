//! Keeps the services of the configuration files registered.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use muster_swim::{AppError, Node, ServiceError, limits};
use smol::Timer;
use smol::channel::{Receiver, Sender, bounded};
use smol::future::{or, pending};

use super::drain::AppsFile;
use super::{ServiceFailure, Services, Serving, Start};
use crate::service::ServiceSpec;

/// The pause before a service that could not be registered is tried again.
const RETRY: Duration = Duration::from_secs(1);

/// The services, and a channel to close when they are registered.
type List = (Vec<ServiceSpec>, Sender<Infallible>);

/// The task that registers the services. It ends when this is dropped.
pub(super) struct Configured {
    sender: Sender<List>,
    /// Closed once the latest list is applied.
    pub(super) applied: Receiver<Infallible>,
    pub(super) apps: BTreeSet<String>,
}

impl Configured {
    pub(super) fn start(services: &Services, drained: Rc<AppsFile>) -> Configured {
        let (sender, receiver) = bounded(1);
        if let Some(task) = services
            .handle
            .spawn(run(services.clone(), receiver, drained))
        {
            task.detach();
        }
        Configured {
            sender,
            applied: bounded(1).1,
            apps: BTreeSet::new(),
        }
    }

    pub(super) fn set(&mut self, specs: Vec<ServiceSpec>) {
        self.apps = specs.iter().map(|spec| spec.app.clone()).collect();
        let (applying, applied) = bounded(1);
        self.applied = applied;
        // This replaces a list that the task has not taken yet.
        let _ = self.sender.force_send((specs, applying));
    }

    /// Checks that these services fit together with the apps that clients have attached.
    pub(super) fn check(&self, services: &[ServiceSpec], node: &Node) -> Result<(), String> {
        let running = node.apps().running().map(|(name, _)| &**name);
        let attached: Vec<&str> = running.filter(|name| !self.apps.contains(*name)).collect();
        if let Some(spec) = services
            .iter()
            .find(|spec| attached.contains(&spec.app.as_str()))
        {
            return Err(AppError::Attached(spec.app.clone()).to_string());
        }
        if attached.len() + services.len() > limits::MEMBER_APPS {
            return Err(AppError::TooMany.to_string());
        }
        let theirs = attached
            .iter()
            .filter_map(|app| Some(node.services().registration(app)?.service.size()));
        match theirs
            .chain(services.iter().map(|spec| spec.service.size()))
            .sum()
        {
            bytes if bytes > limits::SERVICES_BYTES => {
                Err(ServiceError::MemberTooLarge(bytes).to_string())
            }
            _ => Ok(()),
        }
    }
}

async fn run(services: Services, lists: Receiver<List>, drained: Rc<AppsFile>) {
    let (mut wanted, mut registered) = (Vec::new(), BTreeMap::new());
    let mut errors: BTreeMap<String, String> = BTreeMap::new();
    loop {
        let retry = async {
            if errors.is_empty() {
                pending::<()>().await;
            }
            Timer::after(RETRY).await;
            Ok(None)
        };
        let Ok(list) = or(async { lists.recv().await.map(Some) }, retry).await else {
            return;
        };
        let (list, _applying) = list.unzip();
        wanted = list.unwrap_or(wanted);
        remove_others(&services, &wanted, &mut registered).await;
        let earlier = std::mem::take(&mut errors);
        for spec in &wanted {
            if let Err(error) = register(&services, spec, &mut registered, &drained)
                .await
                .map_err(|error| error.to_string())
            {
                if earlier.get(&spec.app) != Some(&error) {
                    tracing::error!(app = spec.app, error, "service-refused");
                }
                errors.insert(spec.app.clone(), error);
            }
        }
        // A service that is added later under the same name starts without a drain.
        let is_wanted = |app: &String| wanted.iter().any(|spec| spec.app == *app);
        if !drained.apps().iter().all(is_wanted)
            && let Err(error) = drained.store(|apps| apps.retain(is_wanted)).await
        {
            tracing::warn!(%error, "services-not-stored");
        }
    }
}

type Registered = BTreeMap<String, (ServiceSpec, Serving)>;

/// Ends the services that are no longer wanted, and forgets those that a client has ended.
async fn remove_others(services: &Services, wanted: &[ServiceSpec], registered: &mut Registered) {
    for (app, (spec, serving)) in std::mem::take(registered) {
        if serving.is_up(services) && wanted.iter().any(|spec| spec.app == app) {
            registered.insert(app, (spec, serving));
        } else {
            serving.end(services).await;
        }
    }
}

async fn register(
    services: &Services,
    spec: &ServiceSpec,
    registered: &mut Registered,
    drained: &AppsFile,
) -> Result<(), ServiceFailure> {
    match registered.get_mut(&spec.app) {
        Some((known, _)) if known == spec => {}
        Some((known, serving)) => {
            services.update_service(spec, serving).await?;
            known.clone_from(spec);
        }
        None => {
            let is_draining = drained.apps().contains(&spec.app);
            let serving = services
                .start_service(spec, Start::Stored { is_draining })
                .await?;
            registered.insert(spec.app.clone(), (spec.clone(), serving));
        }
    }
    Ok(())
}
