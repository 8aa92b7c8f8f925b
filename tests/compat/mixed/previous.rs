//! The previous release, which works in one cluster with the current one.

use muster_tests::Release;

use crate::{earlier, jobs, mixed, services};

#[test]
fn an_upgrade_and_a_downgrade_cost_no_job() {
    jobs::there_and_back(&earlier(), &Release::current(), &[]);
}

#[test]
fn the_same_holds_if_the_tags_leave_no_room_for_the_profiles() {
    let tag = format!("f={}", "x".repeat(1023));
    jobs::there_and_back(&earlier(), &Release::current(), &["--tag", &tag]);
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
