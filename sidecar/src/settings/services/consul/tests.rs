//! The syntax of Consul's files, and the positions of errors.

use serde_json::{Value, json};

use super::{ConsulFile, Node};

/// Each defines the same service.
const SPELLINGS: [&str; 6] = [
    "service {\n  name = \"é\" # }\n  port = 80 // \"\n  check {\n    ttl = \"9s\"\n  }\n}\n",
    r#"service { name = "\u00e9" /* { */ port = 80 check { ttl = "9s", }, }"#,
    "\u{feff}\"service\" = {\r\n\"name\" = \"é\",\r\nport = 80\r\ncheck\r\n{ ttl = \"9s\" } }",
    r#"server = true, services = [{ name = "é", port = 80, check = [{ ttl = "9s" }] },]"#,
    r#"{"Service": {"name": "é", "port": 80, "check": {"ttl": "9s"}}, "checks": null}"#,
    r#"{"service": [{"name": "é", "port": 80, "check": [{"ttl": "9s"}]}]}"#,
];

fn services(text: &str) -> Result<Value, String> {
    let file = ConsulFile::parse("f".as_ref(), text, false).map_err(|error| error.to_string())?;
    Ok(file.definitions.services.iter().map(Node::value).collect())
}

#[test]
fn all_spellings_define_the_same_service() {
    for text in SPELLINGS {
        let expected = json!([{ "name": "é", "port": 80, "check": { "ttl": "9s" } }]);
        assert_eq!(services(text), Ok(expected), "{text}");
    }
}

#[test]
fn repeated_blocks_add_up_and_strings_are_not_templates() {
    let text = r#"service {
        meta { a.b = 1.10 }
        meta { check = "x" }
        tagged_addresses "lan" { port = 1 }
        check = { args = ["%{http_code}", "${A}\"$${B}"] }
        check = { body = <<-END
          # ${C}
          END
        }
        checks { ttl = "1s" }
    }
    service {}"#;
    let args = ["%{http_code}", "${A}\"$${B}"];
    let first = json!({
        "meta": { "a.b": "1.10", "check": "x" },
        "tagged_addresses": { "lan": { "port": 1 } },
        "checks": [{ "ttl": "1s" }, { "args": args }, { "body": "# ${C}\n" }],
    });
    assert_eq!(services(text), Ok(json!([first, {}])));
}

#[test]
fn a_heredoc_ends_at_the_first_line_that_has_only_its_marker() {
    let text = "service { a = <<E\nE\n b = <<E\r\nx\r\nE y\r\nE\r\n}";
    assert_eq!(services(text), Ok(json!([{ "a": "", "b": "x\nE y\n" }])));
}

#[test]
fn errors_name_the_line_and_the_cause() {
    for (text, place, cause) in [
        ("\nservice {\n check {}\n", "f:2:9", "never closed"),
        ("service {\n name = web }", "f:2:9", "double quotes"),
        ("service {\n name \"a\"\n port = 1 }", "f:2:2", "expected ="),
        ("service {\n tags = [\"é\"\n \"b\"] }", "f:3:2", "a comma"),
        ("service { port = 1\n port = 2 }", "f:2:2", "repeated"),
        ("a = 1\nservce {}", "f:2:1", "did you mean \"service\""),
        ("{\n \"Name\": \"web\"}", "f:2:2", "outside a definition"),
        ("{\"check\": {},\n\"check\": {}}", "f:2:", "repeated"),
        ("{\n\"é\": 1,}\n\n", "f:2:8", "trailing comma"),
        ("{\n// a\n}", "f:2:1", "comments"),
        (&"a {".repeat(999), "f:1:51", "16 levels"),
        (&"{\"a\":".repeat(9999), "f:1:", "16 levels"),
        (&("a ".repeat(9999) + "{}"), "f:1:1", "expected ="),
        (&"a = 1\n".repeat(9999), "f:5462:3", "16384 tokens"),
        ("service {\n port = }", "f:2:2", "no value"),
    ] {
        let error = services(text).unwrap_err();
        assert!(
            error.starts_with(place) && error.contains(cause),
            "{place} {cause}: {error}"
        );
    }
}

#[test]
fn a_truncated_file_never_defines_part_of_a_service() {
    for text in SPELLINGS {
        for (end, _) in text.trim_end().char_indices() {
            let found = services(&text[..end]).unwrap_or(json!([]));
            assert_eq!(found, json!([]), "{}", &text[..end]);
        }
    }
}
