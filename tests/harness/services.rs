//! Registers services on an agent, and waits for their endpoints.

use muster_client::Attached;
use muster_client::shapes::{Endpoint, Registration};

use crate::{Agent, wait_for};

impl Agent {
    /// Waits until the endpoints of all services read as expected: `APP REASON` for each.
    pub fn wait_for_endpoints(&self, expected: &str) -> Vec<Endpoint> {
        let all = || {
            let all = self.client().services(&[("all", "true")]).ok()?;
            Some(Vec::from_iter(
                all.services
                    .into_iter()
                    .flat_map(|service| service.endpoints),
            ))
        };
        let is_expected = |all: &Vec<Endpoint>| {
            let text = all
                .iter()
                .map(|one| format!("{} {}", one.app, &*one.reason));
            text.collect::<Vec<_>>().join(", ") == expected
        };
        wait_for(
            expected,
            || format!("{:#?}", all()),
            || all().filter(is_expected),
        )
    }

    /// Attaches an app with an unchecked endpoint.
    pub fn register(&self, app: &str, service: &str, tags: &[&str]) -> Attached {
        let mut registration = Registration::new(80);
        registration.service = Some(service.to_owned());
        registration.tags = tags.iter().map(|tag| (*tag).to_owned()).collect();
        registration.check = "none".parse().ok();
        self.client()
            .attach_service(app, &registration)
            .expect("a valid service")
    }
}
