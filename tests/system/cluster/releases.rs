//! The steps of an upgrade, with the current binary in the place of both releases.
//! `tests/compat/upgrade` runs the same tests with the real releases.

use muster_tests::Release;

use crate::mixed;

#[test]
fn members_are_upgraded_one_by_one_and_one_is_downgraded() {
    mixed::one_by_one(&Release::current(), &Release::current());
}

#[test]
fn the_coordinator_of_a_mixed_cluster_has_a_successor() {
    mixed::coordinator_dies(&Release::current(), &Release::current());
}

#[test]
fn an_app_keeps_its_health_over_restarts() {
    mixed::app_is_attached_again(&[
        &Release::current(),
        &Release::current(),
        &Release::current(),
    ]);
}
