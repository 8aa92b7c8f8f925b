//! The previous release, which works in one cluster with the current one.

use muster_tests::Release;

use crate::{downgrade, earlier, jobs, mixed, obsolete_version, services};

#[test]
fn an_upgrade_and_a_downgrade_cost_no_job() {
    jobs::there_and_back(&earlier(), &Release::current());
}

#[test]
fn members_are_upgraded_one_by_one_and_one_is_downgraded() {
    mixed::one_by_one(&earlier(), &Release::current());
}

#[test]
fn an_app_keeps_its_health_over_restarts_of_both_releases() {
    let (old, new) = (earlier(), Release::current());
    mixed::app_is_attached_again(&[&old, &old, &new, &old]);
}

#[test]
fn a_newer_coordinator_has_a_successor_among_two_releases() {
    mixed::coordinator_dies(&Release::current(), &earlier());
}

#[test]
fn an_older_coordinator_has_a_successor_among_two_releases() {
    mixed::coordinator_dies(&earlier(), &Release::current());
}

#[test]
fn upgraded_members_share_services_while_the_others_are_older() {
    services::among_older_members(&earlier(), &Release::current());
}

#[test]
fn a_late_agent_is_refused_until_the_downgrade() {
    downgrade::late_agent(&earlier());
}

#[test]
fn a_returning_agent_is_refused_until_the_downgrade() {
    downgrade::returning_agent(&earlier());
}

#[test]
fn a_member_that_misses_the_downgrade_converts_its_directory_when_it_rejoins() {
    downgrade::absent_member(&earlier());
}

#[test]
fn an_older_coordinator_holds_the_version_too() {
    downgrade::older_coordinator(&earlier());
}

#[test]
fn new_agents_of_both_releases_form_a_cluster() {
    obsolete_version::form_together(&earlier());
}

#[test]
fn an_upgraded_agent_waits_until_the_cluster_version_has_risen() {
    obsolete_version::wait_for_the_rise(&earlier());
}

#[test]
fn an_upgraded_majority_raises_the_version_for_the_others() {
    obsolete_version::upgrade_a_majority(&earlier());
}
