//! The registered services, and the rules for changing them.

use std::collections::BTreeMap;
use std::time::Instant;

use muster_swim::{AppHealth, Node, ServiceRequest};

use super::super::{Services, Serving, Start};
use super::file::Contents;
use super::write::{Write, WriteError};
use crate::access::{Requester, RightKind, Rights};
use crate::service::{Check, ServiceSpec};

const ENDED: &str = "it was ended through the socket";

pub(super) struct Entries {
    by_app: BTreeMap<String, Entry>,
    maintenance: Option<String>,
}

struct Entry {
    spec: ServiceSpec,
    maintenance: Option<String>,
    /// `None` until a stored service is attached again.
    serving: Option<Serving>,
    /// Whether a failure to do so was logged.
    was_refused: bool,
    /// When each failing check removes the service, by ID.
    deadlines: BTreeMap<String, Instant>,
}

impl Entry {
    fn new(spec: ServiceSpec, maintenance: Option<String>, serving: Option<Serving>) -> Entry {
        Entry {
            spec,
            maintenance,
            serving,
            was_refused: false,
            deadlines: BTreeMap::new(),
        }
    }

    async fn restore(&mut self, services: &Services) {
        let start = Start::Stored {
            is_draining: self.maintenance.is_some(),
        };
        match services.start_service(&self.spec, start).await {
            Ok(serving) => {
                self.serving = Some(serving);
                self.show_maintenance(services);
            }
            Err(_) if std::mem::replace(&mut self.was_refused, true) => {}
            Err(error) => tracing::error!(app = self.spec.app, %error, "service-refused"),
        }
    }

    fn show_maintenance(&self, services: &Services) {
        services.catalog().change_own_checks(|own| {
            if let Some(own) = own.services.get_mut(&self.spec.app) {
                own.maintenance.clone_from(&self.maintenance);
            }
        });
    }

    fn is_up(&self, services: &Services) -> bool {
        self.serving.as_ref().is_some_and(|of| of.is_up(services))
    }

    fn has_failed_too_long(&mut self, fails: impl Fn(&str) -> bool, now: Instant) -> bool {
        let deadline = |check: &Check| {
            let first = now + check.deregister_after?;
            fails(&check.id).then(|| {
                (
                    check.id.clone(),
                    *self.deadlines.get(&check.id).unwrap_or(&first),
                )
            })
        };
        self.deadlines = self.spec.checks.iter().filter_map(deadline).collect();
        self.deadlines.values().any(|deadline| *deadline <= now)
    }
}

impl Entries {
    pub(super) fn new(services: &Services, contents: Contents) -> Entries {
        let entry = |(spec, maintenance): (ServiceSpec, _)| {
            (spec.app.clone(), Entry::new(spec, maintenance, None))
        };
        let mut entries = Entries {
            by_app: contents.services.into_iter().map(entry).collect(),
            maintenance: None,
        };
        entries.set_maintenance(services, contents.maintenance);
        entries
    }

    pub(super) fn contents(&self) -> Contents {
        let services = self
            .by_app
            .values()
            .map(|of| (of.spec.clone(), of.maintenance.clone()));
        Contents {
            maintenance: self.maintenance.clone(),
            services: services.collect(),
        }
    }

    /// Attaches the stored services, and removes those that are over. Returns whether any was.
    pub(super) async fn review(&mut self, services: &Services) -> bool {
        let mut over = Vec::new();
        for (app, entry) in &mut self.by_app {
            if entry.serving.is_none() && services.is_configured(app) {
                over.push((app.clone(), "a service file defines it"));
            } else if entry.serving.is_none() {
                entry.restore(services).await;
            } else if services.handle.check_running().is_err() {
                continue;
            } else if !entry.is_up(services) {
                over.push((app.clone(), ENDED));
            } else if entry.has_failed_too_long(
                |id| services.handle.read(|node| fails(node, app, id)),
                Instant::now(),
            ) {
                over.push((app.clone(), "DeregisterCriticalServiceAfter has passed"));
            }
        }
        for (app, reason) in &over {
            tracing::info!(app, reason, "service-deregistered");
            self.remove(services, app).await;
        }
        !over.is_empty()
    }

    pub(super) fn has(&self, app: &str) -> bool {
        self.by_app.contains_key(app)
    }

    /// Removes a service that a client of the socket has ended, unless it was registered again.
    pub(super) fn forget_ended(&mut self, services: &Services, app: &str) {
        let has_ended = |entry: &Entry| entry.serving.is_some() && !entry.is_up(services);
        if self.by_app.get(app).is_some_and(has_ended) {
            tracing::info!(app, reason = ENDED, "service-deregistered");
            self.by_app.remove(app);
        }
    }

    /// A name that this write uses, and that is not granted to Consul's API. `*` stands for all.
    pub(super) fn missing_right(&self, write: &Write, rights: &Rights) -> Option<String> {
        let (requester, kind) = (Requester::ConsulHttp, RightKind::Service);
        let mut specs = self.by_app.values().map(|entry| &entry.spec);
        let (new, existing) = match write {
            Write::Register { spec, .. } => {
                (Some(&**spec), specs.find(|known| known.app == spec.app))
            }
            Write::Deregister { app }
            | Write::RegisterCheck { app, .. }
            | Write::Maintenance { app: Some(app), .. } => {
                (None, specs.find(|known| known.app == *app))
            }
            Write::DeregisterCheck { id } | Write::Heartbeat { id, .. } => {
                (None, specs.find(|known| known.check(id).is_some()))
            }
            // It unlists the endpoints of all services on this member.
            Write::Maintenance { app: None, .. } => {
                return (!rights.allows_all(requester, kind)).then(|| "*".to_owned());
            }
        };
        let specs = new.into_iter().chain(existing);
        let mut names = specs.flat_map(|spec| [&spec.service.name, &spec.app]);
        names
            .find(|name| !rights.allows(requester, kind, name))
            .cloned()
    }

    pub(super) async fn apply(
        &mut self,
        services: &Services,
        write: Write,
    ) -> Result<(), WriteError> {
        match write {
            Write::Register {
                spec,
                replaces_checks,
            } => {
                let known = self.by_app.get(&spec.app).filter(|_| !replaces_checks);
                let checks = known.map(|of| of.spec.checks.clone()).unwrap_or_default();
                let mut merged = ServiceSpec {
                    checks,
                    ..*spec.clone()
                };
                spec.checks
                    .into_iter()
                    .try_for_each(|check| merged.set_check(check))?;
                self.register(services, merged).await?;
            }
            Write::Deregister { app } => {
                self.require_not_foreign(services, &app)?;
                self.remove(services, &app).await;
            }
            Write::RegisterCheck { app, check } => {
                let mut spec = self.entry(services, &app)?.spec.clone();
                let (id, heartbeat) = (check.id.clone(), check.ttl().and(check.initial));
                spec.set_check(*check)?;
                self.register(services, spec).await?;
                if let Some(health) = heartbeat {
                    services
                        .report_check(&app, Some(&id), (health, String::new()))
                        .await?;
                }
            }
            Write::DeregisterCheck { id } => {
                if let Some(mut spec) = self.with_check(services, &id)?.cloned() {
                    spec.checks.retain(|check| check.id != id);
                    self.register(services, spec).await?;
                }
            }
            Write::Heartbeat { id, finding } => {
                let no_ttl = || WriteError::NoTtl(id.clone());
                let app = &self.with_check(services, &id)?.ok_or_else(no_ttl)?.app;
                services
                    .report_check(app, Some(&id), finding)
                    .await
                    .map_err(|_| no_ttl())?;
            }
            Write::Maintenance {
                app: Some(app),
                reason,
            } => {
                let entry = self.entry(services, &app)?;
                let is_on = reason.is_some();
                services
                    .change_service(move |node, now| {
                        node.request_service(
                            ServiceRequest::Drain {
                                app: &app,
                                is_draining: is_on,
                            },
                            now,
                        )
                    })
                    .await?;
                entry.maintenance = reason;
                entry.show_maintenance(services);
            }
            Write::Maintenance { app: None, reason } => self.set_maintenance(services, reason),
        }
        Ok(())
    }

    fn set_maintenance(&mut self, services: &Services, reason: Option<String>) {
        let is_on = reason.is_some();
        services.handle.change_soon(move |node, now| {
            _ = node.request_service(ServiceRequest::SetMaintenance(is_on), now)
        });
        services
            .catalog()
            .change_own_checks(|own| own.maintenance.clone_from(&reason));
        self.maintenance = reason;
    }

    async fn register(&mut self, services: &Services, spec: ServiceSpec) -> Result<(), WriteError> {
        self.require_not_foreign(services, &spec.app)?;
        for check in &spec.checks {
            if let Some(other) = self
                .with_check(services, &check.id)?
                .filter(|of| of.app != spec.app)
            {
                return Err(WriteError::CheckTaken(check.id.clone(), other.app.clone()));
            }
        }
        if let Some(Entry {
            spec: known,
            serving: Some(serving),
            deadlines,
            ..
        }) = self
            .by_app
            .get_mut(&spec.app)
            .filter(|of| of.is_up(services))
        {
            if *known != spec {
                services.update_service(&spec, serving).await?;
                *known = spec;
            }
            // A program that has just restarted gets the whole time again.
            deadlines.clear();
        } else {
            let serving = services.start_service(&spec, Start::New).await?;
            self.by_app
                .insert(spec.app.clone(), Entry::new(spec, None, Some(serving)));
        }
        Ok(())
    }

    async fn remove(&mut self, services: &Services, app: &str) {
        if let Some(serving) = self.by_app.remove(app).and_then(|entry| entry.serving) {
            serving.end(services).await;
        }
    }

    fn entry(&mut self, services: &Services, app: &str) -> Result<&mut Entry, WriteError> {
        self.require_not_foreign(services, app)?;
        self.by_app
            .get_mut(app)
            .ok_or_else(|| WriteError::UnknownService(app.to_owned()))
    }

    /// The service that has this check.
    fn with_check(
        &self,
        services: &Services,
        id: &str,
    ) -> Result<Option<&ServiceSpec>, WriteError> {
        let spec = self
            .by_app
            .values()
            .map(|of| &of.spec)
            .find(|spec| spec.check(id).is_some());
        let all = services.catalog().own_checks();
        let any = || {
            all.services
                .iter()
                .find(|(_, of)| of.checks.iter().any(|check| check.id == id))
                .map(|(app, _)| app)
        };
        if let Some(app) = spec.map(|spec| &spec.app).or_else(any) {
            self.require_not_foreign(services, app)?;
        }
        Ok(spec)
    }

    fn require_not_foreign(&self, services: &Services, app: &str) -> Result<(), WriteError> {
        let is_up = services
            .handle
            .read(|node| node.apps().get(app).is_some_and(|of| of.is_up()));
        let is_own = self
            .by_app
            .get(app)
            .is_some_and(|entry| entry.is_up(services));
        match !is_own && (is_up || services.is_configured(app)) {
            true => Err(WriteError::NotOwned(app.to_owned())),
            false => Ok(()),
        }
    }
}

fn fails(node: &Node, app: &str, check: &str) -> bool {
    node.services()
        .check_state(app, check)
        .is_none_or(|(health, _)| health == AppHealth::Failing)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;
    use crate::service::{Origin, consul};

    #[test]
    fn only_an_unbroken_failure_of_the_check_that_asks_for_it_removes_a_service() {
        let timed = json!({ "ID": "timed", "TTL": "1s", "DeregisterCriticalServiceAfter": "1s" });
        let sent = json!({ "Name": "a", "Checks": [timed, { "ID": "other", "TTL": "1s" }] });
        let mut entry = Entry::new(
            consul::service(&sent, Origin::Consul(None)).unwrap(),
            None,
            None,
        );
        let start = Instant::now();
        for (second, failing) in [
            (0, "timed"),
            (59, "other"),
            (200, "other"),
            (201, "timed"),
            (260, "timed"),
            (261, "timed"),
        ] {
            let now = start + Duration::from_secs(second);
            assert_eq!(
                entry.has_failed_too_long(|id| id == failing, now),
                second == 261,
                "{second}"
            );
        }
    }
}
