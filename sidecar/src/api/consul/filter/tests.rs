//! The meaning of filters, their errors, and random expressions.

use fastrand::Rng;
use serde_json::json;

use super::{FILTER_BYTES, Filter, Route};

/// Comparisons, and their results for the document in [`selects`].
const COMPARISONS: [(&str, bool); 20] = [
    ("Service.ID == web", true),
    ("Service.ID==Web", false),
    (r#"Service["ID"] != "w\u0065b""#, false),
    ("eb in Service.ID", true),
    ("v in Service.Tags", false),
    ("v1.x in Service.Tags", true),
    ("Service.Tags not contains `é) or`", false),
    ("Service.Tags is not empty", true),
    (r#"Service.Port == "80""#, true),
    ("Service.Port == -80", false),
    ("rack in Service.Meta", true),
    ("r1 not in Service.Meta", true),
    (r#"Service.Meta.absent == """#, false),
    (r#"Service.Meta.absent != """#, true),
    ("Service.Meta.absent is empty", true),
    (r#"Service.Kind == """#, true),
    ("Service.Connect.Native == false", true),
    ("Service.Proxy.Upstreams.Datacenter != x", false),
    ("Checks.Status == passing", true),
    ("Checks.Status != passing", true),
];

fn selects(text: &str) -> Result<bool, String> {
    let tags = ["v1.x", "é) or"];
    let document = json!({
        "Service": { "ID": "web", "Port": 80, "Tags": tags, "Meta": { "rack": "r1" } },
        "Checks": [{ "Status": "passing" }, { "Status": "critical" }],
    });
    let filter = Filter::parse(text, &Route::HealthService("web".to_owned()))?;
    Ok(filter.expect("the route has filters").selects(&document))
}

/// An expression with only the parentheses that `precedence` requires, and its result.
fn expression(rng: &mut Rng, depth: u32, precedence: u8) -> (String, bool) {
    let own = if depth == 0 { 3 } else { rng.u8(0..4) };
    if own == 3 {
        let (text, result) = COMPARISONS[rng.usize(..COMPARISONS.len())];
        return (text.to_owned(), result);
    }
    let [(left, a), (right, b)] = [(); 2].map(|()| expression(rng, depth - 1, own));
    let (text, result) = match own {
        0 => (format!("{left} or {right}"), a || b),
        1 => (format!("{left}\n\tand {right}"), a && b),
        _ => (format!("not {left}"), !a),
    };
    match own < precedence {
        true => (format!("({text})"), result),
        false => (text, result),
    }
}

#[test]
fn random_expressions_follow_the_rules_of_logic() {
    for seed in 0..1000 {
        let (text, result) = expression(&mut Rng::with_seed(seed), 4, 0);
        assert_eq!(selects(&text), Ok(result), "seed {seed}: {text}");
    }
}

#[test]
fn a_damaged_expression_is_refused_or_can_be_negated() {
    let noise: Vec<char> = "()[]\"`\\.=! -0é\0".chars().collect();
    for seed in 0..3000 {
        let rng = &mut Rng::with_seed(seed);
        let mut text: Vec<char> = expression(rng, 2, 0).0.chars().collect();
        let at = rng.usize(..text.len());
        match rng.u8(0..3) {
            0 => text.truncate(at),
            1 => _ = text.remove(at),
            _ => text.insert(at, noise[rng.usize(..noise.len())]),
        }
        let text = String::from_iter(text);
        match selects(&text) {
            Ok(result) => assert_eq!(selects(&format!("not ({text})")), Ok(!result), "{text}"),
            Err(error) => assert!(error.contains("at character"), "{text}: {error}"),
        }
    }
}

#[test]
fn errors_name_the_position_and_the_cause() {
    for (text, expected) in [
        (
            "`é` in Tags",
            "8: unknown selector \"Tags\": this route has",
        ),
        ("Service.ID.x == 1", "Service.ID is a string"),
        ("Service.Tags == v1", "Service.Tags is a list"),
        ("Service.Port == http", "Service.Port is a number"),
        ("Service is empty", "Service has the fields Kind, ID"),
        ("Service.ID not matches `w`", "the operator `matches`"),
        ("Service.ID = web", "12: unexpected '='; compare with =="),
        ("Service.ID == web-1", "double quotes"),
        ("Service.ID == \"web", "15: this string lacks"),
        ("80 == Service.Port", "1: expected a selector"),
        ("(Checks is empty", "or `)`, but found the end"),
        ("Checks is empty AND", "but found AND"),
    ] {
        let error = selects(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn length_and_nesting_are_limited() {
    for (open, close) in [("(", ")"), ("not ", "")] {
        let nested = |n| format!("{}Checks is empty{}", open.repeat(n), close.repeat(n));
        assert_eq!(selects(&nested(32)), Ok(false));
        assert!(selects(&nested(33)).unwrap_err().contains("32 levels"));
    }
    let chain = ["Checks is empty"; 200].join(" or ");
    let longest = format!("{chain:FILTER_BYTES$}");
    assert_eq!(selects(&longest), Ok(false));
    assert!(selects(&(longest + " ")).unwrap_err().contains("4096"));
}
