//! Two releases in one cluster. `tests/compat/upgrade` builds the earlier one, and passes its
//! path in `MUSTER_EARLIER`.

mod mixed;
mod services;

use std::env;
use std::path::PathBuf;

use muster_tests::Release;

fn earlier() -> Release {
    let path = env::var_os("MUSTER_EARLIER").expect("run this with `tests/compat/upgrade`");
    Release::built(PathBuf::from(path))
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
