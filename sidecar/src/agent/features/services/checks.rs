//! Starts, changes and ends the tasks that check one service.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_swim::{AppHealth, Attachment};
use smol::Task;
use smol::channel::{Receiver, Sender, bounded};

use super::plan::Plan;

use super::reporter::{Report, Reporter};
use super::{ServiceFailure, Services, address, checker, heartbeats};
use crate::catalog::{OwnService, SharedCatalog};
use crate::probe::Finding;
use crate::service::{Probe, ServiceSpec};

/// How many reported results may wait for their checker.
const QUEUED_REPORTS: usize = 16;

/// The checks of an attachment, which run until this is dropped.
#[derive(Debug)]
pub(crate) struct Checks {
    attachment: Attachment,
    catalog: Arc<SharedCatalog>,
    /// By ID.
    running: BTreeMap<String, Running>,
    resolving: Option<Task<Option<()>>>,
}

#[derive(Debug)]
struct Running {
    plan: Plan,
    changes: Sender<Plan>,
    _task: Task<()>,
}

impl Checks {
    pub(super) fn new(services: &Services, app: &str, attachment: Attachment) -> Checks {
        let (catalog, service) = (
            Arc::clone(services.catalog()),
            OwnService {
                attachment,
                ..OwnService::default()
            },
        );
        catalog.change_own_checks(|own| own.services.insert(app.to_owned(), service));
        Checks {
            attachment,
            catalog,
            running: BTreeMap::new(),
            resolving: None,
        }
    }

    /// A check that stays keeps its results, and also its schedule unless it checks something else.
    pub(super) fn apply(&mut self, services: &Services, spec: &ServiceSpec) {
        self.catalog.change_own_checks(|own| {
            if let Some(own) = own.services.get_mut(&spec.app) {
                own.checks.clone_from(&spec.checks);
                own.results.retain(|id, _| spec.check(id).is_some());
            }
        });
        let to = |id: &str| Reporter {
            services: services.clone(),
            app: spec.app.clone(),
            attachment: self.attachment,
            id: id.to_owned(),
        };
        let name = spec.host().filter(|_| spec.service.details.host.is_some());
        self.resolving = name.and_then(|name| {
            services
                .handle
                .spawn(address::run(to(address::CHECK.0), name))
        });
        let mut before = std::mem::take(&mut self.running);
        for plan in services.plans(spec) {
            let (id, has_ttl) = (plan.check.id.clone(), plan.check.ttl().is_some());
            let running = match before
                .remove(&id)
                .filter(|of| of.plan.check.ttl().is_some() == has_ttl)
            {
                Some(running) => Some(running.following(plan)),
                None => Running::start(to(&id), plan),
            };
            self.running.extend(running.map(|running| (id, running)));
        }
        services.save_recent();
    }
}

impl Drop for Checks {
    fn drop(&mut self) {
        self.catalog.change_own_checks(|own| {
            own.services
                .retain(|_, of| of.attachment != self.attachment)
        });
    }
}

impl Running {
    /// `None` if the agent runs no tasks.
    fn start(to: Reporter, plan: Plan) -> Option<Running> {
        let (services, check) = (to.services.clone(), &plan.check);
        let is_reported = matches!(check.probe, Some(Probe::Reported | Probe::Ttl(_)));
        let reports = is_reported.then(|| expect_reports(&to));
        let first = to.show(None).map(|health| (health, String::new()));
        let ((changes, changed), own) = (bounded(1), plan.clone());
        let _task = services.handle.spawn(async move {
            match (own.check.ttl(), reports) {
                (Some(ttl), Some(reports)) => {
                    _ = heartbeats::run(to, (ttl, changed), reports, first).await
                }
                (_, reports) => {
                    checker::run(
                        to,
                        (own, changed),
                        reports,
                        first.is_some_and(|(health, _)| health != AppHealth::Failing),
                    )
                    .await
                }
            }
        })?;
        Some(Running {
            plan,
            changes,
            _task,
        })
    }

    fn following(self, plan: Plan) -> Running {
        if plan != self.plan {
            // This fails if the attachment has ended.
            let _ = self.changes.force_send(plan.clone());
        }
        Running { plan, ..self }
    }
}

fn expect_reports(to: &Reporter) -> Receiver<Report> {
    let (sender, receiver) = bounded(QUEUED_REPORTS);
    let reports = &mut to.services.state().reports;
    reports.retain(|_, to| !to.is_closed());
    reports.insert((to.app.clone(), to.id.clone()), sender);
    receiver
}

impl Services {
    /// Passes a client's result to the check with this ID, or to all of the app's that take one.
    pub(crate) async fn report_check(
        &self,
        app: &str,
        id: Option<&str>,
        finding: Finding,
    ) -> Result<(), ServiceFailure> {
        let is_meant = |of: &(String, String)| of.0 == app && id.is_none_or(|id| id == of.1);
        let checks: Vec<_> = self
            .state()
            .reports
            .iter()
            .filter(|(of, to)| is_meant(of) && !to.is_closed())
            .map(|(_, to)| to.clone())
            .collect();
        if checks.is_empty() {
            return Err(ServiceFailure::NotReported(app.to_owned()));
        }
        for to in checks {
            let (taking, taken) = bounded(1);
            // It may displace the oldest result, and fails if the check has just ended.
            drop(to.force_send((finding.clone(), taking)));
            smol::future::or(async { _ = taken.recv().await }, to.closed()).await;
        }
        Ok(())
    }
}
