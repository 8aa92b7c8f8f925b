//! The flags that refine an HTTP check, for all wrappers.

use std::fs::File;
use std::io::Read;

use clap::Args;
use muster_client::shapes::Check;

/// The size limit of a file of certificates, which becomes part of a request to the agent.
const CA_BYTES: u64 = 16 * 1024;

#[derive(Debug, Args)]
pub(crate) struct HttpCheckArgs {
    /// A header of the HTTP check, as 'NAME: VALUE'; can be repeated
    #[arg(long, value_name = "HEADER", requires = "checks", value_parser = header)]
    check_header: Vec<(String, String)>,

    /// PEM file with the authority of the server's certificate, or with that certificate
    #[arg(long, value_name = "FILE", requires = "checks", value_parser = certificates)]
    check_ca: Option<String>,

    /// Accept any certificate
    #[arg(long, requires = "checks", conflicts_with = "check_ca")]
    check_insecure: bool,
}

impl HttpCheckArgs {
    pub(crate) fn apply(&self, check: &mut Check) {
        check.headers.extend(self.check_header.iter().cloned());
        check.ca.clone_from(&self.check_ca);
        check.insecure = self.check_insecure.then_some(true);
    }
}

fn header(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once(':').ok_or("write it as 'NAME: VALUE'")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

fn certificates(path: &str) -> Result<String, String> {
    let mut pem = Vec::new();
    let read = File::open(path).and_then(|file| file.take(CA_BYTES + 1).read_to_end(&mut pem));
    match read.map_err(|error| error.to_string())? as u64 {
        ..=CA_BYTES => Ok(String::from_utf8_lossy(&pem).into_owned()),
        _ => Err("it is larger than 16 KiB; keep only the certificates of this server".to_owned()),
    }
}
