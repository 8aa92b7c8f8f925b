//! Follows each run of an endpoint, and publishes the events `endpoint-*` (design: Services).
//!
//! A run is one process. It lasts over restarts of its agent, and ends when its endpoint has
//! vanished from the catalog for a known cause, or belongs to another process.

mod table;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use muster_client::shapes::{EndpointEvent, EndpointRun};
use muster_swim::{
    App, AppDownCause, Attachment, CatalogState, Endpoint, Instance, MemberInfo, Name, Node,
    ServiceUpdate, State, Time,
};

use self::table::{Key, RunTable};
use super::contact::Contact;
use crate::agent::events::Types;
use crate::agent::handle::Handle;
use crate::shapes::{self, Details};

/// How long a vanished endpoint may take to return, or to show the cause of its end. Its app may
/// still be attaching to a restarted agent, or its manifest may still be on its way.
const CAUSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The least time between two reviews of the vanished endpoints.
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);

struct Run {
    endpoint: Endpoint,
    /// `None` while this agent has only seen it retained.
    attached: Option<(Instance, Attachment)>,
    /// When it vanished from the catalog, if it is missing there.
    vanished: Option<Time>,
}

#[derive(Default)]
pub(super) struct Runs {
    all: RunTable,
    vanished: BTreeSet<Key>,
    contact: Contact,
    next_review: Time,
    /// Until the catalog is synchronized, its changes may be old news.
    is_publishing: bool,
}

impl Runs {
    /// Ends the runs whose endpoints have vanished, once that is certain.
    pub(super) fn review_vanished(&mut self, handle: &Handle) {
        let now = handle.clock().now();
        if now < self.next_review {
            return;
        }
        self.next_review = now + REVIEW_INTERVAL;
        handle.read(|node| self.contact.update(node, now));
        for key in self.vanished.clone() {
            self.end_if_explained(&key, handle);
        }
    }

    /// Call this for each change of the catalog.
    pub(super) fn follow(
        &mut self,
        updates: &[ServiceUpdate],
        state: CatalogState,
        handle: &Handle,
    ) {
        handle.read(|node| self.contact.update(node, handle.clock().now()));
        for update in updates {
            self.apply(update, handle);
        }
        if state != CatalogState::Synchronizing && !std::mem::replace(&mut self.is_publishing, true)
        {
            for run in self.all.iter().filter(|run| run.is_listed()) {
                run.publish_listing(handle);
            }
        }
    }

    /// Call this for each event about an app. Its endpoint may look the same for another process.
    pub(super) fn review_app(&mut self, member: &Name, app: &Arc<str>, handle: &Handle) {
        let of_app = (self.all.of_member(member)).filter(|run| run.endpoint.app == *app);
        for key in Vec::from_iter(of_app.map(Run::key)) {
            match self.all.get(&key) {
                Some(run) if run.vanished.is_none() => self.observe(run.endpoint.clone(), handle),
                _ => self.end_if_explained(&key, handle),
            }
        }
    }

    /// The endpoints that have not ended, of the services that a stream follows.
    pub(super) fn describe(&self, types: &Types) -> Vec<EndpointRun> {
        let is_wanted = |run: &&Run| types.has_service(&run.endpoint.service.name);
        self.all
            .iter()
            .filter(is_wanted)
            .map(Run::describe)
            .collect()
    }

    fn apply(&mut self, update: &ServiceUpdate, handle: &Handle) {
        let endpoints = update.listing.iter().flat_map(|listing| &listing.endpoints);
        let present = BTreeSet::from_iter(endpoints.clone().map(|one| (&one.member, &one.app)));
        let is_gone = |run: &&Run| {
            let endpoint = &run.endpoint;
            endpoint.service.name == update.name
                && !present.contains(&(&endpoint.member, &endpoint.app))
        };
        let gone: Vec<Key> = match &update.members {
            Some(members) => {
                let runs = members.iter().flat_map(|member| self.all.of_member(member));
                runs.filter(is_gone).map(Run::key).collect()
            }
            None => self.all.iter().filter(is_gone).map(Run::key).collect(),
        };
        for key in gone {
            self.vanish(key, handle);
        }
        for endpoint in endpoints {
            self.observe(endpoint.clone(), handle);
        }
    }

    fn observe(&mut self, endpoint: Endpoint, handle: &Handle) {
        let member = handle.read(|node| node.member(endpoint.member.as_str()));
        let attached = member.and_then(|member| {
            let app = member.apps.get(&endpoint.app)?;
            (app.is_up() && !endpoint.is_retained).then_some((member.instance, app.attachment))
        });
        let service = endpoint.service.name.clone();
        let key = (endpoint.member.clone(), Arc::clone(&endpoint.app), service);
        let known = self.all.get(&key);
        if let Some(cause) = known.and_then(|run| run.replacement(&endpoint, attached)) {
            self.end(&key, shapes::app_down_details(cause), handle);
        }
        let earlier = self.all.remove(&key);
        self.vanished.remove(&key);
        let run = Run {
            endpoint,
            attached: attached.or(earlier.as_ref().and_then(|run| run.attached)),
            vanished: None,
        };
        if self.is_publishing && run.is_listed() != earlier.is_some_and(|run| run.is_listed()) {
            run.publish_listing(handle);
        }
        self.all.insert(run);
    }

    fn vanish(&mut self, key: Key, handle: &Handle) {
        let Some(run) = self.all.get_mut(&key).filter(|run| run.vanished.is_none()) else {
            return;
        };
        let was_listed = run.is_listed();
        run.vanished = Some(handle.clock().now());
        self.end_if_explained(&key, handle);
        if let Some(run) = self.all.get(&key) {
            if self.is_publishing && was_listed {
                run.publish_listing(handle);
            }
            self.vanished.insert(key);
        }
    }

    fn end_if_explained(&mut self, key: &Key, handle: &Handle) {
        let (Some(run), now) = (self.all.get_mut(key), handle.clock().now()) else {
            return;
        };
        let member = handle.read(|node| node.member(key.0.as_str()));
        let cause = run.take_ending(member.as_ref()).or_else(|| {
            let since = handle.read(|node| self.contact.reliable_since(node, now))?;
            run.cause_of_absence(member.as_ref(), since, now)
        });
        if let Some(cause) = cause {
            self.end(key, cause, handle);
        }
    }

    fn end(&mut self, key: &Key, cause: Details, handle: &Handle) {
        self.vanished.remove(key);
        if let Some(run) = self.all.remove(key)
            && self.is_publishing
        {
            run.publish("endpoint-ended", cause, handle);
        }
    }
}

impl Run {
    fn is_listed(&self) -> bool {
        self.endpoint.is_listed && self.vanished.is_none()
    }

    /// Why this run has ended, if the present endpoint of its app belongs to another one.
    fn replacement(
        &self,
        present: &Endpoint,
        attached: Option<(Instance, Attachment)>,
    ) -> Option<AppDownCause> {
        match (self.attached, attached) {
            (Some(old), Some(new)) if old.0 == new.0 => {
                (old != new).then_some(AppDownCause::Unknown)
            }
            (old, Some((instance, _))) if old.is_some() || self.endpoint.is_retained => present
                .is_new_run
                .then_some(AppDownCause::MemberReplaced { instance }),
            (_, _) => None,
        }
    }

    /// How its process has ended, if its member says so. A wrapper whose command ended while the
    /// agent was down attaches again to report that, and the history knows only that attachment.
    fn take_ending(&mut self, member: Option<&MemberInfo>) -> Option<Details> {
        let member = member?;
        let app = member.apps.get(&self.endpoint.app)?;
        let ending = App::ending(app)?;
        self.attached = Some((member.instance, app.attachment));
        Some(shapes::app_down_details(AppDownCause::Ended(ending)))
    }

    /// Why its endpoint has vanished, unless it may still return. This agent's knowledge has been
    /// reliable since `reliable_since`.
    fn cause_of_absence(
        &self,
        member: Option<&MemberInfo>,
        reliable_since: Time,
        now: Time,
    ) -> Option<Details> {
        let vanished = self.vanished?;
        let is_overdue = now.since(vanished.max(reliable_since)) >= CAUSE_TIMEOUT;
        let not_resumed = || shapes::with_cause("not-resumed");
        let Some(member) = member else {
            let cause = self.endpoint.is_retained.then(not_resumed);
            return cause.or_else(|| Some(shapes::app_down_details(AppDownCause::Unknown)));
        };
        let present = (member.apps.get(&self.endpoint.app)).map(|app| app.attachment);
        let (instance, attachment) = self.attached.unzip();
        let has_restarted = instance != Some(member.instance);
        let cause = match member.state {
            State::Dead | State::Left if self.endpoint.is_retained => return Some(not_resumed()),
            State::Dead => AppDownCause::MemberDead,
            State::Left => AppDownCause::MemberLeft,
            _ if has_restarted => {
                // A grace that expired while this agent was cut off proves nothing.
                let has_expired = self.endpoint.is_retained && vanished >= reliable_since;
                return (is_overdue || has_expired && present.is_none()).then(not_resumed);
            }
            _ if is_overdue || present != attachment => AppDownCause::Unknown,
            State::Alive | State::Suspect | State::Degraded | State::Unreachable => return None,
        };
        Some(shapes::app_down_details(cause))
    }

    fn publish_listing(&self, handle: &Handle) {
        let kind = if self.is_listed() {
            "endpoint-listed"
        } else {
            "endpoint-unlisted"
        };
        let (_, reason) = shapes::endpoint_health(&self.endpoint);
        let cause = self.vanished.map_or(reason, |_| "missing");
        self.publish(kind, shapes::with_cause(cause), handle);
    }

    fn publish(&self, kind: &'static str, cause: Details, handle: &Handle) {
        let Endpoint { member, app, .. } = &self.endpoint;
        let details = Details {
            app: Some(app.to_string()),
            attachment: self.attached.map(|(_, attachment)| attachment.0),
            instance: None,
            ..cause
        };
        let describe =
            |node: &Node| shapes::event_about(kind, member, details, node, handle.clock());
        let mut event = handle.read(describe);
        event.member.name = member.to_string();
        if let Some((instance, _)) = self.attached {
            event.member.instance = instance.0;
        }
        let (service, endpoint) = (
            &self.endpoint.service.name,
            shapes::endpoint(&self.endpoint),
        );
        let event = EndpointEvent::new(service, endpoint, event);
        handle.log().borrow_mut().publish_endpoint(event);
    }

    fn describe(&self) -> EndpointRun {
        let endpoint = &self.endpoint;
        let mut run = EndpointRun::new(&endpoint.service.name, shapes::endpoint(endpoint));
        (run.listed, run.new) = (self.is_listed(), endpoint.is_new_run);
        run.instance = self.attached.map(|(instance, _)| instance.0);
        run.attachment = self.attached.map(|(_, attachment)| attachment.0);
        run
    }
}
