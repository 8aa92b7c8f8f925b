//! Commands for services.

use std::time::Duration;

use super::Cluster;
use crate::members::{Attachment, ServiceError};
use crate::protocol::membership::{CheckResult, Registration};
use crate::sim::Pid;

impl Cluster {
    /// Opens a node's catalog and sets its restart grace, as an agent does when it starts.
    pub fn open_catalog(&mut self, pid: Pid, grace: Duration) {
        self.command(pid, |node, now| node.set_restart_grace(grace, now));
        self.command(pid, |node, now| node.open_catalog(grace, now));
    }

    /// The next change of a node's catalog.
    pub fn poll_service_update(&mut self, pid: Pid) -> Option<crate::ServiceUpdate> {
        self.process_mut(pid).node.poll_service_update()
    }

    /// Attaches a service to a node.
    pub fn attach_service(
        &mut self,
        pid: Pid,
        app: &str,
        registration: &Registration,
    ) -> Result<Attachment, ServiceError> {
        self.command(pid, |node, now| {
            node.attach_service(app, registration, None, now)
        })
    }

    /// Replaces the definition of a node's service.
    pub fn update_service(
        &mut self,
        pid: Pid,
        app: &str,
        registration: &Registration,
    ) -> Result<(), ServiceError> {
        self.command(pid, |node, now| node.update_service(app, registration, now))
    }

    /// Reports one result of the check of a node's service.
    pub fn report_check(
        &mut self,
        pid: Pid,
        app: &str,
        result: &CheckResult,
    ) -> Result<(), ServiceError> {
        self.report_named_check(pid, (app, ""), result)
    }

    /// The same for a named check.
    pub fn report_named_check(
        &mut self,
        pid: Pid,
        (app, check): (&str, &str),
        result: &CheckResult,
    ) -> Result<(), ServiceError> {
        let held = self.node(pid).apps().get(app);
        let attachment = held.map(|held| held.attachment).unwrap_or_default();
        self.command(pid, |node, now| {
            node.report_named_check((app, check), attachment, result, now)
        })
    }

    /// Drains one endpoint of a node, or stops that.
    pub fn drain_app(
        &mut self,
        pid: Pid,
        app: &str,
        is_draining: bool,
    ) -> Result<(), ServiceError> {
        self.command(pid, |node, now| node.drain_app(app, is_draining, now))
    }

    /// Begins or ends the maintenance of a node.
    pub fn set_maintenance(&mut self, pid: Pid, is_on: bool) {
        self.command(pid, |node, now| node.set_maintenance(is_on, now));
    }

    /// Drains all endpoints of a node, or stops that.
    pub fn set_draining(&mut self, pid: Pid, is_draining: bool) {
        self.command(pid, |node, now| node.set_draining(is_draining, now));
    }
}
