//! The version of a member's published record.

use std::fmt;

use hyper::header::HeaderValue;
use hyper::{Response, StatusCode};
use muster_swim::{Incarnation, Instance, MemberInfo};
use serde::Deserializer;

use super::handler::{Handler, Result, empty};
use crate::api::body::ResponseBody;
use crate::api::request::query::values;
use crate::shapes::Cursor;

/// The response header with the version that includes a change.
const HEADER: &str = "muster-incarnation";

/// Written as `INSTANCE.INCARNATION`, because incarnations start over in each instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version(Instance, Incarnation);

impl Version {
    pub(super) fn of(member: &MemberInfo) -> Version {
        Version(member.instance, member.incarnation)
    }

    /// Parses the parameter `at_least_incarnation`.
    pub(super) fn parameter<'de, D: Deserializer<'de>>(
        given: D,
    ) -> Result<Option<Version>, D::Error> {
        let allowed = "the `Muster-Incarnation` header from the response to a tag change";
        values::one(given, allowed, |text| {
            // It has the same syntax as a cursor: two numbers joined by a dot.
            let Cursor { origin, seq } = text.parse().ok()?;
            let incarnation = u32::try_from(seq).ok()?;
            Some(Version(Instance(origin), Incarnation(incarnation)))
        })
    }
}

impl fmt::Display for Version {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.0.0, self.1.0)
    }
}

impl Handler {
    /// The response to a change of this member's record, with the new version.
    pub(super) fn published(&self) -> Response<ResponseBody> {
        let version = self.handle.read(|node| Version::of(&node.me()));
        let value = HeaderValue::from_str(&version.to_string());
        let mut response = empty(StatusCode::NO_CONTENT);
        let headers = response.headers_mut();
        headers.insert(
            HEADER,
            value.expect("digits and a dot are a header's value"),
        );
        response
    }
}
