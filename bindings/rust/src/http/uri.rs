//! Builds request targets.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// Percent-encodes `text` for use as a path segment or query value. All but the unreserved
/// characters of RFC 3986 are encoded.
///
/// ```
/// use muster_client::{Request, percent_encoded};
///
/// let target = format!("/v1/apps?name={}", percent_encoded("my app"));
/// assert_eq!(Request::new("GET", target).target(), "/v1/apps?name=my%20app");
/// ```
pub fn percent_encoded(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Builds a query string, without the question mark.
pub(crate) fn query(parameters: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| {
        format!("{}={}", percent_encoded(name), percent_encoded(value))
    };
    let pairs: Vec<String> = parameters.iter().map(pair).collect();
    pairs.join("&")
}

/// Appends the query string to the path, unless it is empty.
pub(crate) fn target(path: &str, query: &str) -> String {
    match query {
        "" => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

#[cfg(test)]
mod tests {
    use super::{percent_encoded, query, target};

    #[test]
    fn paths_and_queries_are_percent_encoded() {
        assert_eq!(percent_encoded("a-b_c.d~1"), "a-b_c.d~1");
        assert_eq!(percent_encoded("a/b c?é"), "a%2Fb%20c%3F%C3%A9");
        let query = query(&[("tag.k&", "v=1"), ("name", "n")]);
        assert_eq!(target("/p", &query), "/p?tag.k%26=v%3D1&name=n");
        assert_eq!(target("/p", ""), "/p");
    }
}
