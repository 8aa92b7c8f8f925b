//! Passes the results of one check to the node, and to the list of this member's checks.

use std::convert::Infallible;

use muster_swim::{AppHealth, Attachment, CheckResult, Node, ServiceRequest};
use smol::channel::Sender;

use super::super::apps::fit_note;
use super::{ServiceFailure, Services};
use crate::probe::Finding;

/// A result from a client, and a channel that is closed when it has been taken.
pub(super) type Report = (Finding, Sender<Infallible>);

#[derive(Clone)]
pub(super) struct Reporter {
    pub(super) services: Services,
    pub(super) app: String,
    pub(super) attachment: Attachment,
    /// The ID of the check.
    pub(super) id: String,
}

impl Reporter {
    /// Returns the health that the check has afterwards. Only this member shows `output`, in place
    /// of the note.
    pub(super) async fn report(
        &self,
        result: CheckResult,
        output: Option<&str>,
    ) -> Result<Option<AppHealth>, ServiceFailure> {
        let Reporter {
            services,
            app,
            attachment,
            id,
        } = self.clone();
        let report = move |node: &mut Node, now| {
            let check = ServiceRequest::Check {
                app: &app,
                attachment,
                check: &id,
                result: &result,
            };
            node.request_service(check, now)
        };
        services.change_service(report).await?;
        Ok(self.show(output))
    }

    /// Copies the node's state of the check to the list, and returns its health.
    pub(super) fn show(&self, output: Option<&str>) -> Option<AppHealth> {
        let services = &self.services;
        let state = services.handle.read(|node| {
            let (health, note) = node.services().check_state(&self.app, &self.id)?;
            Some((health, fit_note(output.unwrap_or(note)).into_owned()))
        });
        let health = state.as_ref().map(|(health, _)| *health);
        services.catalog().change_own_checks(|own| {
            let results = &mut own.services.get_mut(&self.app)?.results;
            match state {
                Some(state) => results.insert(self.id.clone(), state),
                None => results.remove(&self.id),
            }
        });
        health
    }
}

pub(super) fn result_of((health, note): Finding) -> (AppHealth, CheckResult) {
    let note = fit_note(&note).into_owned();
    let result = match health {
        AppHealth::Passing => CheckResult::Passed,
        AppHealth::Warning => CheckResult::Warned(note),
        AppHealth::Failing => CheckResult::Failed(note),
    };
    (health, result)
}
