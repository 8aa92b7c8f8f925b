//! The client: every member sends its reports and requests to the coordinator, and repeats them.

#[path = "../../previous_release/profile_sender.rs"]
mod profile;
mod reports;
mod requests;

use self::profile::Displaced;
use self::reports::PendingReports;
use self::requests::Requests;

#[derive(Debug, Default)]
pub(crate) struct Client {
    reporting: PendingReports,
    requests: Requests,
    displaced: Displaced,
}
