//! Reads the files of `service_dir`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::consul::{ConsulFile, Demand};
use super::{Defined, check, from_file};
use crate::settings::document::read_text;
use crate::settings::problem::Problem;

/// The extensions of formats that are easily mistaken for a supported one. Other files, such as
/// backups, are ignored.
const OTHER_FORMATS: [&str; 3] = ["yaml", "yml", "conf"];

/// The services of a member, and what is wrong with their files.
#[derive(Default)]
pub(crate) struct ServiceFiles {
    pub(crate) services: Vec<Defined>,
    pub(crate) problems: Vec<Problem>,
    pub(crate) warnings: Vec<Problem>,
    pub(in crate::settings) demands: Vec<Demand>,
    /// Their separate checks are added last, because they may name a service of a later file.
    of_consul: Vec<ConsulFile>,
}

impl ServiceFiles {
    /// Adds the files of a directory, in the order of their names, to the `services` of the
    /// settings file.
    pub(crate) fn read(services: Vec<Defined>, directory: Option<&Path>) -> ServiceFiles {
        let mut files = ServiceFiles {
            services,
            ..ServiceFiles::default()
        };
        match directory.map_or(Ok(Vec::new()), list) {
            Ok(paths) => {
                for path in paths {
                    let problem = files.add(&path).err();
                    files.problems.extend(problem);
                }
            }
            Err(problem) => files.problems.push(problem),
        }
        files.finish()
    }

    /// Reads a directory that has only this HCL file, which may also contain JSON.
    #[cfg(feature = "fuzz")]
    pub(crate) fn of_hcl(text: &str) -> Result<ServiceFiles, Problem> {
        let mut files = ServiceFiles::default();
        files.add_consul(ConsulFile::parse("fuzz.hcl".as_ref(), text, false)?);
        Ok(files.finish())
    }

    fn add(&mut self, path: &Path) -> Result<(), Problem> {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        let extension = path.extension().unwrap_or_default().to_string_lossy();
        match extension.to_ascii_lowercase().as_str() {
            _ if stem.starts_with('.') => {}
            "toml" => {
                let services = from_file(path, &text(path)?, &stem, &mut self.problems);
                self.services.extend(services);
            }
            "json" => self.add_consul(ConsulFile::parse(path, &text(path)?, true)?),
            "hcl" => self.add_consul(ConsulFile::parse(path, &text(path)?, false)?),
            other if OTHER_FORMATS.contains(&other) => {
                let why = "a service file must be TOML, or Consul's JSON or HCL, with a name that \
                           ends in .toml, .json or .hcl";
                return Err(unreadable(path, why));
            }
            _ => {}
        }
        Ok(())
    }

    fn add_consul(&mut self, file: ConsulFile) {
        self.services.extend(file.services(&mut self.problems));
        self.warnings.extend(file.ignored());
        self.demands.extend(file.demands());
        self.of_consul.push(file);
    }

    fn finish(mut self) -> ServiceFiles {
        check(&self.services, &mut self.problems);
        let is_complete = self.problems.is_empty();
        for file in self.of_consul.drain(..) {
            let added = file.add_checks(&mut self.services, is_complete);
            self.problems.extend(added.err());
        }
        self
    }
}

fn list(directory: &Path) -> Result<Vec<PathBuf>, Problem> {
    let paths: io::Result<Vec<_>> = fs::read_dir(directory)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths =
        paths.map_err(|error| unreadable(directory, format!("{error}; check service_dir")))?;
    paths.sort();
    Ok(paths)
}

fn text(path: &Path) -> Result<String, Problem> {
    // Opening a FIFO would block.
    if !path.is_file() {
        return Err(unreadable(path, "it is not a regular file"));
    }
    let text = read_text(path).map_err(|error| unreadable(path, error))?;
    match text.trim().is_empty() {
        // A failed template leaves such a file, which must not remove the service.
        true => Err(unreadable(
            path,
            "it is empty; define a service in it, or delete it",
        )),
        false => Ok(text),
    }
}

fn unreadable(path: &Path, error: impl ToString) -> Problem {
    Problem::NoFile {
        path: path.display().to_string(),
        error: error.to_string(),
    }
}
