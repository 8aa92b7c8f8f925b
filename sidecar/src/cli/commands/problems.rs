//! `muster problems`.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_client::AsyncClient;

use crate::cli::output::table::{Style, Tone, printable};
use crate::cli::output::{notice, print_json, print_line, print_lines};
use crate::cli::{Failure, Format, OutputArgs};

const EXAMPLES: &str = "\
The web page, `muster doctor` and the metrics show the same list. A problem stays until it has
ended, even if agents restart. If you have retired a service, dismiss its problem.

Examples:
  muster problems
  muster problems --dismiss service-down/billing";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ProblemsArgs {
    /// End a problem that nobody will repair, such as service-down/NAME. Requires admin access
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    dismiss: Option<String>,

    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &AsyncClient, args: &ProblemsArgs) -> Result<(), Failure> {
    if let Some(id) = &args.dismiss {
        client.dismiss(id).await?;
        if args.output.output == Format::Table {
            return print_line(format!("Dismissed {}.", printable(id)));
        }
    }
    let open = client.problems().await?;
    if args.output.output == Format::Json {
        return print_json(&open);
    }
    let (style, mut lines) = (Style::of_stdout(), Vec::new());
    for problem in &open.problems {
        let tone = if problem.severity == "critical" {
            Tone::Bad
        } else {
            Tone::Warning
        };
        let since = problem
            .since
            .as_ref()
            .map(|time| format!(", since {}", printable(time)));
        lines.push(format!(
            "{}{}",
            style.paint(&printable(&problem.id), tone),
            since.unwrap_or_default()
        ));
        lines.push(format!("  {}", printable(&problem.summary)));
        lines.push(format!("  -> {}", printable(&problem.advice)));
    }
    if lines.is_empty() {
        let text = if open.complete {
            "No problems."
        } else {
            "No problems are known, but the list is incomplete."
        };
        lines.push(text.to_owned());
    }
    print_lines(&lines)?;
    if !open.complete && !crate::problems::is_truncated(&open.problems) {
        notice!("services, locks and shards were not checked: no coordinator answers");
    }
    Ok(())
}
