//! Two releases in one cluster. `tests/compat/upgrade` builds the earlier one, and passes its
//! path in `MUSTER_EARLIER`.

mod downgrade;
mod jobs;
mod mixed;
mod obsolete_version;
mod previous;
mod services;
mod unsupported;

use std::env;
use std::path::PathBuf;

use muster_tests::Release;

fn earlier() -> Release {
    let path = env::var_os("MUSTER_EARLIER").expect("run this with `tests/compat/upgrade`");
    Release::built(PathBuf::from(path))
}

#[test]
fn a_stopped_cluster_continues_its_history_on_the_current_release() {
    let mut cluster = mixed::five(&earlier());
    let before = cluster.lineages();
    (1..=5).for_each(|number| cluster.host_mut(number).kill());
    for number in 1..=5 {
        cluster.host_mut(number).run_release(&Release::current());
        cluster.start(number);
    }
    cluster.wait_all_agree();
    assert_eq!(cluster.lineages(), before);
    let lock = ["lock", "job", "--timeout", "60s", "--", "true"];
    muster_tests::stdout(
        muster_tests::muster(&lock).env("MUSTER_SOCKET", cluster.host(1).socket()),
    );
}
