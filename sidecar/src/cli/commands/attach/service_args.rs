//! The flags that make an attached app a service.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use clap::{ArgGroup, Args};
use humantime::{format_duration, parse_duration};
use muster_client::shapes::{Check, Registration};

use super::Wanted;
use crate::cli::wrapper::http_check::HttpCheckArgs;
use crate::settings::literal;

#[derive(Debug, Args)]
#[command(next_help_heading = "Service")]
#[command(group(ArgGroup::new("endpoint").args(["port", "service"]).multiple(true)))]
pub(crate) struct EndpointArgs {
    /// Publish the command as an endpoint of a service, on this port; 0 stands for none
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,

    /// Publish it as an endpoint of this service, with or without a port [default with --port: the
    /// name of the app or the lock]
    #[arg(long, value_name = "NAME")]
    service: Option<String>,

    /// IP address that clients connect to [default: the member's]
    #[arg(long, value_name = "IP", requires = "endpoint")]
    pub(crate) address: Option<IpAddr>,

    /// Host name that clients connect to, which the agent resolves
    #[arg(
        long,
        value_name = "NAME",
        requires = "endpoint",
        conflicts_with = "address"
    )]
    host: Option<String>,

    /// A tag of the endpoint; can be repeated
    #[arg(long, value_name = "TAG", requires = "endpoint")]
    tag: Vec<String>,

    /// Metadata of the endpoint; can be repeated
    #[arg(long, value_name = "KEY=VALUE", requires = "endpoint", value_parser = literal::pair)]
    meta: Vec<(String, String)>,

    /// On TERM or the stop signal, unlist the endpoint and wait this long before forwarding the
    /// signal
    #[arg(long, value_name = "DURATION", requires = "endpoint", value_parser = parse_duration)]
    pub(crate) drain: Option<Duration>,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Service")]
pub(super) struct ServiceArgs {
    #[command(flatten)]
    pub(super) endpoint: EndpointArgs,

    /// Health check: http:/PATH, https:/PATH, a URL, tcp, tcp:PORT or none [default with a port:
    /// tcp]
    #[arg(long, value_name = "CHECK", requires = "endpoint", group = "checks")]
    check: Option<Check>,

    /// Time between checks [default: 1s]
    #[arg(long, value_name = "DURATION", requires = "endpoint", value_parser = parse_duration)]
    check_interval: Option<Duration>,

    /// How long one check may take [default: 2s]
    #[arg(long, value_name = "DURATION", requires = "endpoint", value_parser = parse_duration)]
    check_timeout: Option<Duration>,

    /// Failures in a row that unlist the endpoint [default: 1]
    #[arg(long, value_name = "N", requires = "endpoint")]
    check_failures: Option<u16>,

    /// Successes in a row that list it [default: 1]
    #[arg(long, value_name = "N", requires = "endpoint")]
    check_successes: Option<u16>,

    #[command(flatten)]
    http: HttpCheckArgs,
}

impl EndpointArgs {
    /// `None` if the command is no endpoint, and 0 for an endpoint without a port.
    pub(crate) fn port(&self) -> Option<u16> {
        self.port.or(self.service.as_ref().map(|_| 0))
    }

    pub(crate) fn registration(&self) -> Registration {
        let mut registration = self.port().map(Registration::new).unwrap_or_default();
        (registration.service, registration.address) = (self.service.clone(), self.address);
        registration.host.clone_from(&self.host);
        (registration.tags, registration.meta) =
            (self.tag.clone(), self.meta.iter().cloned().collect());
        registration
    }
}

impl ServiceArgs {
    pub(super) fn wanted(&self) -> Wanted {
        let mut registration = self.endpoint.registration();
        let written = |duration: Option<Duration>| {
            duration.map(|duration| format_duration(duration).to_string())
        };
        let mut check = self.check.clone().unwrap_or_default();
        (check.interval, check.timeout) =
            (written(self.check_interval), written(self.check_timeout));
        (check.failures, check.successes) = (self.check_failures, self.check_successes);
        self.http.apply(&mut check);
        if self.check.is_none() && registration.port == Some(0) {
            check.tcp = Some(false);
        }
        registration.check = registration.port.map(|_| check);
        let ca_file = self.http.ca_file().map(Path::to_owned);
        Wanted {
            registration,
            ca_file,
        }
    }
}
