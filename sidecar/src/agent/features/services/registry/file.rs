//! The file in which the registrations of Consul's API survive restarts and reboots.

use std::error::Error;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use smol::lock::Mutex;

use crate::agent::blocking;
use crate::agent::state_file::{Found, Location};
use crate::atomic_file::{self, Lasts};
use crate::service::{Check, Origin, ServiceSpec};

const NAME: &str = "registrations";

/// Above the most services with the most checks, in which every character is escaped.
const MAX_BYTES: u64 = 256 << 20;

#[derive(Clone, Default, PartialEq)]
pub(super) struct Contents {
    /// The reason for the member's maintenance, while that lasts.
    pub(super) maintenance: Option<String>,
    /// Each with the same for itself.
    pub(super) services: Vec<(ServiceSpec, Option<String>)>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    maintenance: Option<String>,
    services: Vec<StoredService>,
}

#[derive(Serialize, Deserialize)]
struct StoredService {
    definition: Map<String, Value>,
    checks: Vec<StoredCheck>,
    maintenance: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct StoredCheck {
    definition: Map<String, Value>,
    /// Set if it was on another host.
    caller: Option<IpAddr>,
    deregister_after: Option<Duration>,
}

pub(super) struct File {
    pub(super) path: PathBuf,
    /// `None` after a failed write.
    stored: Mutex<Option<Contents>>,
}

impl File {
    pub(super) fn open(location: Location<'_>) -> io::Result<(File, Contents)> {
        let path = location.path(NAME);
        let contents = match location.read(NAME, MAX_BYTES)? {
            Found::Nothing => Contents::default(),
            Found::Bytes(bytes) => decode(&bytes).map_err(|error| {
                io::Error::other(format!(
                    "{} is damaged ({error}); delete it, and restart the programs that register \
                     through Consul's API",
                    path.display()
                ))
            })?,
            Found::Foreign(foreign) => {
                move_aside(&path, &foreign);
                Contents::default()
            }
        };
        let file = File {
            path,
            stored: Mutex::new(Some(contents.clone())),
        };
        Ok((file, contents))
    }

    pub(super) fn has_failed(&self) -> bool {
        self.stored
            .try_lock()
            .is_some_and(|stored| stored.is_none())
    }

    /// Writes what is `current` when its turn comes, so changes that wait together share a sync.
    pub(super) async fn store(&self, current: impl Future<Output = Contents>) -> io::Result<()> {
        let mut stored = self.stored.lock().await;
        let (contents, path) = (current.await, self.path.clone());
        if stored.as_ref() != Some(&contents) {
            *stored = None;
            let write = move || {
                atomic_file::replace(&path, &encode(&contents)?, Lasts::Forever).map(|()| contents)
            };
            *stored = Some(blocking::run(write).await?);
        }
        Ok(())
    }
}

/// Keeps another user's file from being replaced by the next write. An error instead would let that
/// user prevent the agent's start.
fn move_aside(path: &Path, error: &dyn Error) {
    let aside = atomic_file::with_suffix(path, "foreign");
    let path = fs::rename(path, &aside).map_or(path, |()| &aside).display();
    let advice = "restart the programs that register through Consul's API";
    tracing::error!(%path, %error, advice, "services-not-restored");
}

fn encode(contents: &Contents) -> serde_json::Result<Vec<u8>> {
    let check = |check: &Check| StoredCheck {
        // An initial health is not true of a later start.
        definition: Check {
            initial: None,
            ..check.clone()
        }
        .written(),
        caller: match check.origin {
            Origin::Consul(caller) => caller,
            Origin::Api | Origin::File => None,
        },
        deregister_after: check.deregister_after,
    };
    let services = contents
        .services
        .iter()
        .map(|(spec, maintenance)| StoredService {
            definition: ServiceSpec {
                checks: Vec::new(),
                ..spec.clone()
            }
            .written(),
            checks: spec.checks.iter().map(check).collect(),
            maintenance: maintenance.clone(),
        });
    serde_json::to_vec(&Stored {
        maintenance: contents.maintenance.clone(),
        services: services.collect(),
    })
}

fn decode(bytes: &[u8]) -> io::Result<Contents> {
    let Stored {
        maintenance,
        services,
    } = serde_json::from_slice(bytes)?;
    let service = |stored: StoredService| {
        let app = stored
            .definition
            .get("name")
            .and_then(Value::as_str)
            .unwrap_or_default();
        let spec = ServiceSpec::parse(app, &stored.definition, Origin::Consul(None));
        let mut spec = spec
            .map_err(io::Error::other)?
            .ok_or(io::ErrorKind::InvalidData)?;
        for StoredCheck {
            definition,
            caller,
            deregister_after,
        } in stored.checks
        {
            Check::parse(&definition, 0, Origin::Consul(caller))
                .and_then(|check| {
                    spec.set_check(Check {
                        deregister_after,
                        ..check
                    })
                })
                .map_err(io::Error::other)?;
        }
        Ok((spec, stored.maintenance))
    };
    Ok(Contents {
        maintenance,
        services: services
            .into_iter()
            .map(service)
            .collect::<io::Result<_>>()?,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::service::consul;

    #[test]
    fn the_first_format_opens_whole() {
        let stored = br#"{"maintenance":"kernel","services":[{"maintenance":"deploy",
            "definition":{"name":"a-1","service":"a","port":0,"host":"A.example","tags":["t"],
                "meta":{"k":""},"weights":{"passing":3,"warning":0},"checks":[],
                "tagged_addresses":{"wan":{"address":"192.0.2.1","port":1}}},
            "checks":[{"caller":"10.0.0.2","deregister_after":{"secs":60,"nanos":0},
                "definition":{"id":"service:a-1","http":"https://a.example:443/up","port":443,
                    "method":"POST","body":"b","headers":{"X":"1, 2"},"insecure":true,
                    "redirects":true,"interval":"1s 500ms","timeout":"10s"}}]}]}"#;
        let sent = json!({
            "ID": "a-1", "Name": "a", "Address": "A.example", "Tags": ["t"], "Meta": { "k": null },
            "Weights": { "Passing": 3, "Warning": 0 },
            "TaggedAddresses": { "wan": { "Address": "192.0.2.1", "Port": 1 } },
            "Check": {
                "HTTP": "https://a.example/up", "Method": "POST", "Body": "b", "Interval": "1.5s",
                "Header": { "X": ["1", "2"] }, "TLSSkipVerify": true,
                "DeregisterCriticalServiceAfter": "5s",
            },
        });
        let spec = consul::service(&sent, Origin::Consul(Some([10, 0, 0, 2].into()))).unwrap();
        let contents = decode(stored).unwrap();
        assert_eq!(contents.services, [(spec, Some("deploy".to_owned()))]);
        assert_eq!(contents.maintenance.as_deref(), Some("kernel"));
        assert!(decode(&encode(&contents).unwrap()).unwrap() == contents);
    }
}
