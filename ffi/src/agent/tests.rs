use super::flags_to_toml_keys;

#[test]
fn flags_in_messages_become_toml_keys() {
    let cases = [
        ("choose another with --bind", "choose another with `bind`"),
        (
            "--join: no such host; see --data-dir.",
            "`join`: no such host; see `data_dir`.",
        ),
        ("settings:1:3 -- a-b --é", "settings:1:3 -- a-b --é"),
        ("", ""),
    ];
    for (message, expected) in cases {
        assert_eq!(flags_to_toml_keys(message), expected);
    }
}
