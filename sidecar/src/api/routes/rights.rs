//! Restricts a client of the class `App` to the names that `app_rights` grants it.

use hyper::Method;
use hyper::http::request::Parts;

use super::handler::{Handler, Result};
use super::table::{self, Match};
use crate::access::{Class, Requester, RightKind};
use crate::api::error::{ApiError, Kind};
use crate::api::listener::Caller;
use crate::api::listener::admission::Admission;

impl Handler {
    /// Finds a request's route. A tag needs an administrator, unless rights say who may set it.
    pub(super) fn route(&self, path: &str, method: &Method) -> Result<Match> {
        let mut found = table::find(path, method)?;
        let is_of_tags = found.route.path.starts_with("/v1/tags");
        if is_of_tags && found.class == Class::Admin && self.rules().lists.rights.is_set() {
            found.class = Class::App;
        }
        Ok(found)
    }

    /// What a lasting request needs for as long as it is open. `None` if no reload can take that.
    pub(in crate::api) fn admission(&self, caller: &Caller, head: &Parts) -> Option<Admission> {
        let Some(peer) = caller.peer() else {
            return Some(Admission::Remote(Box::new(head.clone())));
        };
        if peer.is_always_admin() {
            return None;
        }
        let mut found = self.route(head.uri.path(), &head.method).ok()?;
        let right = found.route.right;
        let is_inbox = right.is_some_and(|right| right.kind == RightKind::Answer);
        Some(Admission::Local {
            peer: peer.clone(),
            class: found.class,
            topic: found.arguments.pop().filter(|_| is_inbox),
        })
    }

    pub(super) fn has_right(&self, caller: &Caller, kind: RightKind, name: &str) -> bool {
        self.limited_peer(caller).is_none_or(|peer| {
            let rights = &self.rules().lists.rights;
            rights.allows(Requester::Local(peer), kind, name)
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
        Err(ApiError::new(Kind::NotAllowed, detail))
    }
}
