//! Reads the addresses and the weights of a service.

use muster_swim::Service;
use serde_json::{Map, Value};

use super::{FieldError, Fields, Host, scalar};

pub(super) fn read(fields: &Fields<'_>, service: &mut Service) -> Result<(), FieldError> {
    let field = match (fields.get("address"), fields.get("host")) {
        (Some(_), Some(_)) => {
            return Err(fields.error("host", "contradicts address; remove one of them"));
        }
        (_, None) => "address",
        (None, Some(_)) => "host",
    };
    let expected = "an IP address or a host name, without a port";
    match fields.read(field, expected, |value| Host::parse(value.as_str()?))? {
        Some(Host::Ip(address)) => service.address = Some(address),
        // As it was written, because clients compare it.
        Some(Host::Loopback(_) | Host::Name(_)) => {
            service.details.host = fields.get(field).and_then(scalar)
        }
        None => {}
    }
    let expected = "a table with passing and warning";
    if let Some(map) = fields.read("weights", expected, |of| table(of, ["passing", "warning"]))? {
        let fields = Fields {
            map: &map,
            prefix: "weights.",
        };
        let passing = fields.count("passing", 1..=u16::MAX)?.unwrap_or(1);
        let warning = fields.count("warning", 0..=u16::MAX)?.unwrap_or(1);
        service.details.weights = Some((passing, warning)).filter(|weights| *weights != (1, 1));
    }
    let expected = "a table of tables, each with an address and a port";
    let tagged = fields.read("tagged_addresses", expected, |value| {
        let entries = value.as_object()?.iter();
        entries
            .map(|(label, value)| Some((label.clone(), tagged_address(value)?)))
            .collect()
    })?;
    service.details.tagged_addresses = tagged.unwrap_or_default();
    Ok(())
}

fn tagged_address(value: &Value) -> Option<(String, u16)> {
    let fields = Fields {
        map: &table(value, ["address", "port"])?,
        prefix: "",
    };
    let address = fields.get("address").map_or(Some(""), Value::as_str)?;
    Some((
        address.to_owned(),
        fields.count("port", 0..=u16::MAX).ok()?.unwrap_or(0),
    ))
}

/// A table that has no other keys than these, in any case.
fn table(value: &Value, keys: [&str; 2]) -> Option<Map<String, Value>> {
    let entries = value
        .as_object()?
        .iter()
        .map(|(key, value)| (key.to_ascii_lowercase(), value));
    entries
        .map(|(key, value)| keys.contains(&key.as_str()).then(|| (key, value.clone())))
        .collect()
}
