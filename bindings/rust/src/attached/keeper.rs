//! The thread that keeps an app attached. Many programs never poll their handle.

use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::PollFlags;

use super::{Attaching, Phase, Shared, app_id, next_line};
use crate::client::Client;
use crate::error::Error;
use crate::events::Events;
use crate::http::Request;
use crate::http::uri::query;
use crate::lines::Lines;
use crate::operations::{self, Operation};
use crate::shapes::{App, AttachedLine};
use crate::transport::apps;
use crate::transport::pending::Exchange;
use crate::transport::waiting::{finish_unless, wait};

/// How long a restart may take before the program is told that its app is not attached.
const TOLERATED: Duration = Duration::from_secs(3);

/// The pause between two attempts during that time, and afterwards.
const RETRY_SOON: Duration = Duration::from_millis(10);
const RETRY_LATER: Duration = Duration::from_millis(200);

pub(super) struct Keeper {
    pub(super) client: Client,
    pub(super) request: Request<'static>,
    pub(super) shared: Arc<Shared>,
    /// The value of `Muster-Resume` for the next attachment.
    pub(super) resume: String,
    /// The app as last seen.
    pub(super) app: App,
}

/// An agent of release 0.2 sends no `resume` value, so the thread looks up its parts.
struct Legacy {
    member: String,
    name: String,
    /// Known once a lookup was answered while the attachment still lasted.
    instance: Option<u64>,
    health_events: Option<Events>,
}

impl Keeper {
    pub(super) fn run(mut self, mut lines: Lines<AttachedLine>, mut first: AttachedLine) {
        let end = loop {
            match self.follow(&mut lines, first) {
                Ok(app) => break Phase::Ended(app),
                Err(error) if !error.is_transient() => break Phase::Failed(error.to_string()),
                Err(_) if self.shared.canceller.is_cancelled() => {
                    break Phase::Failed(Error::cancelled().to_string());
                }
                Err(_) => {}
            }
            drop(lines);
            (lines, first) = match self.reattach() {
                Ok(attached) => attached,
                Err(error) => break Phase::Failed(format!("cannot attach the app again: {error}")),
            };
        };
        self.shared.update(|status| status.phase = end);
    }

    /// Reads the lines of one attachment until the app or the connection ends.
    fn follow(
        &mut self,
        lines: &mut Lines<AttachedLine>,
        first: AttachedLine,
    ) -> Result<App, Error> {
        let mut legacy = first.resume.is_none().then(|| Legacy {
            member: first.member.clone(),
            name: first.name.clone(),
            instance: None,
            health_events: None,
        });
        let mut next = Some(first);
        let mut found: Option<(u64, App)> = None;
        loop {
            while let Some(line) = next {
                if line.app.state == "down" {
                    return Ok(line.app);
                }
                self.shared.update(|status| status.note(&line));
                self.resume = line.resume.unwrap_or_else(|| "new".to_owned());
                self.app = line.app;
                next = next_line(lines)?;
            }
            if let Some(legacy) = &mut legacy {
                if let Some((instance, app)) = found.take() {
                    legacy.instance = Some(instance);
                    self.resume = legacy.resume(instance, &app);
                    self.app = app;
                }
                found = self.look_up(legacy);
            }
            if found.is_none() {
                let events = legacy.as_ref().and_then(|one| one.health_events.as_ref());
                let watched = [Some(lines.as_fd()), events.map(AsFd::as_fd)];
                self.sleep(watched.into_iter().flatten(), Duration::MAX)?;
            }
            next = next_line(lines)?;
        }
    }

    /// The member's instance and the app, if they are unknown or may have changed.
    fn look_up(&self, legacy: &mut Legacy) -> Option<(u64, App)> {
        let mut is_due = legacy.instance.is_none();
        if let Some(events) = &mut legacy.health_events {
            while let Ok(Some(_)) = events.try_next() {
                is_due = true;
            }
        }
        if !is_due {
            return None;
        }
        let filter = query(&[("name", &legacy.member)]);
        let mut list = self.ask(&operations::members(&filter, TOLERATED)).ok()?;
        if legacy.health_events.is_none() {
            let events = self.client.watch(Some(&list.cursor), &["app-health"]);
            legacy.health_events = events.ok();
        }
        let mut member = list.members.pop()?;
        let app = member.apps.remove(&legacy.name)?;
        (app.attachment == self.app.attachment).then_some((member.instance, app))
    }

    fn reattach(&self) -> Result<(Lines<AttachedLine>, AttachedLine), Error> {
        let since = Instant::now();
        self.shared.update(|status| {
            status.was_interrupted = true;
            status.phase = Phase::Reattaching { is_late: false };
        });
        let tolerance = || TOLERATED.saturating_sub(since.elapsed());
        let report_late = || {
            let timeout_error = Phase::Reattaching { is_late: true };
            self.shared.update(|status| status.phase = timeout_error);
        };
        loop {
            let (socket, stop) = (self.client.socket(), Some(self.shared.stop.as_fd()));
            let canceller = self.shared.canceller.clone();
            let mut attaching = Attaching::resuming(socket, &self.request, &self.resume, canceller);
            let mut attempt = finish_unless(&mut attaching, tolerance(), stop);
            if matches!(attempt, Err(Error::Silent { .. })) {
                // A second request would compete with this one for the app's name.
                report_late();
                attempt = finish_unless(&mut attaching, Duration::MAX, stop);
            }
            match attempt {
                Ok((lines, first)) => {
                    apps::set_id(&self.shared, app_id(&lines));
                    self.restore_health_if_legacy(&first);
                    return Ok((lines, first));
                }
                Err(error) if error.is_transient() => {}
                Err(error) => return Err(error),
            }
            let mut pause = RETRY_SOON;
            if tolerance().is_zero() {
                report_late();
                pause = RETRY_LATER;
            }
            self.sleep([], pause)?;
        }
    }

    fn restore_health_if_legacy(&self, first: &AttachedLine) {
        let is_restored =
            (&first.app.health, &first.app.note) == (&self.app.health, &self.app.note);
        if let (None, false, Some(health)) = (&first.resume, is_restored, &self.app.health) {
            let note = self.app.note.as_deref().unwrap_or_default();
            // If the agent is gone again, reading the lines shows that.
            let _ = self.ask(&operations::report_app(&first.name, health, note));
        }
    }

    fn ask<T>(&self, operation: &Operation<'_, T>) -> Result<T, Error> {
        let (socket, stop) = (self.client.socket(), Some(self.shared.stop.as_fd()));
        let mut asking = Exchange::new(socket, operation.request());
        operation.read(&finish_unless(&mut asking, TOLERATED, stop)?, socket)
    }

    /// Waits until a descriptor is readable or the time is over. Fails if the handle is closed.
    fn sleep<'a>(
        &'a self,
        descriptors: impl IntoIterator<Item = BorrowedFd<'a>>,
        time: Duration,
    ) -> Result<(), Error> {
        let all = descriptors.into_iter().chain([self.shared.stop.as_fd()]);
        let all: Vec<_> = all.map(|one| (one, PollFlags::IN)).collect();
        wait(&all, time)?;
        match self.shared.canceller.is_cancelled() {
            true => Err(Error::cancelled()),
            false => Ok(()),
        }
    }
}

impl Legacy {
    fn resume(&self, instance: u64, app: &App) -> String {
        query(&[
            ("member", &self.member),
            ("owners", &format!("{instance}.{}", app.attachment)),
            ("health", app.health.as_deref().unwrap_or("passing")),
            ("note", app.note.as_deref().unwrap_or_default()),
        ])
    }
}
