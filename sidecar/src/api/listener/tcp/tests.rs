use hyper::Request;

use super::*;

fn head(target: &str, fields: &[(&str, &str)]) -> Parts {
    let mut request = Request::builder().uri(target);
    for (name, value) in fields {
        request = request.header(*name, *value);
    }
    request.body(()).expect("a request").into_parts().0
}

/// The kind of error with which the request is rejected, if any.
fn refusal(target: &str, fields: &[(&str, &str)]) -> Option<Kind> {
    let hosts = ["muster.example".to_owned()];
    let kinds = [Kind::WrongHost, Kind::CrossSite, Kind::InvalidRequest];
    let error = check(&head(target, fields), &hosts).err()?;
    kinds.into_iter().find(|kind| error.is(*kind))
}

#[test]
fn only_ip_addresses_and_allowed_host_names_are_accepted() {
    for host in [
        "127.0.0.1",
        "127.0.0.1:7980",
        "10.0.0.5:80",
        "[::1]:7980",
        "[::1]",
        "localhost",
        "LocalHost:7980",
        "muster.example",
        "Muster.Example:7980",
    ] {
        assert_eq!(refusal("/", &[("host", host)]), None, "{host}");
    }
    for host in [
        "evil.example",
        "localhost.evil.example",
        "muster.example.evil.example",
        "127.0.0.1.evil.example:7980",
        "1",
        "muster",
    ] {
        let expected = Some(Kind::WrongHost);
        assert_eq!(refusal("/", &[("host", host)]), expected, "{host}");
    }
    for host in ["", "a b", "user@127.0.0.1", "localhost:7980:1"] {
        let expected = Some(Kind::InvalidRequest);
        assert_eq!(refusal("/", &[("host", host)]), expected, "{host:?}");
    }
}

#[test]
fn a_request_has_one_host() {
    let own = ("host", "127.0.0.1");
    assert_eq!(refusal("/", &[]), Some(Kind::InvalidRequest));
    assert_eq!(refusal("/", &[own, own]), Some(Kind::InvalidRequest));
    // An absolute URI in the request line also names a host.
    assert_eq!(refusal("http://[::1]:80/", &[own]), None);
    let evil = refusal("http://evil.example/", &[own]);
    assert_eq!(evil, Some(Kind::WrongHost));
}

#[test]
fn pages_of_other_sites_are_refused() {
    let asked = |more: &[(&str, &str)]| {
        let fields = [&[("host", "localhost:7980")], more].concat();
        refusal("/v1/members", &fields)
    };
    for origin in ["http://localhost:7980", "https://LOCALHOST:7980"] {
        assert_eq!(asked(&[("origin", origin)]), None, "{origin}");
    }
    for origin in [
        "http://evil.example",
        "http://localhost",
        "http://localhost:7981",
        "localhost:7980",
        "null",
        "",
        "file://",
    ] {
        let refused = asked(&[("origin", origin)]);
        assert_eq!(refused, Some(Kind::CrossSite), "{origin:?}");
    }
    for (site, expected) in [
        ("none", None),
        ("same-origin", None),
        ("same-site", Some(Kind::CrossSite)),
        ("cross-site", Some(Kind::CrossSite)),
        ("", Some(Kind::CrossSite)),
    ] {
        assert_eq!(asked(&[("sec-fetch-site", site)]), expected, "{site:?}");
    }
    let two = [("origin", "http://localhost:7980"), ("origin", "null")];
    assert_eq!(asked(&two), Some(Kind::CrossSite));
}

#[test]
fn a_link_from_another_site_opens_the_page_and_nothing_else() {
    let from_another_site = |target, host, mode, destination| {
        let fields = [
            ("host", host),
            ("sec-fetch-site", "cross-site"),
            ("sec-fetch-mode", mode),
            ("sec-fetch-dest", destination),
        ];
        refusal(target, &fields)
    };
    for target in ["/", "/ui", "/ui/", "/ui/?orgId=1"] {
        assert_eq!(
            from_another_site(target, "10.0.0.5", "navigate", "document"),
            None
        );
    }
    for (target, mode, destination) in [
        ("/v1/members", "navigate", "document"),
        ("/ui/../v1/members", "navigate", "document"),
        ("/ui/", "navigate", "iframe"),
        ("/ui/", "no-cors", "script"),
    ] {
        let refused = from_another_site(target, "10.0.0.5", mode, destination);
        assert_eq!(refused, Some(Kind::CrossSite), "{target} {destination}");
    }
    let rebound = from_another_site("/ui/", "other.example", "navigate", "document");
    assert_eq!(rebound, Some(Kind::WrongHost));
}

#[test]
fn the_page_works_behind_a_proxy_that_rewrites_the_host() {
    let (host, origin) = (("host", "127.0.0.1:7980"), ("origin", "http://ops.example"));
    // Browsers send `Sec-Fetch-Site` only over HTTPS and to localhost.
    for site in [&[][..], &[("sec-fetch-site", "same-origin")]] {
        let script = [&[host, origin], site].concat();
        assert_eq!(refusal("/ui/main.js", &script), None, "{site:?}");
        let fetch = [&[host], site].concat();
        assert_eq!(refusal("/v1/members", &fetch), None, "{site:?}");
    }
}

#[test]
fn a_proxy_does_not_open_the_api_to_other_sites() {
    let (host, origin) = (
        ("host", "127.0.0.1:7980"),
        ("origin", "http://evil.example"),
    );
    for target in ["/v1/members", "/metrics", "/ui/../v1/members", "/ui/x.js"] {
        let refused = refusal(target, &[host, origin]);
        assert_eq!(refused, Some(Kind::CrossSite), "{target}");
    }
    let embedded = [host, origin, ("sec-fetch-site", "cross-site")];
    assert_eq!(refusal("/ui/main.js", &embedded), Some(Kind::CrossSite));
    let rebound = [("host", "evil.example"), origin];
    assert_eq!(refusal("/ui/main.js", &rebound), Some(Kind::WrongHost));
}
