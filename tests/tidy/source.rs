//! Checks on the source code.

use std::collections::HashMap;

use crate::files::{self, File};

const LINE_COLUMNS: usize = 100;

/// Reports the lines whose code contains any of the needles.
fn lines_with(file: &File, text: &str, needles: &[String]) -> Vec<String> {
    let hits = text.lines().enumerate().filter(|(_, line)| {
        let code = line.split("//").next().unwrap_or_default();
        needles.iter().any(|needle| code.contains(needle.as_str()))
    });
    hits.map(|(index, line)| format!("{}:{}: {}", file.path, index + 1, line.trim()))
        .collect()
}

/// Needles are written in two halves, so that this file does not match them.
fn needles(halves: &[(&str, &str)]) -> Vec<String> {
    halves
        .iter()
        .map(|(left, right)| format!("{left}{right}"))
        .collect()
}

/// A source file without its trailing test module.
fn shipped(file: &File) -> &str {
    let end = file
        .text
        .find("#[cfg(test)]\nmod tests {")
        .unwrap_or(file.text.len());
    &file.text[..end]
}

/// Lines with string literals are exempt, so that messages stay searchable.
fn is_wide(line: &str) -> bool {
    let literal = line.contains('"') || line.ends_with('\\');
    !literal && line.chars().count() > LINE_COLUMNS
}

#[test]
fn lines_fit_the_width() {
    let mut problems = Vec::new();
    for file in files::all().iter().filter(|file| file.is(".rs")) {
        for (index, _) in file
            .text
            .lines()
            .enumerate()
            .filter(|(_, line)| is_wide(line))
        {
            problems.push(format!("{}:{}", file.path, index + 1));
        }
    }
    files::none(
        &format!("lines of more than {LINE_COLUMNS} columns"),
        &problems,
    );
}

#[test]
fn no_test_is_ignored() {
    let needles = needles(&[("#[ign", "ore"), ("#![ign", "ore")]);
    let problems: Vec<String> = files::all()
        .iter()
        .filter(|file| file.is(".rs"))
        .flat_map(|file| lines_with(file, &file.text, &needles))
        .collect();
    files::none("ignored tests: fix or remove them", &problems);
}

fn is_fence(line: &str) -> bool {
    let line = line.trim_start();
    let doc = ["///", "//!"]
        .iter()
        .find_map(|kind| line.strip_prefix(kind));
    doc.is_some_and(|doc| doc.trim_start().starts_with("```"))
}

/// Each block has two fences. A `text` block is not an example.
fn has_example(text: &str) -> bool {
    let mut openers = text.lines().filter(|line| is_fence(line)).step_by(2);
    openers.any(|line| !line.ends_with("```text"))
}

/// The directories whose doc examples the `doctests` step of `tests/run` runs.
const WITH_EXAMPLES: [&str; 4] = [
    "swim/src/",
    "bindings/rust/src/",
    "sidecar/src/",
    "sidecar/peer/src/",
];

#[test]
fn examples_in_comments_are_run() {
    let is_run = |path: &str| WITH_EXAMPLES.iter().any(|folder| path.starts_with(folder));
    let problems: Vec<String> = files::all()
        .iter()
        .filter(|file| file.is(".rs") && !is_run(&file.path))
        .filter(|file| has_example(&file.text))
        .map(|file| file.path.clone())
        .collect();
    files::none("doc examples that are never run", &problems);
}

#[test]
fn shipped_code_has_no_unwrap_or_placeholder() {
    let needles = needles(&[
        (".unw", "rap()"),
        ("to", "do!("),
        ("unimpl", "emented!("),
        ("db", "g!("),
    ]);
    let problems: Vec<String> = files::all()
        .iter()
        .filter(|file| file.is(".rs") && !file.is_rust_test())
        .flat_map(|file| lines_with(file, shipped(file), &needles))
        .collect();
    files::none(
        "return an error here, or use an `expect` that states its invariant",
        &problems,
    );
}

/// Whether the sleep on this line is part of a wait: it is in a polling loop, or is a timeout that
/// is followed by a panic.
fn waits_for_something(lines: &[&str], index: usize) -> bool {
    let depth = |line: &str| line.len() - line.trim_start().len();
    let mut inner = depth(lines[index]);
    for line in lines[..index]
        .iter()
        .rev()
        .filter(|line| !line.trim().is_empty())
    {
        if depth(line) < inner {
            inner = depth(line);
            let opener = line.trim_start();
            if opener.starts_with("loop {") || opener.starts_with("while ") {
                return true;
            }
        }
    }
    lines
        .get(index + 1)
        .is_some_and(|next| next.contains("panic!"))
}

#[test]
fn tests_wait_for_conditions_not_for_time() {
    let needles = needles(&[
        ("thread::sl", "eep"),
        ("Timer::af", "ter"),
        ("Timer::inter", "val"),
        ("time.sl", "eep("),
    ]);
    let mut problems = Vec::new();
    for file in files::all()
        .iter()
        .filter(|file| file.is(".rs") || file.is(".py"))
        // The timeline of a benchmark that is run by hand.
        .filter(|file| file.path != "tests/lib/testbed/schedule.py")
    {
        let text = match file.is_rust_test() || file.path.starts_with("tests/") {
            true => &file.text,
            false => &file.text[shipped(file).len()..],
        };
        let lines: Vec<&str> = text.lines().collect();
        let sleeps = |line: &str| needles.iter().any(|needle| line.contains(needle.as_str()));
        for (index, line) in lines.iter().enumerate().filter(|(_, line)| sleeps(line)) {
            if !waits_for_something(&lines, index) {
                problems.push(format!("{}: {}", file.path, line.trim()));
            }
        }
    }
    files::none(
        "sleeps: wait for a condition with a deadline instead",
        &problems,
    );
}

#[test]
fn a_sleep_is_distinguished_from_a_wait() {
    let verdict = |text: &str| {
        let lines: Vec<&str> = text.lines().collect();
        let index = lines.iter().position(|line| line.contains("nap()"));
        waits_for_something(&lines, index.expect("each sample has a nap"))
    };
    assert!(!verdict(
        "fn a() {\n    start();\n    nap();\n    check();\n}"
    ));
    assert!(!verdict(
        "fn a() {\n    for _ in 0..3 {\n        nap();\n    }\n}"
    ));
    assert!(!verdict(
        "fn a() {\n    loop {\n        b();\n    }\n}\nfn c() {\n    nap();\n}"
    ));
    assert!(verdict(
        "fn a() {\n    loop {\n        check();\n        nap();\n    }\n}"
    ));
    assert!(verdict(
        "fn a() {\n    while !done() {\n        nap();\n    }\n}"
    ));
    assert!(verdict(
        "let late = async {\n    nap();\n    panic!(\"late\")\n};"
    ));
}

#[test]
fn every_limit_is_used() {
    let files = files::all();
    let limits = files
        .iter()
        .find(|file| file.path == "swim/src/base/limits/mod.rs");
    let limits = limits.expect("all limits are in swim/src/base/limits/mod.rs");
    let names: Vec<&str> = limits
        .text
        .lines()
        .filter_map(|line| line.strip_prefix("pub const "))
        .filter_map(|rest| rest.split(':').next())
        .collect();
    assert!(names.len() > 5, "limits.rs was read wrongly: {names:?}");
    let mut counts: HashMap<&str, usize> = names.iter().map(|&name| (name, 0)).collect();
    let shipped_files = files
        .iter()
        .filter(|file| file.is(".rs") && !file.is_rust_test());
    for word in shipped_files.flat_map(|file| words(shipped(file))) {
        counts.entry(word).and_modify(|count| *count += 1);
    }
    // The definition counts as one occurrence.
    let used = |name: &str| counts[name] > 1;
    let problems: Vec<String> = names
        .iter()
        .filter(|name| !used(name))
        .map(|name| (*name).to_owned())
        .collect();
    files::none("limits that are never enforced", &problems);
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    let code = text
        .lines()
        .map(|line| line.split("//").next().unwrap_or_default());
    code.flat_map(|line| line.split(|c: char| !c.is_ascii_alphanumeric() && c != '_'))
}
