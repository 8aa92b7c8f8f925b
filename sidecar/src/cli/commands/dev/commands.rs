//! The commands of the `muster dev` prompt.

/// A parsed command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Command {
    /// Act on these agents, in this order.
    Act(Act, Vec<String>),
    /// Start another agent.
    Add,
    /// List the commands.
    Help,
    /// Stop all agents and exit.
    Quit,
}

/// An action on an agent's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Act {
    /// SIGKILL, which simulates a crash.
    Kill,
    /// SIGTERM: the agent leaves gracefully.
    Leave,
    /// SIGSTOP.
    Pause,
    /// SIGCONT.
    Resume,
    /// Start a new instance with the same name, after killing the current one.
    Restart,
}

/// The output of `help`.
pub(super) const HELP: [&str; 9] = [
    "kill n3      kill the agent, as `kill -9` or a crash does",
    "leave n3     stop the agent gracefully, as `kill` does",
    "pause n3     suspend the agent, as `kill -STOP` or a stalled host does",
    "resume n3    resume a paused agent",
    "restart n3   start a new instance with the same name",
    "kill web2    kill the demo service on n2; restart web2 starts it again",
    "add          start another agent",
    "quit         stop all agents and remove their files, as Ctrl-C and TERM do",
    "kill, leave, pause, resume and restart take several names: kill n2 n3",
];

/// Parses a line. Returns `None` for an empty line, and advice for an invalid one.
pub(super) fn parse(line: &str) -> Result<Option<Command>, String> {
    let mut words = line.split_whitespace();
    let Some(verb) = words.next() else {
        return Ok(None);
    };
    let names: Vec<String> = words.map(full_name).collect();
    let act = match verb {
        "kill" => Act::Kill,
        "leave" | "stop" => Act::Leave,
        "pause" => Act::Pause,
        "resume" | "continue" => Act::Resume,
        "restart" | "start" => Act::Restart,
        "add" | "help" | "?" | "quit" | "exit" | "q" => {
            return without_arguments(verb, &names).map(Some);
        }
        other => return Err(format!("unknown command `{other}`; type help for a list")),
    };
    if names.is_empty() {
        return Err(format!(
            "{verb} needs the name of an agent, for example: {verb} n3"
        ));
    }
    Ok(Some(Command::Act(act, names)))
}

fn without_arguments(verb: &str, names: &[String]) -> Result<Command, String> {
    if !names.is_empty() {
        return Err(format!("`{verb}` takes no arguments"));
    }
    Ok(match verb {
        "add" => Command::Add,
        "help" | "?" => Command::Help,
        _ => Command::Quit,
    })
}

/// `3` is short for `n3`.
fn full_name(word: &str) -> String {
    if word.bytes().all(|byte| byte.is_ascii_digit()) {
        format!("n{word}")
    } else {
        word.to_owned()
    }
}

#[cfg(test)]
mod tests;
