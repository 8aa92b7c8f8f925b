//! The outage tolerance, and the settings that follow from it.

use std::time::Duration;

use muster_swim::ProtocolSettings;

use super::{Settings, human};

/// The values that were set. The others follow from the preset and from `lease`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tolerance {
    pub(super) outage: Option<Duration>,
    pub(super) grace: Option<Duration>,
}

impl Settings {
    /// All protocol settings: [`Settings::swim`], the outage tolerance and the termination grace.
    pub(crate) fn protocol(&self) -> ProtocolSettings {
        let mut settings = ProtocolSettings::from(self.swim.clone());
        // On its own, a short `lease` selects short leases of locks, and so a low tolerance.
        let derived = settings.outage_tolerance.min(self.tolerance_of_preset());
        settings.outage_tolerance = self.tolerance.outage.unwrap_or(derived);
        settings.termination_grace = self.tolerance.grace.unwrap_or(settings.termination_grace);
        settings.ephemeral = self.ephemeral;
        settings
    }

    fn tolerance_of_preset(&self) -> Duration {
        ProtocolSettings::from(self.preset.config()).outage_tolerance
    }

    /// Warnings about settings that undercut the tolerance, or that of the preset.
    pub(super) fn tolerance_doubts(&self) -> impl Iterator<Item = String> {
        let (settings, usual) = (self.protocol(), self.tolerance_of_preset());
        let is_lowered = self.tolerance.outage.is_none() && settings.outage_tolerance < usual;
        let lowered = is_lowered.then(|| {
            format!(
                "{} undercuts the preset's outage_tolerance ({}), which is therefore {}; set \
                 outage_tolerance explicitly",
                self.lowering_setting(),
                human(usual),
                human(settings.outage_tolerance)
            )
        });
        lowered.into_iter().chain(undercut(&settings))
    }

    /// Raises the timeouts that would undercut the tolerance, unless they were set too.
    pub(super) fn follow_tolerance(&mut self, is_set: impl Fn(&str) -> bool) {
        let Some(tolerance) = self.tolerance.outage else {
            return;
        };
        let raised = self.protocol().with_outage_tolerance(tolerance);
        if raised
            .check()
            .iter()
            .any(|error| error.setting == "outage_tolerance")
        {
            return;
        }
        if !is_set("stall_timeout") {
            self.swim.stall_timeout = raised.stall_timeout;
        }
        if !is_set("suspicion") {
            self.swim.suspicion = raised.suspicion;
        }
    }

    fn lowering_setting(&self) -> &'static str {
        match self.swim.lease < self.preset.config().lease {
            true => "lease",
            false => "probe_timeout_min",
        }
    }

    /// The setting that has moved this one, which was not set, away from its preset.
    pub(super) fn leading_setting(&self, name: &str) -> Option<&'static str> {
        let (own, preset) = (
            self.protocol(),
            ProtocolSettings::from(self.preset.config()),
        );
        match name {
            "stall_timeout" if own.stall_timeout != preset.stall_timeout => {
                Some("outage_tolerance")
            }
            "suspicion" if own.suspicion != preset.suspicion => Some("outage_tolerance"),
            "outage_tolerance" if own.outage_tolerance != preset.outage_tolerance => {
                Some(self.lowering_setting())
            }
            "termination_grace" if own.termination_grace != preset.termination_grace => {
                Some("lease")
            }
            _ => None,
        }
    }
}

/// Describes the setting that gives a shorter pause a lasting effect, if there is one.
pub(crate) fn undercut(settings: &ProtocolSettings) -> Option<String> {
    (settings.stall_timeout < settings.outage_tolerance).then(|| {
        format!(
            "stall_timeout is {}, which undercuts outage_tolerance ({}): a process that pauses for \
             that long is declared dead; raise or remove stall_timeout",
            human(settings.stall_timeout),
            human(settings.outage_tolerance)
        )
    })
}
