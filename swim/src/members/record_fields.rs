//! The optional fields of a record. They are kept in its [`Tags`], because the fields of the public
//! type [`Record`](super::Record) are fixed, but they are hidden and have their own limit.

use std::sync::Arc;

use super::{Instance, Loss, Profile, Summary, Tags};
use crate::base::{Field, Fields};

pub(super) const PROFILE: Field<Profile> = Field::new(1);
pub(super) const SUMMARY: Field<Summary> = Field::new(2);
/// An earlier instance that has left, although it may still be in the view (design: Restarts).
const DEPARTURE: Field<Instance> = Field::new(3);
/// The member is stopping, but has not sent its leave message yet (design: Voters).
const STOPPING: Field<bool> = Field::new(4);
/// The member is degraded (design: Half-broken hosts).
const LOSS: Field<Loss> = Field::new(5);
/// The member's death retires it (design: Retirement).
const EPHEMERAL: Field<bool> = Field::new(6);
/// A bit for each slot of the manifest whose app no earlier instance has had (design: Services).
const NEW_RUNS: Field<u64> = Field::new(7);

/// All fields as their member encoded them, and the values of those that this release knows.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RecordFields {
    encoded: Fields,
    profile: Option<Profile>,
    summary: Option<Summary>,
    loss: Option<Box<Loss>>,
}

impl Tags {
    pub(crate) fn fields(&self) -> Option<&Fields> {
        Some(&self.fields.as_ref()?.encoded)
    }

    pub(crate) fn profile(&self) -> Option<&Profile> {
        self.fields.as_ref()?.profile.as_ref()
    }

    pub(crate) fn summary(&self) -> Option<&Summary> {
        self.fields.as_ref()?.summary.as_ref()
    }

    pub(crate) fn loss(&self) -> Option<&Loss> {
        self.fields.as_ref()?.loss.as_deref()
    }

    pub(crate) fn departure(&self) -> Option<Instance> {
        self.fields()?.get(DEPARTURE)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.fields().and_then(|of| of.get(STOPPING)) == Some(true)
    }

    pub(crate) fn is_ephemeral(&self) -> bool {
        self.fields().and_then(|fields| fields.get(EPHEMERAL)) == Some(true)
    }

    pub(crate) fn new_runs(&self) -> u64 {
        let slots = self.fields().and_then(|fields| fields.get(NEW_RUNS));
        slots.unwrap_or_default()
    }

    pub(crate) fn with_fields(&self, encoded: Fields) -> Tags {
        let mut tags = self.visible();
        tags.fields = (!encoded.is_empty()).then(|| {
            Arc::new(RecordFields {
                profile: encoded.get(PROFILE),
                summary: encoded.get(SUMMARY),
                loss: encoded.get(LOSS).map(Box::new),
                encoded,
            })
        });
        tags
    }

    pub(crate) fn with_profile(&self, profile: Option<&Profile>) -> Tags {
        self.with_fields(
            self.fields()
                .unwrap_or(&Fields::default())
                .with(PROFILE, profile),
        )
    }

    pub(crate) fn with_summary(&self, summary: Option<&Summary>) -> Tags {
        self.with_fields(
            self.fields()
                .unwrap_or(&Fields::default())
                .with(SUMMARY, summary),
        )
    }

    pub(crate) fn with_loss(&self, loss: Option<&Loss>) -> Tags {
        self.with_fields(self.fields().unwrap_or(&Fields::default()).with(LOSS, loss))
    }

    pub(crate) fn with_departure(&self, departure: Option<&Instance>) -> Tags {
        self.with_fields(
            self.fields()
                .unwrap_or(&Fields::default())
                .with(DEPARTURE, departure),
        )
    }

    pub(crate) fn with_stopping(&self, is_stopping: bool) -> Tags {
        self.with_fields(
            self.fields()
                .unwrap_or(&Fields::default())
                .with(STOPPING, is_stopping.then_some(&true)),
        )
    }

    pub(crate) fn with_ephemeral(&self, is_ephemeral: bool) -> Tags {
        self.with_fields(
            self.fields()
                .unwrap_or(&Fields::default())
                .with(EPHEMERAL, is_ephemeral.then_some(&true)),
        )
    }

    pub(crate) fn with_new_runs(&self, slots: u64) -> Tags {
        self.with_fields(
            self.fields()
                .unwrap_or(&Fields::default())
                .with(NEW_RUNS, (slots != 0).then_some(&slots)),
        )
    }

    /// Whether they fail to show that their member supports this version (design: Releases).
    pub(crate) fn is_older_than(&self, version: u8) -> bool {
        self.profile()
            .is_none_or(|profile| profile.protocol < version)
    }

    /// The tags of a member that publishes only a profile with this protocol version.
    #[cfg(test)]
    pub(crate) fn of_protocol(version: u8) -> Tags {
        Tags::default().with_profile(Profile::parse(&format!("{version},0,0,,0,0,0")).as_ref())
    }
}
