//! The client: every member sends its reports and requests to the coordinator, and repeats them.

mod reports;
mod requests;

use self::reports::PendingReports;
use self::requests::Requests;

#[derive(Debug, Default)]
pub(crate) struct Client {
    reporting: PendingReports,
    requests: Requests,
}
