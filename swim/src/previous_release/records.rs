//! Records at version 7, where the profile and the summary are text in two reserved tags, and share
//! the room of the user's tags.

use std::borrow::Cow;

use super::record_fields::{PROFILE, SUMMARY};
use super::tags::{TagsRef, check_room};
use super::{Intent, Profile, Record, Status, Summary, TagError, Tags};
use crate::base::config::Timing;
use crate::base::{Epoch, limits};

const SUMMARY_KEY: &str = "muster.services";
const PROFILE_KEY: &str = "muster.protocol";

/// The text of a profile is never longer.
const PROFILE_BYTES: usize = 48;

impl Profile {
    /// Numbers, separated by commas. Release 0.5 ignores those after the seventh.
    pub(crate) fn text(&self) -> String {
        let (protocol, bound) = (self.protocol, self.longest_lock_lease_ms);
        let [tolerance, grace, lease] = self.timing.millis();
        let epoch = self
            .abandoned_epoch
            .map_or_else(String::new, |epoch| epoch.to_string());
        let intent = self.intent as u8;
        let text = format!("{protocol},{tolerance},{bound},{epoch},{grace},{lease},{intent}");
        match self.version_limit != protocol || self.is_prepared || self.voters > 0 {
            true => format!(
                "{text},{},{},{}",
                self.version_limit,
                u8::from(self.is_prepared),
                self.voters
            ),
            false => text,
        }
    }

    /// Accepts only a text that can be relayed unchanged.
    pub(crate) fn parse(text: &str) -> Option<Profile> {
        let mut numbers = text.split(',').map(|word| word.parse::<u64>().ok());
        let mut next = || numbers.next().flatten();
        let (protocol, tolerance) = (next()? as u8, next()?);
        let intents = [Intent::Votes, Intent::NeverVotes, Intent::Retires];
        let profile = Profile {
            protocol,
            longest_lock_lease_ms: next()? as u32,
            abandoned_epoch: next().map(Epoch),
            timing: Timing::from_millis([tolerance, next()?, next()?]),
            intent: *intents.get(next()? as usize)?,
            version_limit: next().map_or(protocol, |limit| limit as u8),
            is_prepared: next() == Some(1),
            voters: next().unwrap_or(0) as u8,
        };
        (profile.text() == text).then_some(profile)
    }
}

/// Whether a member of either release would take this tag for a profile or a summary.
pub(super) fn is_reserved(key: &str, value: &str) -> bool {
    let numbers = || value.split(',').map_while(|word| word.parse::<u32>().ok());
    key == PROFILE_KEY && numbers().count() >= 3
        || key == SUMMARY_KEY && Summary::try_from(value).is_ok()
}

impl TagsRef<'_> {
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

impl Tags {
    fn with_summary_tag(&self) -> impl Iterator<Item = (&str, &str)> {
        self.iter()
            .chain(self.summary().map(|of| (SUMMARY_KEY, of.as_str())))
    }

    /// Whether a profile may be missing only because the other tags leave no room for it.
    pub(crate) fn may_hide_profile(&self) -> bool {
        let longest = "0".repeat(PROFILE_BYTES);
        self.value(PROFILE_KEY)
            .is_some_and(|value| !is_reserved(PROFILE_KEY, value))
            || check_room(self.with_summary_tag().chain([(PROFILE_KEY, &*longest)])).is_err()
    }

    /// Fails if the user's tags leave no room for the summary.
    pub(crate) fn check_room_for_summary(&self) -> Result<(), TagError> {
        if self.summary().is_some() && self.value(SUMMARY_KEY).is_some() {
            return Err(TagError::Key);
        }
        check_room(self.with_summary_tag())
    }

    /// The same with reserved tags in place of the fields, if they fit.
    fn flattened(&self) -> Option<Tags> {
        let profile = self.profile().map(Profile::text);
        let all = || {
            self.with_summary_tag()
                .chain(profile.as_deref().map(|text| (PROFILE_KEY, text)))
        };
        check_room(all()).ok()?;
        Some(Tags::unchecked(all())).filter(|tags| tags.len() == all().count())
    }

    /// Omits the fields for which there is no room at this version.
    pub(crate) fn fitted_to(mut self, version: u8) -> Tags {
        if version == limits::OLDEST_PROTOCOL {
            self = self.with_departure(None).with_stopping(false);
            if self.check_room_for_summary().is_err() {
                self = self.with_summary(None);
            }
            if self.flattened().is_none() {
                self = self.with_profile(None);
            }
        }
        self
    }
}

impl Record {
    /// The record as it is sent at this version. One that does not fit keeps its fields while its
    /// member is present: either that member is about to replace it, or the version has just risen.
    pub(crate) fn at_version(&self, version: u8, status: Status) -> Cow<'_, Record> {
        let tags = match status.is_present() {
            _ if version > limits::OLDEST_PROTOCOL || self.tags.fields().is_none() => None,
            true => self.tags.flattened(),
            false => self.tags.clone().fitted_to(version).flattened(),
        };
        tags.map_or(Cow::Borrowed(self), |tags| {
            Cow::Owned(Record {
                tags,
                ..self.clone()
            })
        })
    }
}
