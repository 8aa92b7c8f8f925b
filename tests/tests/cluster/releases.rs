//! An upgrade without a second build: today's members, told to speak the protocol of the first
//! release. `tests/upgrade` runs the same with that release itself.

use muster_tests::Release;

use crate::mixed;

#[test]
fn members_are_upgraded_one_by_one_and_one_goes_back() {
    mixed::one_by_one(&Release::speaking(1), &Release::today());
}

#[test]
fn whoever_decides_among_two_releases_has_a_successor() {
    mixed::coordinator_dies(&Release::speaking(1), &Release::today());
}

#[test]
fn an_app_keeps_its_health_over_restarts() {
    mixed::app_is_attached_again(&[&Release::speaking(4), &Release::today(), &Release::today()]);
}
