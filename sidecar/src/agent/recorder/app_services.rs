//! The service of each app name. An event does not have it, and the catalog has already lost the
//! endpoint when its end is recorded.

use std::collections::BTreeMap;

use muster_swim::Service;

/// An app that has ended is remembered until at least this many new names have appeared.
const SPARE: usize = 1024;

/// The name of a service, and the lock to which the endpoint belongs.
type Names = (String, Option<String>);

#[derive(Debug, Default)]
pub(super) struct AppServices {
    current: BTreeMap<String, Names>,
    /// What the last sweep has removed from `current`.
    ended: BTreeMap<String, Names>,
    /// How many apps it has left there.
    kept: usize,
}

impl AppServices {
    pub(super) fn get(&self, app: &str) -> Option<&Names> {
        self.current.get(app).or_else(|| self.ended.get(app))
    }

    pub(super) fn note(&mut self, app: &str, service: &Service) {
        let (name, lock) = (&service.name, service.lock().map(|(lock, _)| lock));
        let known = self.current.get(app);
        if known.is_none_or(|known| (&known.0, known.1.as_deref()) != (name, lock)) {
            self.current
                .insert(app.to_owned(), (name.clone(), lock.map(str::to_owned)));
        }
    }

    /// Forgets apps that no longer exist. It reads `existing` only after enough new names.
    pub(super) fn sweep<'a>(&mut self, existing: impl Iterator<Item = &'a str>) {
        if self.current.len() >= 2 * self.kept + SPARE {
            self.ended = std::mem::take(&mut self.current);
            self.current = existing
                .filter_map(|app| self.ended.remove_entry(app))
                .collect();
            self.kept = self.current.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_existing_and_recent_apps_are_remembered() {
        let (mut known, service) = (AppServices::default(), Service::new("web", 80));
        known.note("lasting", &service);
        for at in 0..10 * SPARE {
            known.note(&at.to_string(), &service);
            known.sweep(["lasting"].into_iter());
            assert!(
                known
                    .get(&at.saturating_sub(SPARE - 1).to_string())
                    .is_some()
            );
            assert!(known.current.len() + known.ended.len() < 3 * SPARE);
        }
        assert_eq!(known.get("lasting"), Some(&("web".to_owned(), None)));
    }
}
