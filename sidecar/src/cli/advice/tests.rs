use clap::{CommandFactory, Parser};

use super::words::{ANY, COMMANDS, FLAGS, Table, VALUES};
use crate::cli::Cli;

fn rows(table: Table) -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    table.iter().flat_map(|&(scope, rows)| {
        rows.iter()
            .flat_map(move |&(words, tip)| words.split(' ').map(move |one| (scope, one, tip)))
    })
}

#[test]
fn every_word_gets_its_advice() {
    let command = |scope| match scope {
        "muster" => "",
        ANY => "version",
        "--types" => "watch --types",
        "--state" => "members --state",
        "--output" => "members --output",
        other => other,
    };
    for (table, dash, rest) in [(COMMANDS, "", "x"), (FLAGS, "-", ""), (VALUES, "", "")] {
        for (scope, word, tip) in rows(table) {
            let line = format!("muster {} {dash}{word} {rest}", command(scope));
            let words = Vec::from_iter(line.split_whitespace().map(str::to_owned));
            let error = Cli::try_parse_from(&words).expect_err(&line);
            let text = super::improve(error, Cli::command(), &words[1..]).to_string();
            assert!(
                text.contains(tip) && !text.contains("similar"),
                "{line}: {text}"
            );
        }
    }
}

#[test]
fn every_recommended_command_is_valid() {
    for (_, _, tip) in [COMMANDS, FLAGS, VALUES].into_iter().flat_map(rows) {
        for line in tip.split('`').filter(|part| part.starts_with("muster ")) {
            Cli::try_parse_from(line.split(' ')).expect(line);
        }
    }
}
