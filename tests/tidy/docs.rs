//! Checks that the documentation matches the repository.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use muster_swim::sim::Property;
use muster_tests::muster_binary;

use crate::files::{self, File};

/// The text without fenced code.
fn prose(text: &str) -> String {
    let mut fenced = false;
    let mut kept = Vec::new();
    for line in text.lines() {
        let fence = line.trim_start().starts_with("```");
        fenced ^= fence;
        if !fenced && !fence {
            kept.push(line);
        }
    }
    kept.join("\n")
}

/// The targets of `[text](target)`.
fn links(text: &str) -> Vec<String> {
    let target = |rest: &str| rest.split([')', ' ']).next().unwrap_or_default().to_owned();
    prose(text).split("](").skip(1).map(target).collect()
}

/// The anchors of the headings: lower case, with dashes for spaces and without punctuation.
fn anchors(text: &str) -> BTreeSet<String> {
    let prose = prose(text);
    let headings = prose.lines().filter(|line| line.starts_with('#'));
    let slug = |heading: &str| {
        let heading = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = heading
            .chars()
            .filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    };
    headings.map(slug).collect()
}

fn broken(page: &File, target: &str) -> Option<String> {
    let elsewhere = ["http://", "https://", "mailto:"]
        .iter()
        .any(|kind| target.starts_with(kind));
    if elsewhere {
        return None;
    }
    let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
    let here = files::root().join(&page.path);
    let file = match path {
        "" => here,
        _ => here.parent().unwrap_or(Path::new("/")).join(path),
    };
    if !file.exists() {
        return Some(format!("{}: {target}: no such file", page.path));
    }
    let lost = || !anchors(&std::fs::read_to_string(&file).unwrap_or_default()).contains(anchor);
    let lost = !anchor.is_empty() && file.extension().is_some_and(|is| is == "md") && lost();
    lost.then(|| format!("{}: {target}: no such heading", page.path))
}

#[test]
fn links_between_pages_are_valid() {
    let mut problems = Vec::new();
    for page in files::all().iter().filter(|file| file.is(".md")) {
        problems.extend(
            links(&page.text)
                .iter()
                .filter_map(|target| broken(page, target)),
        );
    }
    files::none("broken links", &problems);
}

/// Each alert links to a page of the manual, by its path from the repository root.
#[test]
fn alerts_link_to_existing_pages() {
    let rules = "sidecar/deploy/prometheus/muster.rules.yaml";
    let text = std::fs::read_to_string(files::root().join(rules)).expect("there are alerts");
    let from_root = File {
        path: rules.rsplit('/').next().unwrap_or(rules).to_owned(),
        text,
    };
    let lines = from_root.text.lines();
    let pages: Vec<&str> = lines
        .filter_map(|line| line.trim().strip_prefix("manual: "))
        .collect();
    assert_eq!(pages.len(), from_root.text.matches("- alert: ").count());
    let problems = pages.iter().filter_map(|page| broken(&from_root, page));
    files::none("broken links", &problems.collect::<Vec<_>>());
}

/// The reference pages are generated from the binary and from `openapi.json`.
#[test]
fn generated_pages_are_up_to_date() {
    let script = files::root().join("tests/docs/pages");
    let output = Command::new(script)
        .arg("--check")
        .arg(muster_binary())
        .output()
        .expect("tests/docs/pages can be run: it needs python3");
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{message}");
}

/// The code spans in a line.
fn quoted(line: &str) -> impl Iterator<Item = &str> {
    line.split('`').skip(1).step_by(2)
}

/// A recipe in CONTRIBUTING.md lists identifiers, followed by the file that contains them.
#[test]
fn the_recipes_refer_to_existing_items() {
    let files = files::all();
    let page = files.iter().find(|file| file.path == "CONTRIBUTING.md");
    let page = page.expect("there is a CONTRIBUTING.md");
    let mut problems = Vec::new();
    let mut checked = 0;
    for sentence in page.text.lines().flat_map(|line| line.split(". ")) {
        let mut names = Vec::new();
        for word in quoted(sentence) {
            let is_file = word.ends_with(".rs") || word.ends_with(".json");
            if !is_file {
                names.push(word);
                continue;
            }
            let Some(file) = files.iter().find(|file| file.path == word) else {
                problems.push(format!("{word}: no such file"));
                continue;
            };
            let named = names.drain(..).filter(|name| !name.contains(' '));
            for name in named {
                checked += 1;
                if !file.text.contains(name) {
                    problems.push(format!("{word} has no {name}"));
                }
            }
        }
    }
    files::none(
        "CONTRIBUTING.md refers to items that do not exist",
        &problems,
    );
    assert!(checked > 10, "only {checked} names were looked for");
}

/// A table in docs/internals/testing.md names tests, and properties of the simulator.
#[test]
fn the_tests_of_the_guarantees_exist() {
    let files = files::all();
    let path = "docs/internals/testing.md";
    let page = files.iter().find(|file| file.path == path);
    let rows = page.expect("the page exists").text.lines();
    let cells = rows.filter_map(|row| row.strip_suffix(" |")?.rsplit('|').next());
    let names = cells.flat_map(quoted).filter(|name| !name.contains('/'));
    let names: Vec<&str> = names.collect();
    let lines = files.iter().flat_map(|file| file.text.lines());
    let may_define = |line: &&str| ["fn ", "def "].iter().any(|of| line.contains(of));
    let definitions: String = lines.filter(may_define).collect();
    let is_missing = |name: &&&str| {
        let forms = [format!("fn {name}("), format!("def {name}(")];
        let is_property = Property::ALL
            .iter()
            .any(|property| property.name() == **name);
        !is_property && !forms.iter().any(|form| definitions.contains(form))
    };
    let missing = names.iter().filter(is_missing).map(ToString::to_string);
    files::none(
        "docs/internals/testing.md names tests that do not exist",
        &missing.collect::<Vec<_>>(),
    );
    assert!(names.len() > 50, "only {} names were found", names.len());
}

/// Code cites the design by heading or by the name of a guarantee: `(design: Healing)`.
#[test]
fn design_citations_are_valid() {
    let files = files::all();
    let page = files.iter().find(|file| file.path == "docs/design.md");
    let page = page.expect("there is a design");
    let heading = |line: &str| line.strip_prefix("## ").map(str::to_owned);
    let guarantee = |line: &str| Some(line.strip_prefix("- **")?.split_once(".**")?.0.to_owned());
    let lines = page.text.lines();
    let known = lines.filter_map(|line| heading(line).or_else(|| guarantee(line)));
    let known: BTreeSet<String> = known.collect();
    let mut problems = Vec::new();
    let mut cited = 0;
    for file in files.iter().filter(|file| file.is(".rs")) {
        // A citation may span lines.
        let words: Vec<&str> = file.text.split_whitespace().collect();
        let text = words.join(" ").replace(" //! ", " ").replace(" /// ", " ");
        let text = text.replace(" // ", " ");
        // Split in two, so that this line does not count as a citation.
        for rest in text.split(&["(design", ": "].concat()).skip(1) {
            cited += 1;
            if !known.iter().any(|name| rest.starts_with(name.as_str())) {
                let message: String = rest.chars().take(30).collect();
                problems.push(format!("{}: {message}", file.path));
            }
        }
    }
    files::none("docs/design.md has no such heading or guarantee", &problems);
    assert!(cited > 20, "only {cited} citations were found");
}
