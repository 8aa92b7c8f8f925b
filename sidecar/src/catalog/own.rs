//! The separate checks of this member's services. Other members know only their combined result.

use std::collections::BTreeMap;

use muster_swim::{AppHealth, Attachment};

use crate::service::Check;

#[derive(Clone, Debug, Default)]
pub(crate) struct OwnChecks {
    /// By app.
    pub(crate) services: BTreeMap<String, OwnService>,
    /// The reason for the member's maintenance, while that lasts.
    pub(crate) maintenance: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct OwnService {
    pub(crate) attachment: Attachment,
    pub(crate) checks: Vec<Check>,
    /// The health and the latest output of the checks that have a result, by ID.
    pub(crate) results: BTreeMap<String, (AppHealth, String)>,
    /// The reason that was given for its maintenance.
    pub(crate) maintenance: Option<String>,
}
