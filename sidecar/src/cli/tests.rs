use clap::{CommandFactory, Parser};

use super::{Cli, Command};

fn parse(line: &str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(line.split_whitespace())
}

#[test]
fn the_command_tree_is_consistent() {
    Cli::command().debug_assert();
}

#[test]
fn socket_flag_is_accepted_before_or_after_the_command() {
    for line in [
        "muster --socket /s members",
        "muster members --socket /s",
        "muster tag list --socket /s",
        "muster tag --socket /s set a=b",
    ] {
        assert_eq!(
            parse(line).expect(line).socket.as_deref(),
            Some("/s"),
            "{line}"
        );
    }
}

#[test]
fn the_agent_takes_its_own_flags() {
    let cli = parse("muster agent --socket /s --name n1 --join 127.0.0.1:1 --join 127.0.0.1:2");
    assert!(matches!(
        cli.expect("the agent's flags are valid").command,
        Command::Agent(_)
    ));
}

#[test]
fn usage_errors_exit_with_2() {
    for line in [
        "muster",
        "muster join",
        "muster tag set",
        "muster tag set novalue",
        "muster tag set =v",
        "muster members --state asleep",
        "muster members --tag zone",
        "muster watch --types member-born",
        "muster watch --exec true --output json",
        "muster watch --count 0",
        "muster status --alive --quiet",
        "muster dev --members 0",
        "muster dev --preset moon",
        "muster completions tcl",
        "muster explain",
        "muster explain --shard orders",
        "muster explain --shard /3",
        "muster explain --shard orders/-1",
        "muster explain n1 --shard orders/3",
        "muster explain --lock web --shard orders/3",
        "muster shard orders -- true",
        "muster shard orders --count 4",
        "muster shard orders --count 4 --grace 30s -- true",
        "muster shards --key customer-7",
        "muster coordinator --timeout 5s",
        "muster coordinator --wait --timeout soon",
        "muster members --at-least -1",
        "muster remove",
        "muster recover",
        "muster recover n1",
    ] {
        let error = parse(line).expect_err(line);
        assert_eq!(error.exit_code(), 2, "{line}: {error}");
    }
}

#[test]
fn every_command_and_argument_has_help() {
    for command in Cli::command()
        .get_subcommands()
        .filter(|command| !command.is_hide_set())
    {
        assert!(
            command.get_about().is_some(),
            "{} has no description",
            command.get_name()
        );
        for argument in command
            .get_arguments()
            .filter(|argument| !argument.is_hide_set())
        {
            let help = argument.get_help();
            assert!(
                help.is_some(),
                "{} {} has no help",
                command.get_name(),
                argument.get_id()
            );
        }
    }
}

#[test]
fn the_help_names_every_exit_status() {
    for line in ["muster --help", "muster agent --help"] {
        let help = parse(line).expect_err(line).to_string();
        let (_, statuses) = help.split_once("Exit status:").expect(line);
        for status in [" 0 ", " 1 ", " 2 ", " 3 ", "130 ", "143 "] {
            let words = statuses.replace('\n', " ");
            assert!(words.contains(status), "{line} lacks {status}: {words}");
        }
    }
}

#[test]
fn no_hidden_command_is_suggested() {
    let said = |line| super::without_hidden_suggestions(parse(line).unwrap_err()).to_string();
    let all = said("muster --socket /s");
    assert!(all.contains("members") && !all.contains("janitor"), "{all}");
    assert!(!said("muster monitor").contains("janitor"));
    assert!(said("muster member").contains("'members'"));
}

#[test]
fn the_help_lists_each_command_in_one_short_group() {
    let mut root = super::help::with_groups(Cli::command());
    let help = root.render_help().to_string();
    let mut listed = Vec::new();
    for group in help.split("\n\n").filter(|of| of.starts_with("Commands")) {
        let names = group
            .lines()
            .filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        let names = Vec::from_iter(names.filter(|name| !name.is_empty()));
        assert!(names.len() <= 10, "{group}");
        listed.extend(names);
    }
    let shown = root.get_subcommands().filter(|of| !of.is_hide_set());
    let mut all = Vec::from_iter(shown.map(clap::Command::get_name));
    all.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, all);
}
