//! `muster manual`: writes the help of all commands as man pages.

use std::path::Path;
use std::{fs, io};

use clap::Command;
use clap_mangen::Man;

use crate::cli::Failure;

/// Writes a page for the program, and one for each command that is not hidden.
pub(crate) fn write(program: Command, folder: &Path) -> Result<(), Failure> {
    let mut program = program.disable_help_subcommand(true);
    program.build();
    let written = fs::create_dir_all(folder).and_then(|()| write_pages(&program, folder));
    written
        .map_err(|error| Failure::Message(format!("cannot write to {}: {error}", folder.display())))
}

fn write_pages(command: &Command, folder: &Path) -> io::Result<()> {
    let man = Man::new(command.clone());
    let mut page = Vec::new();
    man.render(&mut page)?;
    fs::write(
        folder.join(man.get_filename()),
        preserve_examples(&String::from_utf8_lossy(&page)),
    )?;
    let shown = command.get_subcommands().filter(|part| !part.is_hide_set());
    for part in shown {
        write_pages(part, folder)?;
    }
    Ok(())
}

/// Turns off line filling in the section after the options, which has examples and tables.
fn preserve_examples(page: &str) -> String {
    let Some((options, notes)) = page.split_once(".SH EXTRA\n") else {
        return page.to_owned();
    };
    let (notes, version) = notes.split_once(".SH VERSION\n").unwrap_or((notes, ""));
    let version = match version {
        "" => String::new(),
        _ => format!(".SH VERSION\n{version}"),
    };
    format!(
        "{options}.SH NOTES\n.nf\n{}\n.fi\n{version}",
        notes.trim_end()
    )
}
