//! Restricts a client of the class `App` to the names that `app_rights` grants it.

use hyper::Method;

use super::handler::{Handler, Result};
use super::table::{self, Endpoint, Route};
use crate::access::{Class, Requester, RightKind, Rights};
use crate::api::listener::Caller;
use crate::api::problem::{Kind, Problem};

impl Handler {
    /// Finds a request's route. A tag needs an administrator, unless rights say who may set it.
    pub(super) fn route(&self, path: &str, method: &Method) -> Result<Route> {
        let mut route = table::find(path, method)?;
        if route.endpoint == Endpoint::Tag && self.handle.read_rights(Rights::is_set) {
            route.class = Class::App;
        }
        Ok(route)
    }

    pub(super) fn has_right(&self, caller: &Caller, kind: RightKind, name: &str) -> bool {
        self.limited_peer(caller).is_none_or(|peer| {
            self.handle
                .read_rights(|rights| rights.allows(Requester::Local(peer), kind, name))
        })
    }

    pub(super) async fn require_right(
        &self,
        caller: &Caller,
        kind: RightKind,
        name: &str,
    ) -> Result<()> {
        let Some(peer) = caller
            .peer()
            .filter(|_| !self.has_right(caller, kind, name))
        else {
            return Ok(());
        };
        let right = format!("{}:{name}", kind.as_str());
        let user = self.user_names.of(peer.uid).await;
        tracing::warn!(right, user, uid = peer.uid, pid = peer.pid, "right-refused");
        let detail = format!(
            "user {user} lacks the right {right}; the request came from {peer}. To grant it, add \
             \"{user} {right}\" to the setting `app_rights`, and run `muster reload`"
        );
        Err(Problem::new(Kind::NotAllowed, detail))
    }
}
