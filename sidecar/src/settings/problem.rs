//! Errors in settings, and their messages.

use std::fmt;
use std::path::{Path, PathBuf};

use muster_swim::NameError;

/// All errors in the settings. There is at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SettingsError(pub Vec<Problem>);

/// One error in the settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Problem {
    /// An invalid value.
    #[error("{place}: {name} is {given}, but must be {allowed}")]
    Value {
        /// Where it was given.
        place: Place,
        /// The setting's name.
        name: String,
        /// The value as it was written.
        given: String,
        /// A description of the valid values.
        allowed: String,
    },
    /// An unknown key or variable.
    #[error("{place}: unknown {what} {key:?}{}", hint(.nearest.as_deref()))]
    Unknown {
        /// Where it was given.
        place: Place,
        /// What kind of name it is: `setting`, `key` or `variable`.
        what: &'static str,
        /// The unknown name.
        key: String,
        /// The most similar known name, if any is close.
        nearest: Option<String>,
    },
    /// A per-agent setting where only protocol settings are allowed.
    #[error("{place}: {key} is a per-agent setting; only protocol settings are allowed here")]
    OfAgent {
        /// Where it was given.
        place: Place,
        /// The setting.
        key: String,
    },
    /// Any other error.
    #[error("{place}: {text}")]
    Other {
        /// Where the error is.
        place: Place,
        /// The message.
        text: String,
    },
    /// A TOML syntax error.
    #[error("{place}: {message}")]
    Syntax {
        /// Where the error is.
        place: Place,
        /// The parser's message.
        message: String,
    },
    /// The agent's settings file cannot be read.
    #[error("cannot read the settings in {path}: {error}; check --config and MUSTER_CONFIG")]
    Unreadable {
        /// The file.
        path: String,
        /// The I/O error.
        error: String,
    },
    /// Another file given on the command line cannot be read.
    #[error("cannot read {path}: {error}")]
    NoFile {
        /// The file.
        path: String,
        /// The I/O error.
        error: String,
    },
    /// `name` is not set, and the host name is not a valid member name.
    #[error("the host name is not a valid member name ({0}); set one with --name")]
    HostName(NameError),
}

/// Where a value was given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// A flag, including its dashes, or `MemberBuilder`.
    Flag(String),
    /// An environment variable.
    Variable(String),
    /// A file.
    File {
        /// The path as it was given.
        path: PathBuf,
        /// The line, starting at 1.
        line: usize,
        /// The column in characters, starting at 1.
        column: usize,
    },
    /// The value comes from this preset.
    Preset(&'static str),
    /// The value comes from this built-in scenario.
    BuiltIn(String),
}

impl Problem {
    /// The file that the problem is in, if any.
    pub(crate) fn file(&self) -> Option<&Path> {
        let place = match self {
            Problem::Value { place, .. }
            | Problem::Unknown { place, .. }
            | Problem::OfAgent { place, .. }
            | Problem::Other { place, .. }
            | Problem::Syntax { place, .. } => place,
            Problem::Unreadable { path, .. } | Problem::NoFile { path, .. } => {
                return Some(Path::new(path));
            }
            Problem::HostName(_) => return None,
        };
        match place {
            Place::File { path, .. } => Some(path),
            Place::Variable(_) | Place::Flag(_) | Place::Preset(_) | Place::BuiltIn(_) => None,
        }
    }

    /// A sort key: problems in a file by line and column, then all others.
    pub(crate) fn position(&self) -> (usize, usize) {
        let place = match self {
            Problem::Value { place, .. }
            | Problem::Unknown { place, .. }
            | Problem::OfAgent { place, .. }
            | Problem::Other { place, .. }
            | Problem::Syntax { place, .. } => place,
            Problem::Unreadable { .. } | Problem::NoFile { .. } => return (0, 0),
            Problem::HostName(_) => return (usize::MAX, 0),
        };
        match place {
            Place::File { line, column, .. } => (*line, *column),
            Place::Variable(_) | Place::Flag(_) | Place::Preset(_) | Place::BuiltIn(_) => {
                (usize::MAX, 0)
            }
        }
    }
}

/// Fails if there are any problems, sorted by [`Problem::position`].
pub(super) fn into_result(mut problems: Vec<Problem>) -> Result<(), SettingsError> {
    problems.sort_by_key(Problem::position);
    if problems.is_empty() {
        Ok(())
    } else {
        Err(SettingsError(problems))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Flag(name) | Place::Variable(name) => formatter.write_str(name),
            Place::File { path, line, column } => {
                write!(formatter, "{}:{line}:{column}", path.display())
            }
            Place::Preset(name) => write!(formatter, "preset {name}"),
            Place::BuiltIn(name) => write!(formatter, "scenario {name}"),
        }
    }
}

impl fmt::Display for SettingsError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("invalid settings:")?;
        for problem in &self.0 {
            write!(formatter, "\n  {problem}")?;
        }
        Ok(())
    }
}

impl std::error::Error for SettingsError {}

fn hint(nearest: Option<&str>) -> String {
    nearest
        .map(|name| format!(", did you mean {name:?}?"))
        .unwrap_or_default()
}
