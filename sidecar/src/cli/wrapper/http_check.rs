//! The flags that refine an HTTP check, for all wrappers.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use muster_client::shapes::Check;

use crate::probe::CA_BYTES;
use crate::service;

#[derive(Clone, Debug)]
struct Certificates {
    pem: String,
    /// `None` for a pipe, which can be read only once.
    file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct HttpCheckArgs {
    /// A header of the HTTP check, as 'NAME: VALUE'; can be repeated
    #[arg(long, value_name = "HEADER", requires = "checks", value_parser = header)]
    check_header: Vec<(String, String)>,

    /// PEM file with the authority of the server's certificate, or with that certificate. It may
    /// be replaced at any time
    #[arg(long, value_name = "FILE", requires = "checks", value_parser = certificates)]
    check_ca: Option<Certificates>,

    /// Do not verify the server's certificate
    #[arg(long, requires = "checks", conflicts_with = "check_ca")]
    check_insecure: bool,
}

impl HttpCheckArgs {
    pub(crate) fn apply(&self, check: &mut Check) {
        check.headers.extend(self.check_header.iter().cloned());
        check.ca = self.check_ca.as_ref().map(|ca| ca.pem.clone());
        check.insecure = self.check_insecure.then_some(true);
    }

    pub(crate) fn ca_file(&self) -> Option<&Path> {
        self.check_ca.as_ref()?.file.as_deref()
    }

    pub(crate) fn follow_ca_file(&self, check: &mut service::Check) {
        if let Some(path) = self.ca_file() {
            check.follow_ca_file(path);
        }
    }
}

fn header(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once(':').ok_or("write it as 'NAME: VALUE'")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

fn certificates(path: &str) -> Result<Certificates, String> {
    let mut pem = Vec::new();
    let read = File::open(path).and_then(|file| file.take(CA_BYTES + 1).read_to_end(&mut pem));
    match read.map_err(|error| error.to_string())? as u64 {
        ..=CA_BYTES => Ok(Certificates {
            pem: String::from_utf8_lossy(&pem).into_owned(),
            file: Some(PathBuf::from(path)).filter(|path| path.is_file()),
        }),
        _ => Err("it is larger than 1 MiB; keep only the certificates of this server".to_owned()),
    }
}
