//! The responses that tests receive.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

/// An HTTP response.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Vec<u8>,
}

impl Reply {
    pub(crate) fn json<T: DeserializeOwned>(&self) -> T {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    /// The ID and detail of a problem document.
    pub(crate) fn problem(&self) -> (String, String) {
        let problem: crate::shapes::Problem = self.json();
        assert_eq!(problem.status, self.status);
        let id = problem
            .kind
            .strip_prefix("urn:muster:problem:")
            .expect("an id")
            .to_owned();
        (id, problem.detail)
    }
}
