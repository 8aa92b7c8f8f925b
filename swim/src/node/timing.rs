//! The public methods about the timing on which the cluster agrees.

use std::time::Duration;

use super::Node;
use crate::agreed_state::ShortName;
use crate::agreement::Input as ToReplica;
use crate::base::config::TIMING_SETTINGS;
use crate::base::{ConfigError, LockTiming, ProtocolSettings, Time};
use crate::members::Name;

/// One of the settings of which a cluster uses the highest value.
///
/// ```
/// # use muster_swim::doctest::*;
/// # let (mut node, mut now) = founder()?;
/// use std::time::Duration;
///
/// let patient = node.settings().clone().with_outage_tolerance(Duration::from_secs(10));
/// node.set_timing(&patient, now)?;
/// let tolerance = &node.agreed_settings()[0];
/// assert_eq!((tolerance.name, tolerance.effective.as_secs()), ("outage_tolerance", 10));
/// assert!(node.recovery_wait(now) > node.effective_settings().lock_lease());
/// assert_eq!(node.grace_of(patient.lock_lease()), patient.termination_grace);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AgreedSetting {
    /// `outage_tolerance`, `termination_grace` or `lease`.
    pub name: &'static str,
    /// The value that was set on this member.
    pub own: Duration,
    /// The value that is in effect.
    pub effective: Duration,
    /// If those differ: a member that has the effective value, if one is known.
    pub source: Option<Name>,
    /// Whether the value is kept only for a member that is absent.
    pub is_source_absent: bool,
}

/// The agreed timing. [`AgreedSetting`] has an example.
impl Node {
    /// This member's settings, raised to the values of the cluster. See the example of
    /// [`AgreedSetting`].
    pub fn effective_settings(&self) -> &ProtocolSettings {
        &self.shared.config
    }

    /// The settings on which the cluster agrees. See the example of [`AgreedSetting`].
    pub fn agreed_settings(&self) -> Vec<AgreedSetting> {
        let (own, effective) = (self.settings.timing(), self.shared.config.timing());
        let agreed = self.replica.agreed_timing().unwrap_or_default();
        let describe = |(at, name): (usize, &'static str)| {
            let (own, effective) = (own.values[at], effective.values[at]);
            let roster = self.replica.roster().filter(|_| own != effective);
            let source = roster.and_then(|roster| match agreed.kept_for[at] {
                Some(kept) => roster
                    .removed()
                    .map(|of| &of.name)
                    .find(|name| ShortName::of(name) == kept),
                None => roster.entries().iter().map(|of| &of.name).find(|name| {
                    let held = self.membership.table().get(name.as_str());
                    let profile = held.and_then(|member| member.statement.record.fields.profile());
                    profile.is_some_and(|of| of.timing.values[at] == effective)
                }),
            });
            AgreedSetting {
                name,
                own,
                effective,
                source: source.cloned(),
                is_source_absent: agreed.kept_for[at].is_some(),
            }
        };
        TIMING_SETTINGS
            .into_iter()
            .enumerate()
            .map(describe)
            .collect()
    }

    /// How long before the end of a lease of this length its holder must begin to stop. See the
    /// example of [`AgreedSetting`].
    pub fn grace_of(&self, lease: Duration) -> Duration {
        LockTiming::of(&self.shared.config).agreed_grace_within(lease)
    }

    /// Takes `outage_tolerance`, `termination_grace`, `lease`, `stall_timeout` and `suspicion` from
    /// these settings. See the example of [`AgreedSetting`].
    pub fn set_timing(&mut self, from: &ProtocolSettings, now: Time) -> Result<(), ConfigError> {
        self.enter(now);
        let mut new = self.settings.clone();
        (new.outage_tolerance, new.termination_grace) =
            (from.outage_tolerance, from.termination_grace);
        (new.lease, new.stall_timeout, new.suspicion) =
            (from.lease, from.stall_timeout, from.suspicion);
        if let Some(error) = new.check().into_iter().next() {
            return Err(error);
        }
        self.settings = new;
        self.follow_agreed_timing();
        step!(self.membership.refresh_profile());
        self.send(ToReplica::NewSettings);
        Ok(())
    }

    /// How long a recovery on this member would wait for earlier leases before it grants a lock.
    /// See the example of [`AgreedSetting`].
    pub fn recovery_wait(&self, now: Time) -> Duration {
        self.replica.recovery_wait(&self.around(now))
    }

    pub(super) fn follow_agreed_timing(&mut self) {
        let agreed = self.replica.agreed_timing();
        self.shared.config = self.settings.raised_to(agreed.unwrap_or_default().timing);
        self.shared.transport.slowest_answer = self.shared.config.slowest_answer();
    }
}
