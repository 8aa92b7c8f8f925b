//! The protocol versions of the members. `tests/compat/upgrade` mixes real releases.

use muster_swim::limits;
use muster_swim::sim::Launch;

use crate::jobs::Jobs;
use crate::support::*;
use crate::verdicts::agreed_with;

#[test]
fn every_value_of_the_protocol_setting_gives_a_full_member() {
    let (cluster, pids) = agreed_with(1, limits::PROTOCOL.into(), |at| {
        let mut launch = Launch::numbered(at);
        launch.config.protocol = at + 1;
        launch
    });
    let mut jobs = Jobs::on(cluster, pids.clone());
    jobs.run(secs(10));
    jobs.assert_no_harm("with any setting");
    let voters = jobs.cluster.node(pids[0]).speakers();
    let versions: Vec<_> = voters.iter().map(|of| of.protocol).collect();
    assert_eq!(versions, [Some(limits::PROTOCOL); 5]);
}
