//! Decides which events enter the history, and keeps the history's file current.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, SystemTime};

use muster_swim::{EventKind, Instance, Listing, Name, Node, Time};

use crate::clock::Clock;
use crate::history::{self, HistoryFile, Limits, Line, Record, Store};
use crate::shapes::{self, Event};

/// For this long after it has found a member, an agent learns of things that happened earlier.
const CATCH_UP: Duration = Duration::from_secs(1);

/// The most apps whose services are remembered.
const APPS: usize = 4096;

#[derive(Debug)]
pub(crate) struct Recorder {
    pub(super) store: Store,
    /// `None` without a data directory.
    file: Option<HistoryFile>,
    /// This agent's first instance. Smaller ones were started before it.
    origin: Instance,
    /// When this member was first admitted.
    admitted: Option<Time>,
    /// The members whose last record is a hint of trouble.
    troubled: BTreeSet<Name>,
    /// The service of each app name. Events do not have it.
    services: BTreeMap<String, String>,
}

impl Recorder {
    pub(super) fn new(origin: Instance) -> Recorder {
        Recorder {
            store: Store::new(Limits::DEFAULT),
            file: None,
            origin,
            admitted: None,
            troubled: BTreeSet::new(),
            services: BTreeMap::new(),
        }
    }

    /// Loads the history of earlier runs, and records this start.
    pub(super) fn start(&mut self, limits: Limits, dir: Option<&Path>, me: &Name) {
        self.store = Store::new(limits);
        self.file = dir.and_then(|dir| {
            let consequence = "the history is kept only in memory";
            let dir_name = dir.display();
            let warn = |error: &_| tracing::warn!(dir = %dir_name, %error, consequence, "history-not-stored");
            HistoryFile::open(dir, &mut self.store).inspect_err(warn).ok()
        });
        let mut record = own_record("agent-started", me);
        record.since = self.store.last_time().map(history::format_time);
        self.store.expire(history::millis_of(SystemTime::now()));
        self.store.add(&record);
        if let Some(file) = &mut self.file {
            file.rewrite(&self.store);
        }
    }

    /// Records this stop. The future waits for the disk.
    pub(super) fn stop(&mut self, me: &Name) -> Option<impl Future<Output = ()> + use<>> {
        self.add(&own_record("agent-stopped", me));
        Some(self.file.take()?.finish(&self.store))
    }

    /// When this member was first admitted. Until then, it replays or fetches earlier decisions.
    pub(super) fn admitted(&self) -> Option<Time> {
        self.admitted
    }

    pub(super) fn is_stored(&self) -> bool {
        self.file.as_ref().is_some_and(HistoryFile::is_current)
    }

    pub(super) fn note_service(&mut self, listing: &Listing) {
        for endpoint in &listing.endpoints {
            if self.services.get(&*endpoint.app) != Some(&endpoint.service.name) {
                if self.services.len() >= APPS {
                    self.services.pop_first();
                }
                let service = endpoint.service.name.clone();
                self.services.insert(endpoint.app.to_string(), service);
            }
        }
    }

    /// Records an event of the node. `shown` is its published form.
    pub(super) fn observe(
        &mut self,
        (event, shown): (&muster_swim::Event, &Event),
        node: &Node,
        clock: &Clock,
    ) {
        if !self.is_worth_keeping(event) {
            return;
        }
        let mut record = history::from_event(shown);
        record.service = record
            .app
            .as_ref()
            .and_then(|app| self.services.get(app).cloned());
        if matches!(event.kind, EventKind::Unreachable { .. }) {
            let settings = node.effective_settings();
            record.tolerance_ms = settings.outage_tolerance.as_millis().try_into().ok();
            // Half the gap between two exchanges, and a failed probe that takes about as long.
            let gap = settings.period.as_millis() / (2 * settings.rings as u128 + 2);
            record.unnoticed_ms = gap.try_into().ok();
        }
        let is_death = matches!(event.kind, EventKind::Dead { .. });
        let is_agreed =
            record.kind == "member-degraded" || record.cause.as_deref() == Some("verdict");
        if is_death || is_agreed {
            let files = node.case_files(event.member.name.as_str());
            let mut files = files.iter();
            let file = files
                .find(|file| file.removed == is_death && file.instance == event.member.instance);
            record.evidence = file.map(|file| Box::new(shapes::case(file, clock)));
            let mut testimonies = record.evidence.iter().flat_map(|case| &case.testimonies);
            record.silence = testimonies
                .by_ref()
                .filter_map(|of| of.silence.clone())
                .last();
        }
        self.add(&record);
    }

    /// An agent that starts reports what it finds as events, but those are not their times.
    fn is_worth_keeping(&mut self, event: &muster_swim::Event) -> bool {
        let member = &event.member;
        let is_older = member.instance < self.origin;
        let is_recent = |time: Time| event.time.since(time) < CATCH_UP;
        let is_joining = self.admitted.is_none_or(is_recent);
        match event.kind {
            EventKind::Up if member.is_self => {
                self.admitted.get_or_insert(event.time);
                true
            }
            EventKind::Up | EventKind::CoordinatorChanged => !(is_older && is_joining),
            EventKind::Updated
            | EventKind::AppUp { .. }
            | EventKind::AppDown { .. }
            | EventKind::AppHealth { .. } => !(is_older && is_joining && is_recent(member.since)),
            EventKind::Reachable => self.troubled.remove(&member.name),
            EventKind::Suspect { .. }
            | EventKind::Unreachable { .. }
            | EventKind::Degraded { .. } => {
                self.troubled.insert(member.name.clone());
                true
            }
            EventKind::Dead { .. } | EventKind::Left => {
                self.troubled.remove(&member.name);
                self.admitted.is_some()
            }
            EventKind::QuorumLost
            | EventKind::QuorumRegained { .. }
            | EventKind::SelfRemoved { .. }
            | EventKind::SelfReadmitted => true,
        }
    }

    pub(super) fn add(&mut self, record: &Record) {
        let line = self.store.add(record);
        self.write(line);
    }

    pub(super) fn import(&mut self, lines: &[&str]) {
        let new = self.store.import(lines);
        self.write(new);
    }

    /// Applies the limit of age, and repairs the file if that is due.
    pub(super) fn maintain(&mut self) {
        self.write(None);
    }

    /// Retries a failed write, even if there is nothing new to record.
    pub(super) fn repair_file(&mut self) {
        if let Some(file) = self.file.as_mut().filter(|file| !file.is_current()) {
            file.maintain(&self.store, false);
        }
    }

    fn write(&mut self, lines: impl IntoIterator<Item = Line>) {
        let has_expired = self.store.expire(history::millis_of(SystemTime::now()));
        if let Some(file) = &mut self.file {
            lines.into_iter().for_each(|line| file.append(line));
            file.maintain(&self.store, has_expired);
        }
    }
}

/// A record of the present time about this member.
pub(super) fn own_record(kind: &'static str, me: &Name) -> Record {
    let mut record = Record::default();
    (record.time, record.kind) = (shapes::rfc3339(SystemTime::now()), kind.into());
    record.member = me.to_string();
    record
}
