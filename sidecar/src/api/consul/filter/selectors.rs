//! The fields that a filter can select on each route, and their types.

use self::Shape::{Flag, Map, Number, Record, Records, Text, Texts};
use crate::api::consul::routes::{AgentRoute, Route};

type Fields = &'static [(&'static str, Shape)];

#[derive(Clone, Copy)]
pub(super) enum Shape {
    Text,
    Number,
    Flag,
    Texts,
    /// Has arbitrary keys.
    Map(&'static Shape),
    Record(Fields),
    Records(Fields),
}

/// One step from a document towards a selected value.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Field(&'static str),
    Key(String),
    AnyElement,
}

const NODE: Fields = &[
    ("ID", Text),
    ("Node", Text),
    ("Address", Text),
    ("Datacenter", Text),
    ("TaggedAddresses", Map(&Text)),
    ("Meta", Map(&Text)),
];

const MEMBER: Fields = &[
    ("Name", Text),
    ("Addr", Text),
    ("Port", Number),
    ("Tags", Map(&Text)),
    ("Status", Number),
];

const CHECK: Fields = &[
    ("Node", Text),
    ("CheckID", Text),
    ("Name", Text),
    ("Status", Text),
    ("Notes", Text),
    ("Output", Text),
    ("ServiceID", Text),
    ("ServiceName", Text),
    ("ServiceTags", Texts),
    ("Type", Text),
];

const SERVICE: Fields = &[
    ("Kind", Text),
    ("ID", Text),
    ("Service", Text),
    ("Tags", Texts),
    ("Address", Text),
    ("TaggedAddresses", ADDRESSES),
    ("Meta", Map(&Text)),
    ("Port", Number),
    ("Weights", WEIGHTS),
    ("EnableTagOverride", Flag),
    ("Proxy", PROXY),
    ("Connect", CONNECT),
];

const CATALOG_ENTRY: Fields = &[
    ("ID", Text),
    ("Node", Text),
    ("Address", Text),
    ("Datacenter", Text),
    ("TaggedAddresses", Map(&Text)),
    ("NodeMeta", Map(&Text)),
    ("ServiceKind", Text),
    ("ServiceID", Text),
    ("ServiceName", Text),
    ("ServiceTags", Texts),
    ("ServiceAddress", Text),
    ("ServiceTaggedAddresses", ADDRESSES),
    ("ServiceMeta", Map(&Text)),
    ("ServicePort", Number),
    ("ServiceWeights", WEIGHTS),
    ("ServiceEnableTagOverride", Flag),
    ("ServiceProxy", PROXY),
    ("ServiceConnect", CONNECT),
];

const HEALTH_ENTRY: Fields = &[
    ("Node", Record(NODE)),
    ("Service", Record(SERVICE)),
    ("Checks", Records(CHECK)),
];

const ADDRESSES: Shape = Map(&Record(&[("Address", Text), ("Port", Number)]));
const WEIGHTS: Shape = Record(&[("Passing", Number), ("Warning", Number)]);

// The fields of the service mesh are always empty. Clients use them to exclude its proxies.
const CONNECT: Shape = Record(&[("Native", Flag)]);
const GATEWAY: Shape = Record(&[("Mode", Text)]);
const PROXY: Shape = Record(&[
    ("DestinationServiceName", Text),
    ("DestinationServiceID", Text),
    ("LocalServiceAddress", Text),
    ("LocalServicePort", Number),
    ("Mode", Text),
    ("MeshGateway", GATEWAY),
    ("Upstreams", UPSTREAMS),
]);
const UPSTREAMS: Shape = Records(&[
    ("DestinationType", Text),
    ("DestinationNamespace", Text),
    ("DestinationName", Text),
    ("Datacenter", Text),
    ("LocalBindAddress", Text),
    ("LocalBindPort", Number),
    ("MeshGateway", GATEWAY),
]);

/// The documents that a filter selects from. `None` if the route has no list, or an empty one.
pub(super) fn of_route(route: &Route) -> Option<Shape> {
    Some(Record(match route {
        Route::Nodes => NODE,
        Route::Services | Route::CatalogService(_) => CATALOG_ENTRY,
        Route::Node(_) | Route::NodeServices(_) | Route::Agent(AgentRoute::Services) => SERVICE,
        Route::HealthService(_) => HEALTH_ENTRY,
        Route::HealthChecks(_)
        | Route::HealthNode(_)
        | Route::HealthState(_)
        | Route::Agent(AgentRoute::Checks) => CHECK,
        Route::Agent(AgentRoute::Members) => MEMBER,
        Route::Agent(_) | Route::Leader | Route::Peers | Route::Datacenters | Route::Connect => {
            return None;
        }
    }))
}

impl Shape {
    /// The steps to the value of a selector, and its type.
    pub(super) fn resolve(self, selector: &[String]) -> Result<(Vec<Step>, Shape), String> {
        let (mut steps, mut shape) = (Vec::new(), self);
        for (depth, key) in selector.iter().enumerate() {
            let unknown = || {
                let parent = match depth {
                    0 => "this route".to_owned(),
                    _ => selector[..depth].join("."),
                };
                let (selector, usage) = (selector.join("."), shape.usage());
                format!("unknown selector {selector:?}: {parent} {usage}")
            };
            shape = match shape {
                Map(inner) => {
                    steps.push(Step::Key(key.clone()));
                    *inner
                }
                Record(fields) | Records(fields) => {
                    let field = fields.iter().find(|(name, _)| name == key);
                    let (name, inner) = field.ok_or_else(unknown)?;
                    steps.extend(matches!(shape, Records(_)).then_some(Step::AnyElement));
                    steps.push(Step::Field(name));
                    *inner
                }
                Text | Number | Flag | Texts => return Err(unknown()),
            };
        }
        Ok((steps, shape))
    }

    /// Continues an error message that begins with a selector of this type.
    pub(super) fn usage(self) -> String {
        let text = match self {
            Text => "is a string; use `==`, `!=`, `in`, `contains` or `is empty`",
            Number => "is a number; use `==` or `!=` with a whole number",
            Flag => "is a boolean; use `==` or `!=` with true or false",
            Texts => "is a list; use `in`, `contains` or `is empty`",
            Map(_) => "is a map; select a key, or use `in`, `contains` or `is empty`",
            Record(fields) | Records(fields) => {
                let names: Vec<_> = fields.iter().map(|(name, _)| *name).collect();
                return format!("has the fields {}; select one of them", names.join(", "));
            }
        };
        text.to_owned()
    }
}
