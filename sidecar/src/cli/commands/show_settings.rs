//! `muster settings`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use clap::{Args, ValueEnum};
use muster_client::AsyncClient;
use serde_json::json;

use crate::cli::Failure;
use crate::cli::output::table::printable;
use crate::cli::output::{print_json, print_lines};
use crate::settings::{Effective, Flags, Settings, human, literal};

const EXAMPLES: &str = "\
Takes the same flags, environment variables and file as `muster agent`, and prints the settings that
an agent would start with. The TOML output is a valid settings file. If the agent runs, and its
cluster has raised outage_tolerance, termination_grace, lease, stall_timeout or suspicion, the value
in effect is shown too.

Exit status: 0 if the settings are valid (there may be warnings), 2 if they are not.

Examples:
  muster settings --config /etc/muster/muster.toml
  muster settings --preset wan --output json | jq .settings.lease";

/// The column at which the source starts, unless the value is too long.
const SOURCE_COLUMN: usize = 40;

/// The output must not depend on an agent that hangs.
const AGENT_TIMEOUT: Duration = Duration::from_secs(1);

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

pub(crate) fn run(socket: Option<&Path>, args: SettingsArgs) -> Result<(), Failure> {
    let settings = Settings::load(args.flags)?;
    let (effective, warnings) = (settings.effective(), settings.doubts());
    let services = settings.effective_services();
    let rights = settings.rights.by_subject();
    let agreed = timing_of_cluster(settings.socket.as_deref().or(socket)).unwrap_or_default();
    let in_effect = |entry: &Effective| {
        let value = human(Duration::from_millis(*agreed.get(entry.setting.name)?));
        (entry.value.as_ref()?.as_str() != Some(&value)).then_some(value)
    };
    match args.output {
        Format::Toml => {
            let warnings = warnings.iter();
            let warnings = warnings.map(|text| format!("# warning: {}", printable(text)));
            let line = |entry| match in_effect(entry) {
                Some(value) => format!("{}; the running cluster uses {value}", toml_line(entry)),
                None => toml_line(entry),
            };
            let mut lines: Vec<String> = warnings.chain(effective.iter().map(line)).collect();
            lines.extend(rights.iter().map(|(subject, rights)| {
                printable(&format!("# rights of {subject}: {}", rights.join(" "))).to_string()
            }));
            for (table, source) in &services {
                lines.push(format!(
                    "\n{:<SOURCE_COLUMN$} # {}",
                    "[[service]]",
                    printable(source)
                ));
                lines.extend(
                    table.iter().map(|(key, value)| {
                        format!("{key} = {}", literal::marked_field(key, value))
                    }),
                );
            }
            print_lines(&lines)
        }
        Format::Json => {
            let entries = effective.iter().map(|entry| {
                let name = match &entry.tag {
                    Some(key) => format!("{}.{key}", entry.setting.name),
                    None => entry.setting.name.to_owned(),
                };
                let mut shown = json!({"value": entry.value, "source": entry.source});
                if let Some(value) = in_effect(entry) {
                    shown["effective"] = value.into();
                }
                (name, shown)
            });
            let entries: serde_json::Map<_, _> = entries.collect();
            let services = services
                .iter()
                .map(|(table, source)| json!({"value": table, "source": source}));
            let services: Vec<_> = services.collect();
            print_json(&json!({
                "settings": entries, "services": services, "rights": rights, "warnings": warnings,
            }))
        }
    }
}

fn timing_of_cluster(socket: Option<&Path>) -> Option<BTreeMap<String, u64>> {
    let client = AsyncClient::find(socket).ok()?.with_timeout(AGENT_TIMEOUT);
    Some(smol::block_on(client.status()).ok()?.timing_ms)
}

fn toml_line(entry: &Effective) -> String {
    let name = entry.setting.name;
    let value = entry.value.as_ref();
    let value = value.map(|value| literal::marked(value, entry.tag.is_some()));
    let assignment = match (value, &entry.tag) {
        (None, _) => {
            let default = entry.setting.default_value();
            return format!("# {name} is not set (default: {default})");
        }
        (Some(value), None) => format!("{name} = {value}"),
        // Dotted keys instead of a [tags] table, which would capture the lines after it.
        (Some(value), Some(key)) => {
            let tag = toml::Table::from_iter([(key.clone(), value)]);
            format!("{name}.{}", tag.to_string().trim_end())
        }
    };
    let source = printable(&entry.source);
    format!("{assignment:<SOURCE_COLUMN$} # {source}")
}
