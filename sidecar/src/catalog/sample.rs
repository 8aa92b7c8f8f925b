//! A shared catalog with known contents, for tests and fuzzing.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use muster_swim::{
    CatalogState, Config, EndpointState, Identity, Instance, Listing, Name, Node, PersistentState,
    Registration, Service, Tags, VoterKey,
};

use super::SharedCatalog;
use crate::clock::Clock;

pub(crate) fn identity() -> Identity {
    let name = |text| Name::new(text).expect("a valid name");
    Identity {
        cluster: name("prod"),
        name: name("db1.Example.org"),
        addr: SocketAddr::from(([10, 9, 9, 9], 7946)),
        instance: Instance(1_767_322_645_123_456),
        tags: Tags::new([("zone", "west")]).expect("a valid tag"),
    }
}

/// Has one member, and each service with that many listed endpoints and one failing endpoint.
///
/// Endpoint N has the address 10.0.0.N and port 80. The first has the tag `V1.2`. In the service
/// `weighted`, the weight is 10, and the second warns.
pub(crate) fn catalog(services: &[(&str, u32)]) -> Arc<SharedCatalog> {
    let now = Clock::start().now();
    let memory = PersistentState::volatile(VoterKey::from_seed(&[1; 32]));
    let mut node = Node::new(Config::local(), identity(), memory, 1, now).expect("valid settings");
    let registration = Registration::new(Service::new("model", 80));
    node.attach_service("model", &registration, None, now)
        .expect("a valid service");
    let model: Listing = node.services().get("model").expect("it was just attached");
    let member = node.members().next().expect("a node knows itself");
    let endpoint = |service: &str, number: u32| {
        let mut definition = Service::new(service, 80);
        definition.address = Some(IpAddr::V4(Ipv4Addr::from_bits(10 << 24 | number)));
        definition.tags = Vec::from_iter((number == 1).then(|| "V1.2".to_owned()));
        definition.details.weights = (service == "weighted").then_some((10, 1));
        let mut endpoint = model.endpoints[0].clone();
        (endpoint.app, endpoint.service) =
            (format!("{service}-{number}").into(), definition.into());
        if number == 0 {
            (endpoint.state, endpoint.is_listed) = (EndpointState::Starting, false);
        } else if (service, number) == ("weighted", 2) {
            endpoint.state = EndpointState::Warning;
        }
        endpoint
    };
    let catalog = SharedCatalog::new(1);
    catalog.update(|snapshot| {
        snapshot.state = CatalogState::Complete;
        let entry = snapshot.changed_member(&member, &node, Duration::ZERO);
        snapshot.set_member(member.name.clone(), entry);
        for (name, count) in services {
            let mut listing = model.clone();
            listing.endpoints = (0..=*count).map(|number| endpoint(name, number)).collect();
            snapshot.set_endpoints(name, None, Some(listing));
        }
    });
    Arc::new(catalog)
}
