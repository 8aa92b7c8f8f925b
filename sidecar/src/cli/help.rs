//! Groups the commands in `muster --help` by task, which clap cannot do by itself.

use clap::Command;

const GROUPS: [(&str, &str); 6] = [
    ("Commands to try Muster", "dev simulate"),
    (
        "Commands to run an agent",
        "agent settings reload join leave tag keys",
    ),
    (
        "Commands to run your programs",
        "attach lock shard watch call answer ledger",
    ),
    (
        "Commands to inspect the cluster",
        "status members services locks shards coordinator ring rtt",
    ),
    (
        "Commands for trouble and maintenance",
        "problems history explain doctor drain remove recover downgrade",
    ),
    (
        "Commands about this program",
        "help version completions manual",
    ),
];

pub(super) fn with_groups(mut root: Command) -> Command {
    root.build();
    let style = *root.get_styles().get_header();
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (heading, names) in GROUPS {
        let commands = names
            .split(' ')
            .filter_map(|name| root.find_subcommand(name));
        let ordered = commands
            .enumerate()
            .map(|(at, of)| of.clone().display_order(at));
        let list = Command::new("muster")
            .subcommands(ordered)
            .disable_help_subcommand(true)
            .max_term_width(100)
            .help_template("{subcommands}")
            .render_help();
        template += &format!("{style}{heading}:{style:#}\n{}\n", list.ansi());
    }
    root.help_template(format!(
        "{template}{style}Options:{style:#}\n{{options}}{{after-help}}"
    ))
}
