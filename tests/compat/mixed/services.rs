//! Services in a cluster with members of the previous release.

use muster_client::shapes::Registration;
use muster_tests::Release;

use crate::mixed::{TIMEOUT, five, replace};

/// Two upgraded members share a service, although all others, and the coordinator, are older.
pub(crate) fn among_older_members(old: &Release, new: &Release) {
    let mut cluster = five(old);
    let coordinator = cluster.coordinator();
    let [provider, consumer] = [coordinator % 5 + 1, (coordinator + 1) % 5 + 1];
    replace(&mut cluster, provider, new);
    replace(&mut cluster, consumer, new);
    let client = |number| muster_client::Client::at(cluster.host(number).socket());
    let mut registration = Registration::new(80);
    (registration.check, registration.tags) = ("none".parse().ok(), vec!["x".repeat(2000)]);
    let _web = client(provider)
        .attach_service("web", &registration)
        .expect("a valid service");
    for (is_draining, health, listed) in [(false, "passing", 1), (true, "failing", 0)] {
        client(provider)
            .drain(None, is_draining)
            .expect("it is stored");
        cluster.wait(TIMEOUT, "both releases know its health", |_| {
            let member = client(coordinator).member(&format!("n{provider}"));
            let app = member
                .map_err(|error| error.to_string())?
                .apps
                .remove("web")
                .unwrap_or_default();
            let web = client(consumer)
                .service("web", &[])
                .map_err(|error| error.to_string())?;
            let is_known = app.health.as_deref() == Some(health) && web.endpoints.len() == listed;
            is_known.then_some(()).ok_or(format!("{app:?} {web:?}"))
        });
    }
    let _db = client(coordinator)
        .attach_service("db", &registration)
        .expect("an older agent accepts it too");
    cluster.wait(TIMEOUT, "both releases list it", |_| {
        for number in [coordinator, consumer] {
            let db = client(number).service("db", &[]);
            let db = db.map_err(|error| format!("n{number}: {error}"))?;
            if db.endpoints.len() != 1 {
                return Err(format!("n{number}: {db:?}"));
            }
        }
        Ok(())
    });
}
