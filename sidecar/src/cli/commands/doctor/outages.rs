//! Compares the outages that members have survived with the outage tolerance.

use std::time::{Duration, SystemTime};

use muster_client::AsyncClient;
use muster_client::shapes::Incident;

use super::finding::Finding;
use crate::settings::human;
use crate::shapes::rfc3339;

/// How far back outages count.
const PERIOD: Duration = Duration::from_secs(7 * 86_400);

/// The percentage of the tolerance from which an outage is close to it.
const CLOSE: u64 = 60;

/// The recent incidents.
pub(super) async fn recent(client: &AsyncClient) -> Vec<Incident> {
    let from = rfc3339(SystemTime::now() - PERIOD);
    let history = client.history(&[("from", &from)]).await;
    history.map(|of| of.incidents).unwrap_or_default()
}

/// Warns if an outage came close to the present tolerance, in milliseconds, and suggests twice its
/// length.
pub(super) fn check(incidents: &[Incident], tolerance: u64) -> Option<Finding> {
    let outages = incidents.iter().filter_map(|of| Some((of.outage_ms?, of)));
    let close: Vec<_> = outages
        .filter(|(ms, _)| ms * 100 >= tolerance * CLOSE)
        .collect();
    let (longest, incident) = close.iter().max_by_key(|(ms, _)| *ms)?;
    let found = format!(
        "{} of the last 7 days came close to the outage tolerance of {}, or exceeded it; the \
         longest lasted about {longest} ms, on {} at {}",
        match close.len() {
            1 => "1 outage".to_owned(),
            count => format!("{count} outages"),
        },
        human(Duration::from_millis(tolerance)),
        incident.members.join(", "),
        incident.start
    );
    let advice = format!(
        "a longer one causes a failover; find the cause with `muster history`, or set \
         outage_tolerance = \"{}s\" on all members, which delays the detection of failures too",
        (2 * longest).div_ceil(1000)
    );
    Some(Finding::warn("outages", found, advice))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_close_to_the_present_tolerance_gets_a_suggestion() {
        let outages = [400, 1199, 1700, 1200].map(|ms| {
            let mut incident = Incident::default();
            (incident.outage_ms, incident.members) = (Some(ms), vec![format!("n{ms}")]);
            incident
        });
        assert!(check(&outages[..2], 2000).is_none());
        let finding = check(&outages, 2000).unwrap();
        assert!(finding.found.starts_with("2 outages"), "{finding:?}");
        assert!(finding.found.contains("1700 ms, on n1700"), "{finding:?}");
        assert!(
            format!("{finding:?}").contains(r#"= \"4s\""#),
            "{finding:?}"
        );
        assert!(check(&outages, 4000).is_none(), "the advice helps");
    }
}
