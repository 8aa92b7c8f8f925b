//! How instances have ended, according to the history that the voters keep.

use std::collections::BTreeMap;

use muster_client::shapes::History;

use crate::shapes::Word;

/// The end of an instance.
#[derive(Clone, Debug)]
pub(super) struct End {
    pub(super) is_death: bool,
    pub(super) cause: Option<Word>,
}

impl End {
    pub(super) fn unexplained() -> End {
        End {
            is_death: false,
            cause: Some("unknown".into()),
        }
    }
}

/// The recorded ends, by name and instance.
#[derive(Debug, Default)]
pub(super) struct Verdicts(pub(super) BTreeMap<(String, u64), End>);

impl Verdicts {
    pub(super) fn of(history: History) -> Verdicts {
        let records = history
            .incidents
            .into_iter()
            .flat_map(|incident| incident.records);
        let ends = records.filter_map(|record| {
            let (is_death, cause) = match (&*record.kind, record.cause.as_deref()) {
                ("member-left", _) => (false, None),
                ("member-dead", Some("convicted" | "replaced")) => (true, record.cause),
                ("member-dead", _) => (true, Some("unknown".into())),
                _ => return None,
            };
            Some(((record.member, record.instance?), End { is_death, cause }))
        });
        Verdicts(ends.collect())
    }

    pub(super) fn get(&self, name: &str, instance: u64) -> Option<End> {
        self.0.get(&(name.to_owned(), instance)).cloned()
    }

    /// The instances of a member after `first` and before `last`.
    pub(super) fn between(&self, name: &str, first: u64, last: u64) -> Vec<(u64, End)> {
        let later = self.0.range((name.to_owned(), first.saturating_add(1))..);
        later
            .take_while(|((member, instance), _)| member == name && *instance < last)
            .map(|((_, instance), end)| (*instance, end.clone()))
            .collect()
    }
}
