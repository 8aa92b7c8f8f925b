//! Checks that `include/muster.h` and `muster.map` match the sources.
//!
//! cbindgen does not expand macros. This test therefore rewrites the functions in `export!` as
//! plain `extern "C"` functions, and runs cbindgen on that text.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

/// The build script.
#[path = "../build.rs"]
#[allow(dead_code, reason = "only Cargo calls its `main`")]
mod script;

const OPAQUE: [&str; 12] = [
    "Agent",
    "Attached",
    "Call",
    "Client",
    "Coordinator",
    "Error",
    "Event",
    "Events",
    "Lines",
    "Member",
    "Members",
    "Response",
];

fn root() -> &'static Path {
    Path::new(".")
}

/// The source of each file of exports, in the header's order.
fn exports() -> Vec<String> {
    let names = [
        "client", "lines", "shards", "events", "members", "attached", "agent", "error",
    ];
    let path = |name: &str| root().join(format!("src/exports/{name}.rs"));
    let read = |name| fs::read_to_string(path(name)).expect("read the exports");
    names.into_iter().map(read).collect()
}

/// The contents of `export! { … }`.
fn exported(text: &str) -> &str {
    let start = text.find("export! {\n").expect("find `export!`") + "export! {\n".len();
    let end = text[start..]
        .find("\n}\n")
        .expect("find the end of `export!`")
        + start;
    &text[start..end + 1]
}

/// Rewrites the contents of `export!` as plain functions.
fn plain(block: &str) -> String {
    let raw = block.replace("Status_", "Value").replace(
        "    fn muster_",
        "    #[unsafe(no_mangle)] pub extern \"C\" fn muster_",
    );
    let mut plain = String::new();
    for line in raw.lines() {
        // Add the `error` argument to functions that return a status.
        let line = match line.strip_suffix(") -> Status {") {
            Some(start) if start.trim().is_empty() => {
                "        error: *mut *mut Error) -> Status {".to_owned()
            }
            Some(start) => format!("{start}, error: *mut *mut Error) -> Status {{"),
            None => line.to_owned(),
        };
        let _ = writeln!(plain, "{line}");
    }
    let mut plain = plain.replace("-> Value {", "-> Status {");
    while let Some(start) = plain.find("Out<'_, ") {
        let end = plain[start..].find('>').expect("find the end of the type") + start;
        let name = plain[start + "Out<'_, ".len()..end].rsplit("::").next();
        let pointer = format!("*mut *mut {}", name.expect("find the type's name"));
        plain.replace_range(start..=end, &pointer);
    }
    plain
}

/// The input for cbindgen.
fn source() -> String {
    let mut source = String::new();
    for name in ["failure", "document"] {
        let path = root().join(format!("src/{name}.rs"));
        let text = fs::read_to_string(path).expect("read the source");
        // Copy only the enums. Structs are opaque, so their names are enough.
        for (at, _) in text.match_indices("#[repr(C)]\n") {
            let start = text[..at]
                .rfind("\n\n")
                .expect("find the start of the enum");
            let end = at + text[at..].find("\n}\n").expect("find the end of the enum") + 3;
            source.push_str(&text[start..end]);
        }
    }
    for name in OPAQUE {
        let _ = writeln!(source, "pub struct {name}(usize);");
    }
    for text in exports() {
        source.push_str(&plain(exported(&text)));
    }
    source
}

fn names() -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for text in exports() {
        let starts = exported(&text).split("    fn ").skip(1).map(|rest| {
            let name = rest.split('(').next().unwrap_or_default();
            name.to_owned()
        });
        names.extend(starts);
    }
    names.sort();
    names
}

/// Asserts that the file has this content. With `MUSTER_BLESS`, writes it first.
fn assert_up_to_date(path: &str, generated: &str) {
    let path: PathBuf = root().join(path);
    if std::env::var_os("MUSTER_BLESS").is_some() {
        fs::write(&path, generated).expect("write the file");
    }
    let committed = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == generated,
        "{} is out of date: run this test with MUSTER_BLESS=1 and review the diff",
        path.display()
    );
}

#[test]
fn the_header_is_up_to_date() {
    let folder = tempfile::tempdir().expect("create a directory");
    let file = folder.path().join("exports.rs");
    fs::write(&file, source()).expect("write the source");
    let config = cbindgen::Config::from_file(root().join("cbindgen.toml"));
    let builder = cbindgen::Builder::new()
        .with_config(config.expect("read cbindgen.toml"))
        .with_src(&file);
    let bindings = builder.generate().expect("generate the header");
    let mut header = Vec::new();
    bindings.write(&mut header);
    let header = String::from_utf8(header).expect("the header is UTF-8");
    for name in names() {
        assert!(
            header.contains(&format!("{name}(")),
            "{name} is missing from the header"
        );
    }
    assert_up_to_date("include/muster.h", &header);
}

/// Compares with the sources directly, so it also finds a fault in the generator above.
#[test]
fn the_header_has_each_comment_in_full() {
    let header = fs::read_to_string(root().join("include/muster.h")).expect("read the header");
    let read = |name| fs::read_to_string(root().join(name)).expect("read the source");
    let types = read("src/failure.rs") + &read("src/document.rs");
    let enums = types.split("\n\n").filter(|it| it.contains("#[repr(C)]"));
    let exports = exports();
    let items = enums.chain(exports.iter().map(|text| exported(text)));
    let lines = items.flat_map(str::lines);
    let comments: Vec<&str> = lines
        .filter_map(|it| it.trim().strip_prefix("///"))
        .collect();
    assert!(comments.len() > 200, "only {} lines", comments.len());
    for comment in comments {
        assert!(header.contains(comment), "the header lacks {comment:?}");
    }
}

/// The symbols that were added after the first release, by symbol version. The dynamic linker
/// refuses to start a program that uses one of them with an older library.
const LATER: [(&str, &[&str]); 4] = [
    ("MUSTER_0_1", &["muster_events_wake"]),
    (
        "MUSTER_0_2",
        &[
            "muster_client_call_bytes",
            "muster_client_lines",
            "muster_lines_fd",
            "muster_lines_free",
            "muster_lines_is_agreed",
            "muster_lines_next",
        ],
    ),
    (
        "MUSTER_0_3",
        &[
            "muster_attached_attachment",
            "muster_client_shards",
            "muster_client_with_reuse",
            "muster_lines_answer",
            "muster_lines_cancel",
            "muster_lines_is_resuming",
            "muster_lines_leave_shards",
            "muster_lines_release_shard",
            "muster_lines_shard_is_active",
            "muster_lines_shard_token",
            "muster_shard_of",
        ],
    ),
    (
        "MUSTER_0_4",
        &[
            "muster_client_lease",
            "muster_lines_lease_left_us",
            "muster_lines_stop_renewing",
        ],
    ),
];

/// The version script lists the symbols that the shared library exports.
#[test]
fn the_version_script_lists_every_function() {
    let mut script = String::from("MUSTER_0 {\n  global:\n");
    let is_later = |name: &String| {
        LATER
            .iter()
            .any(|(_, later)| later.contains(&name.as_str()))
    };
    for name in names().iter().filter(|name| !is_later(name)) {
        let _ = writeln!(script, "    {name};");
    }
    script.push_str("  local:\n    *;\n};\n");
    let mut before = "MUSTER_0";
    for (version, later) in LATER {
        let _ = write!(script, "\n{version} {{\n  global:\n");
        for name in later {
            assert!(names().iter().any(|known| known == name), "{name} is gone");
            let _ = writeln!(script, "    {name};");
        }
        let _ = writeln!(script, "}} {before};");
        before = version;
    }
    assert_up_to_date("muster.map", &script);
}

/// pip creates the target directory before Cargo runs, so it lacks Cargo's marker files.
#[test]
fn the_declarations_are_where_maturin_looks_for_them() {
    let platform = "x86_64-unknown-linux-gnu";
    for inner in ["ffi", "x86_64-unknown-linux-gnu/ffi"] {
        let folder = tempfile::tempdir().expect("create a directory");
        let target = folder.path().join("target");
        let out = target.join(inner).join("build/muster-ffi-0123/out");
        fs::create_dir_all(&out).expect("create OUT_DIR");
        let header = root().join("include/muster.h");
        script::write_declarations(&header, &out, platform).expect("write header.h");
        let written = fs::read_to_string(target.join("header.h")).expect("read header.h");
        assert!(written.contains("muster_version(void);"), "{written}");
        assert!(!written.contains("\n#"), "a preprocessor directive remains");
    }
}

#[test]
fn only_the_macro_exports_functions() {
    let mut folders = vec![root().join("src")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).expect("list the sources") {
            let path = entry.expect("list the sources").path();
            if path.is_dir() {
                folders.push(path);
                continue;
            }
            let text = fs::read_to_string(&path).expect("read the source");
            let is_guard = path.ends_with("guard.rs");
            let exports = text.contains("no_mangle") || text.contains("extern \"C\" fn");
            assert!(
                is_guard || !exports,
                "{} exports without the guard",
                path.display()
            );
        }
    }
}
