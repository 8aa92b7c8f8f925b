//! The public methods for services.

use std::time::Duration;

use crate::base::Time;
use crate::features::leases::LeaseContext;
use crate::features::ledgers::{LedgerHistory, Ledgers};
use crate::features::locks::Locks;
use crate::features::services::{CatalogState, Listing, ServiceUpdate, Services};
use crate::features::shards::Shards;
use crate::members::{AppHealth, Attachment, ServiceError};
use crate::node::Node;
use crate::protocol::membership::{CheckResult, Registration};

/// This member's services.
impl Node {
    /// Attaches an app that is an endpoint of a service. It ends like any other app. `ledger` is
    /// set if the app ran before this agent restarted, as for [`Node::resume_app`].
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{CheckResult, Registration, Service, Thresholds};
    ///
    /// let mut registration = Registration::new(Service::new("web", 8080));
    /// registration.check = Some(Thresholds { failures: 1, successes: 1 });
    /// let attachment = node.attach_service("web-1", &registration, None, now)?;
    /// drain(&mut node);
    /// let is_listed =
    ///     |node: &Node| node.service("web").is_some_and(|web| web.endpoints[0].is_listed);
    /// assert!(!is_listed(&node));
    /// node.report_check("web-1", attachment, &CheckResult::Passed, now)?;
    /// assert!(is_listed(&node));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn attach_service(
        &mut self,
        app: &str,
        registration: &Registration,
        ledger: Option<LedgerHistory>,
        now: Time,
    ) -> Result<Attachment, ServiceError> {
        self.enter(now);
        let attachment = step!(self.membership.attach_service(app, registration))?;
        if let Some(history) = ledger {
            self.run_feature(|ledgers: &mut Ledgers, cx| ledgers.resume(app, history, cx));
        }
        Ok(attachment)
    }

    /// Replaces the definition and the thresholds of a service. It keeps its health, unless its
    /// port changes, or its host name, or its address if it has no host name.
    pub fn update_service(
        &mut self,
        app: &str,
        registration: &Registration,
        now: Time,
    ) -> Result<(), ServiceError> {
        self.enter(now);
        step!(self.membership.update_service(app, registration))
    }

    /// The registration of one of this member's services, with its current report and drain state.
    pub fn registration(&self, app: &str) -> Option<Registration> {
        self.membership.registration(app)
    }

    /// The health and note that one of this member's services has reported itself, and whether it
    /// is being drained. Its app is shown with the combination of these and its check.
    pub fn own_report(&self, app: &str) -> Option<(AppHealth, &str, bool)> {
        self.membership.own_report(app)
    }

    /// Records one result of a service's check. Nothing is sent unless its state changes.
    pub fn report_check(
        &mut self,
        app: &str,
        attachment: Attachment,
        result: &CheckResult,
        now: Time,
    ) -> Result<(), ServiceError> {
        self.report_named_check((app, ""), attachment, result, now)
    }

    /// The same for one of the [named checks](Registration::named_checks) of an app.
    pub fn report_named_check(
        &mut self,
        (app, check): (&str, &str),
        attachment: Attachment,
        result: &CheckResult,
        now: Time,
    ) -> Result<(), ServiceError> {
        self.enter(now);
        step!(
            self.membership
                .report_check((app, check), attachment, result)
        )
    }

    /// The health and note of a named check. `None` until it has reached one of its thresholds.
    pub fn check_state(&self, app: &str, check: &str) -> Option<(AppHealth, &str)> {
        self.membership.check_state(app, check)
    }

    /// Unlists one of this member's endpoints, or lists it again.
    pub fn drain_app(
        &mut self,
        app: &str,
        is_draining: bool,
        now: Time,
    ) -> Result<(), ServiceError> {
        self.enter(now);
        step!(self.membership.drain_app(app, is_draining))
    }

    /// Unlists all present and future endpoints of this member and moves its workers' shards away,
    /// or undoes that.
    pub fn set_draining(&mut self, is_draining: bool, now: Time) {
        self.enter(now);
        step!(self.membership.set_draining(is_draining));
        self.run_feature(|shards: &mut Shards, cx| {
            shards.set_drained(is_draining, &mut LeaseContext::new(cx));
        });
        if !is_draining {
            self.run_feature(|of: &mut Locks, cx| {
                of.holder.set_drained(false, &mut LeaseContext::new(cx))
            });
        }
    }

    /// Unlists all endpoints of this member as a drain does, but moves no shard and no lock.
    pub fn set_maintenance(&mut self, is_on: bool, now: Time) {
        self.enter(now);
        step!(self.membership.set_maintenance(is_on));
    }

    /// Whether this member is being drained.
    pub fn is_draining(&self) -> bool {
        self.membership.is_draining()
    }

    /// Sets how long this member's endpoints keep their state if this instance ends while its host
    /// stays up. The default is zero. [`Node::retire`] always unlists them immediately.
    pub fn set_restart_grace(&mut self, grace: Duration, now: Time) {
        self.enter(now);
        step!(self.membership.set_grace(grace));
    }
}

/// The services of all members.
impl Node {
    /// Starts to synchronize the catalog, and to report its changes. An empty answer is not trusted
    /// for `grace` after the cluster forms or regains its quorum. Call it again to change that.
    pub fn open_catalog(&mut self, grace: Duration, now: Time) {
        self.enter(now);
        self.run_feature(|services: &mut Services, cx| services.open(grace, cx));
    }

    /// Whether [`Node::service`] can be trusted.
    pub fn catalog_state(&self) -> CatalogState {
        self.features.get::<Services>().state()
    }

    /// The known services, sorted. One stays known for an hour after its last endpoint.
    pub fn service_names(&self) -> impl Iterator<Item = &str> {
        self.features.get::<Services>().names()
    }

    /// The endpoints of a known service, from the local copy.
    pub fn service(&self, name: &str) -> Option<Listing> {
        self.features.get::<Services>().listing(name)
    }

    /// The next service that has changed or was forgotten. Each is queued at most once, so the
    /// draining rule does not apply.
    #[must_use]
    pub fn poll_service_change(&mut self) -> Option<String> {
        self.features.get_mut::<Services>().poll_change()
    }

    /// The same with the endpoints that have changed, for a caller that keeps a copy. It takes from
    /// the same queue, and its cost does not depend on the size of the service.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Registration, Service};
    ///
    /// node.open_catalog(std::time::Duration::ZERO, now);
    /// drain(&mut node);
    /// node.attach_service("web-1", &Registration::new(Service::new("web", 8080)), None, now)?;
    /// let update = node.poll_service_update().ok_or("no change")?;
    /// assert_eq!(update.listing, node.service("web"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn poll_service_update(&mut self) -> Option<ServiceUpdate> {
        self.features.get_mut::<Services>().poll_update()
    }
}
