//! The part of the status that describes the agreed timing.

use std::time::Duration;

use muster_swim::{AgreedSetting, Node, Time};

use crate::settings::{human, undercut};
use crate::shapes::Status;

pub(super) fn describe(status: &mut Status, node: &Node, now: Time) {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let effective = node.effective_settings();
    status.lease_ms = millis(node.settings().lease);
    status.outage_tolerance_ms = millis(effective.outage_tolerance);
    status.longest_lease_ms = millis(node.recovery_wait(now));
    status.tolerance_warnings.extend(undercut(effective));
    // These are not agreed, but follow a higher tolerance.
    for (name, time) in [
        ("stall_timeout", effective.stall_timeout),
        ("suspicion", effective.suspicion),
    ] {
        status.timing_ms.insert(name.to_owned(), millis(time));
    }
    for setting in node.agreed_settings() {
        status
            .timing_ms
            .insert(setting.name.to_owned(), millis(setting.effective));
        status.timing_differences.extend(difference(&setting));
    }
}

fn difference(setting: &AgreedSetting) -> Option<String> {
    let source = match (&setting.source, setting.is_source_absent) {
        (Some(name), true) => format!("the absent member {name}; `muster remove {name}` ends that"),
        (Some(name), false) => name.to_string(),
        (None, _) => "another member, now or until recently".to_owned(),
    };
    let (name, own, effective) = (setting.name, human(setting.own), human(setting.effective));
    (own != effective)
        .then(|| format!("{name} is {own} here, but {effective} is in effect, as on {source}"))
}
