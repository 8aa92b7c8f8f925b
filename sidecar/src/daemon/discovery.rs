//! Starts the listeners for service discovery: DNS and Consul's API.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::agent::{AgentError, Features, system};
use crate::api::{self, Consul, HttpError, HttpListener};
use crate::dns::{self, Zone};
use crate::listener_thread::ListenerThread;
use crate::settings::Settings;

/// The sockets of the listeners that are enabled.
pub(super) struct Sockets {
    dns: Option<dns::Listener>,
    consul: Option<HttpListener>,
}

impl Sockets {
    pub(super) fn bind(settings: &Settings) -> Result<Sockets, AgentError> {
        let failed = |what, flag: &str, addr: SocketAddr, error: io::Error| {
            let text = format!("{addr}: {error}; choose another address with {flag}");
            system(what)(io::Error::new(error.kind(), text))
        };
        let dns = |addr| {
            dns::Listener::bind(addr).map_err(|error| failed("serve DNS", "--dns", addr, error))
        };
        let consul = |addr| {
            let bound = api::bind_http(addr).map_err(HttpError::into_cause);
            bound.map_err(|error| failed("serve Consul's API", "--consul-http", addr, error))
        };
        Ok(Sockets {
            dns: settings.dns.map(dns).transpose()?,
            consul: settings.consul_http.map(consul).transpose()?,
        })
    }

    pub(super) fn dns_addr(&self) -> Option<SocketAddr> {
        self.dns.as_ref().map(|listener| listener.addr)
    }

    pub(super) fn consul_addr(&self) -> Option<SocketAddr> {
        self.consul.as_ref().map(HttpListener::addr)
    }

    /// They serve until the result is dropped.
    pub(super) fn start(
        self,
        settings: &Settings,
        features: &Features,
    ) -> Result<Vec<ListenerThread>, AgentError> {
        let Features {
            handle, services, ..
        } = features;
        let dns = self.dns.map(|listener| {
            tracing::info!(addr = %listener.addr, domain = settings.dns_domain, "dns-started");
            let bound = Some(listener.addr.ip()).filter(|ip| !ip.is_unspecified());
            let zone = Zone {
                server: bound.unwrap_or_else(|| handle.read(|node| node.identity().addr.ip())),
                domain: settings.dns_domain.clone(),
                only_passing: settings.dns_only_passing,
                cluster: settings.cluster.to_string(),
                ttl: u32::try_from(settings.dns_ttl.as_secs()).unwrap_or(u32::MAX),
            };
            listener.start(zone, Arc::clone(services.catalog()))
        });
        let consul = self.consul.map(|listener| {
            tracing::info!(addr = %listener.addr(), "consul-http-started");
            let consul = Consul {
                identity: handle.read(|node| node.identity()),
                confirmations: features.cluster.confirm_views(),
                writes: api::ConsulWrites::new(services.accept_writes()),
                rules: features.rules.clone(),
                catalog: Arc::clone(services.catalog()),
                answers: crate::api::ConsulAnswers::default(),
            };
            consul.start(listener)
        });
        dns.into_iter()
            .chain(consul)
            .collect::<io::Result<_>>()
            .map_err(system("start a thread"))
    }
}
