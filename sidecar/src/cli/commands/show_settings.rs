//! `muster settings`.

use clap::{Args, ValueEnum};
use serde_json::json;

use crate::cli::Failure;
use crate::cli::output::table::printable;
use crate::cli::output::{print_json, print_lines};
use crate::settings::{Effective, Flags, Settings};

const EXAMPLES: &str = "\
Takes the same flags, environment variables and file as `muster agent`, and prints the settings that
an agent would start with. It does not contact a running agent. The TOML output is a valid settings
file.

Exit status: 0 if the settings are valid (there may be warnings), 2 if they are not.

Examples:
  muster settings --config /etc/muster/muster.toml
  muster settings --preset wan --output json | jq .settings.lease";

/// The column at which the source starts, unless the value is too long.
const SOURCE_COLUMN: usize = 40;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct SettingsArgs {
    /// Output format
    #[arg(long, value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,

    #[command(flatten)]
    flags: Flags,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum Format {
    #[default]
    Toml,
    Json,
}

pub(crate) fn run(args: SettingsArgs) -> Result<(), Failure> {
    let settings = Settings::load(args.flags)?;
    let (effective, warnings) = (settings.effective(), settings.doubts());
    let services = settings.effective_services();
    match args.output {
        Format::Toml => {
            let warnings = warnings.iter();
            let warnings = warnings.map(|text| format!("# warning: {}", printable(text)));
            let mut lines: Vec<String> = warnings.chain(effective.iter().map(toml_line)).collect();
            for (table, source) in &services {
                lines.push(format!(
                    "\n{:<SOURCE_COLUMN$} # {}",
                    "[[service]]",
                    printable(source)
                ));
                lines.extend(table.iter().map(|(key, value)| format!("{key} = {value}")));
            }
            print_lines(&lines)
        }
        Format::Json => {
            let entries = effective.iter().map(|entry| {
                let name = match &entry.tag {
                    Some(key) => format!("{}.{key}", entry.setting.name),
                    None => entry.setting.name.to_owned(),
                };
                (name, json!({"value": entry.value, "source": entry.source}))
            });
            let entries: serde_json::Map<_, _> = entries.collect();
            let services = services
                .iter()
                .map(|(table, source)| json!({"value": table, "source": source}));
            let services: Vec<_> = services.collect();
            print_json(&json!({"settings": entries, "services": services, "warnings": warnings}))
        }
    }
}

fn toml_line(entry: &Effective) -> String {
    let name = entry.setting.name;
    let assignment = match (&entry.value, &entry.tag) {
        (None, _) => {
            let default = entry.setting.default_value();
            return format!("# {name} is not set (default: {default})");
        }
        (Some(value), None) => format!("{name} = {value}"),
        // Dotted keys instead of a [tags] table, which would capture the lines after it.
        (Some(value), Some(key)) => {
            let tag = toml::Table::from_iter([(key.clone(), value.clone())]);
            format!("{name}.{}", tag.to_string().trim_end())
        }
    };
    let source = printable(&entry.source);
    format!("{assignment:<SOURCE_COLUMN$} # {source}")
}
