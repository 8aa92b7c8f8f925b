//! Advice for usage errors that come from the habits of Serf and Consul.
//!
//! clap suggests the most similar spelling, such as `leave` for `leader`. For a known word, this
//! replaces that suggestion by one with the same meaning.

mod words;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error};

use crate::settings;

/// Adds advice to the error that `root` has returned for these arguments.
pub(super) fn improve(error: Error, mut root: Command, arguments: &[String]) -> Error {
    root.build();
    let line = Line::read(&root, arguments);
    if let Some((flag, tip)) = line.single_dash_tip(&error) {
        let mut error = Error::new(ErrorKind::UnknownArgument).with_cmd(line.command);
        error.insert(
            ContextKind::InvalidArg,
            ContextValue::String(flag.to_owned()),
        );
        return with_tip(error, tip);
    }
    match line.tip(&error) {
        Some(tip) => with_tip(error, tip),
        None => error,
    }
}

fn with_tip(mut error: Error, tip: String) -> Error {
    error.remove(ContextKind::SuggestedSubcommand);
    error.remove(ContextKind::SuggestedValue);
    // The usage line repeats a suggested flag.
    if error.remove(ContextKind::SuggestedArg).is_some() {
        error.remove(ContextKind::Usage);
    }
    error.insert(
        ContextKind::Suggested,
        ContextValue::StyledStrs(vec![tip.into()]),
    );
    error
}

fn context(error: &Error, kind: ContextKind) -> Option<String> {
    error.get(kind).map(ToString::to_string)
}

/// A command line that could not be parsed.
struct Line<'a> {
    /// The innermost command.
    command: &'a Command,
    /// The name of the outermost command, or `muster` if there is none.
    scope: &'a str,
    /// The arguments after the command, up to `--`, without the values of the form `=VALUE`.
    rest: Vec<&'a str>,
}

impl<'a> Line<'a> {
    fn read(root: &'a Command, arguments: &'a [String]) -> Line<'a> {
        let (mut path, mut rest) = (Vec::<&Command>::new(), Vec::new());
        let mut words = arguments.iter().take_while(|word| *word != "--");
        while let Some(word) = words.next() {
            match path.last().unwrap_or(&root).find_subcommand(word) {
                _ if word == "--socket" => _ = words.next(),
                _ if word.starts_with("--socket=") || (word == "help" && rest.is_empty()) => {}
                Some(command) if rest.is_empty() => path.push(command),
                Some(_) | None => rest.extend(word.split('=').next()),
            }
        }
        let scope = match path.first().copied().unwrap_or(root).get_name() {
            "settings" => "agent",
            name => name,
        };
        Line {
            command: path.last().copied().unwrap_or(root),
            scope,
            rest,
        }
    }

    /// Go programs take long flags with one dash. clap reads only the first letter of those, and
    /// so takes `-http-addr` for `-h`.
    fn single_dash_tip(&self, error: &Error) -> Option<(&'a str, String)> {
        let short = match error.kind() == ErrorKind::DisplayHelp {
            true => "-h".to_owned(),
            false => context(error, ContextKind::InvalidArg).filter(|flag| flag.len() == 2)?,
        };
        let flag = *self.rest.iter().find(|word| word.starts_with(&short))?;
        let name = flag.strip_prefix('-').filter(|name| *name != "help")?;
        Some((flag, self.flag_tip(name)?))
    }

    fn tip(&self, error: &Error) -> Option<String> {
        if let Some(word) = context(error, ContextKind::InvalidSubcommand) {
            return words::find(words::COMMANDS, self.scope, &word);
        }
        let argument = context(error, ContextKind::InvalidArg)?;
        if let Some(value) = context(error, ContextKind::InvalidValue) {
            // Serf has `user:NAME` and `query:NAME`.
            let (flag, value) = (argument.split(' ').next()?, value.split(':').next()?);
            return words::find(words::VALUES, flag, value);
        }
        if error.kind() != ErrorKind::UnknownArgument {
            return None;
        }
        if self.scope == "watch" && !argument.starts_with('-') {
            return Some("to run a handler, use `--catch-up --exec CMD`".to_owned());
        }
        let name = argument
            .strip_prefix("--")
            .filter(|name| !self.has_flag(name));
        self.command_tip().or_else(|| self.flag_tip(name?))
    }

    /// Advice for a subcommand that was taken for an argument, as in `services register FILE`.
    fn command_tip(&self) -> Option<String> {
        words::find(words::COMMANDS, self.scope, self.rest.first()?)
    }

    fn flag_tip(&self, name: &str) -> Option<String> {
        if let Some(tip) = self
            .command_tip()
            .or_else(|| words::find(words::FLAGS, self.scope, name))
        {
            return Some(tip);
        }
        if self.has_flag(name) {
            return Some(format!("long flags have two dashes: use `--{name}`"));
        }
        if matches!(name, "json" | "format" | "detailed") && self.has_flag("output") {
            return Some("use `--output json`".to_owned());
        }
        let setting = settings::equivalent(&name.replace('-', "_"));
        let flag = setting.map(|setting| setting.replace('_', "-"));
        match flag.filter(|flag| self.scope == "agent" && self.has_flag(flag)) {
            Some(flag) => Some(format!("use `--{flag}`; `--help` describes its values")),
            None => words::find(words::FLAGS, words::ANY, name),
        }
    }

    fn has_flag(&self, name: &str) -> bool {
        self.command
            .get_arguments()
            .any(|flag| flag.get_long() == Some(name))
    }
}

#[cfg(test)]
mod tests;
