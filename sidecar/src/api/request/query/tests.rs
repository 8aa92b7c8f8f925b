use muster_swim::Token;
use serde::Deserialize;

use super::*;

#[test]
fn percent_signs_are_decoded_once() {
    for (text, expected) in [
        ("", Some("")),
        ("n1", Some("n1")),
        ("a%20b", Some("a b")),
        ("a+b", Some("a+b")),
        ("%2F%2f", Some("//")),
        ("%2541", Some("%41")),
        ("gr%C3%BCn", Some("grün")),
        ("%", None),
        ("%4", None),
        ("%4g", None),
        ("%+1", None),
        ("%FF", None),
    ] {
        assert_eq!(decode(text).ok().as_deref(), expected, "{text}");
    }
}

#[test]
fn parameters_come_in_order_and_decoded() {
    let pairs = parameters("a=1&&b=x+y%2B&a=&c&tag.k=a=b").expect("text");
    let pairs: Vec<(&str, &str)> = pairs
        .iter()
        .map(|(k, v)| (k.as_str(), v.as_str()))
        .collect();
    assert_eq!(
        pairs,
        [
            ("a", "1"),
            ("b", "x y+"),
            ("a", ""),
            ("c", ""),
            ("tag.k", "a=b")
        ]
    );
    assert_eq!(parameters(""), Ok(Vec::new()));
    assert_eq!(parameters("a=%"), Err(DecodeError));
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Example {
    #[serde(deserialize_with = "values::token")]
    token: Token,
    #[serde(default, deserialize_with = "values::switch")]
    force: bool,
    #[serde(default)]
    tag: Vec<String>,
}

fn parse(text: &str) -> Result<Example, String> {
    let parsed = Query::decode(text).and_then(Query::parse);
    parsed.map_err(ApiError::into_detail)
}

#[test]
fn a_repeated_parameter_has_its_last_value_unless_it_is_a_list() {
    let expected = Example {
        token: Token(2),
        force: false,
        tag: vec!["a b".to_owned(), String::new()],
    };
    assert_eq!(parse("tag=a+b&token=1&tag&token=2"), Ok(expected));
}

#[test]
fn a_refusal_names_the_parameter_the_value_and_what_is_allowed() {
    for (query, expected) in [
        (
            "token=x&token=1",
            r#"`token` must be a whole number, not "x""#,
        ),
        ("token=1&force", r#"`force` must be true or false, not """#),
        (
            "token=1&force=on",
            r#"`force` must be true or false, not "on""#,
        ),
        (
            "token=1&to=n1",
            r#"unknown parameter "to"; this route accepts token, force and tag"#,
        ),
        (
            "force=true",
            "`token` is required; use the fencing token from the lock's `held` line",
        ),
    ] {
        assert_eq!(parse(query), Err(expected.to_owned()));
    }
}
