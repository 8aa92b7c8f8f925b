//! The advice for the words of Serf and Consul.

use muster_tests::{TestDir, muster, output};

fn usage_error(line: &str) -> String {
    let dir = TestDir::new();
    let refused = output(muster(&["--socket", &dir.join("none")]).args(line.split(' ')));
    assert_eq!(refused.status.code(), Some(2), "{line}: {refused:?}");
    String::from_utf8_lossy(&refused.stderr).into_owned()
}

#[test]
fn a_familiar_word_gets_the_one_with_the_same_meaning() {
    for (line, advice) in [
        ("leader", "`muster coordinator`"),
        ("help force-leave", "`muster remove NAME`"),
        ("catalog services -tags", "`muster services`"),
        ("services register -name=web", "`muster attach "),
        ("watch --types member-up,member-failed", "`member-dead`"),
        ("watch --types=user:deploy", "`muster answer "),
        ("watch ./handler", "--exec CMD"),
        ("members --state failed", "`dead`"),
        ("members -status=failed", "`--state`"),
        ("members -http-addr x", "`--socket PATH`"),
        ("members -tag a=b", "`--tag`"),
        ("keys list --json", "`--output json`"),
        ("settings --retry-join 127.0.0.1", "`--join`"),
        ("settings -datacenter=a", "`--cluster`"),
        ("settings -encrypt=SECRET", "`--key-file`"),
    ] {
        let text = usage_error(line);
        assert!(text.contains(advice), "{line}: {text}");
        assert!(
            !text.contains("similar") && !text.contains("SECRET"),
            "{line}: {text}"
        );
    }
}

#[test]
fn a_typo_still_gets_the_similar_word() {
    assert!(usage_error("membrs").contains("'members'"));
    assert!(usage_error("members --stat dead").contains("'--state'"));
}

#[test]
fn a_familiar_key_in_the_settings_file_gets_the_setting() {
    let dir = TestDir::new();
    let file = dir.join("muster.toml");
    std::fs::write(&file, "datacenter = \"a\"\n").unwrap();
    let text = usage_error(&format!("settings --config {file}"));
    assert!(text.contains("did you mean \"cluster\""), "{text}");
}
