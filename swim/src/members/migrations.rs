//! Reads records in which the profile and the summary are text in two reserved tags. Voters have
//! stored such records, and the entrance recognizes an unsupported peer by one.

use super::record_fields::{PROFILE, SUMMARY};
use super::tag_map::TagMapRef;
use super::{Intent, Profile, Summary};
use crate::base::Epoch;
use crate::base::config::Timing;

const SUMMARY_KEY: &str = "muster.services";
const PROFILE_KEY: &str = "muster.protocol";

impl Profile {
    /// Reads numbers that are separated by commas. The last three are optional.
    pub(crate) fn parse(text: &str) -> Option<Profile> {
        let mut numbers = text.split(',').map(|word| word.parse::<u64>().ok());
        let mut next = || numbers.next().flatten();
        let (protocol, tolerance) = (next()? as u8, next()?);
        let intents = [Intent::Votes, Intent::NeverVotes, Intent::Retires];
        Some(Profile {
            protocol,
            longest_lock_lease_ms: next()? as u32,
            abandoned_epoch: next().map(Epoch),
            timing: Timing::from_millis([tolerance, next()?, next()?]),
            intent: *intents.get(next()? as usize)?,
            version_limit: next().map_or(protocol, |limit| limit as u8),
            is_prepared: next() == Some(1),
            voters: next().unwrap_or(0) as u8,
        })
    }
}

/// Whether a member would take this tag for a profile or a summary.
pub(super) fn is_reserved(key: &str, value: &str) -> bool {
    let numbers = || value.split(',').map_while(|word| word.parse::<u32>().ok());
    key == PROFILE_KEY && numbers().count() >= 3
        || key == SUMMARY_KEY && Summary::try_from(value).is_ok()
}

impl TagMapRef<'_> {
    pub(super) fn move_reserved_tags_to_fields(&mut self) {
        self.pairs.retain(|&mut (key, value)| {
            if key == PROFILE_KEY
                && let Some(profile) = Profile::parse(value)
            {
                self.fields = self.fields.with(PROFILE, Some(&profile));
            } else if key == SUMMARY_KEY
                && let Ok(summary) = Summary::try_from(value)
            {
                self.fields = self.fields.with(SUMMARY, Some(&summary));
            } else {
                return true;
            }
            false
        });
    }
}
