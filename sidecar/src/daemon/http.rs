//! Opens the TCP listeners of the API.

use std::io;

use super::DaemonError;
use crate::agent::system;
use crate::api::{self, TcpListeners};
use crate::settings::Settings;

pub(super) fn bind(settings: &Settings) -> Result<TcpListeners, DaemonError> {
    let bind_monitoring = |addr| {
        api::bind_http(addr).map_err(|error| {
            let error = error.into_cause();
            let text = format!("{addr}: {error}; choose another address with --monitoring-http");
            system("serve health checks and metrics")(io::Error::new(error.kind(), text))
        })
    };
    Ok(TcpListeners {
        http: settings.http.map(api::bind_http).transpose()?,
        monitoring: settings.monitoring_http.map(bind_monitoring).transpose()?,
    })
}

pub(super) fn announce(listeners: &TcpListeners) {
    if let Some(monitoring) = &listeners.monitoring {
        tracing::info!(addr = %monitoring.addr(), "monitoring-started");
    }
    let Some(http) = &listeners.http else {
        return;
    };
    let addr = http.addr();
    if addr.ip().is_loopback() {
        tracing::info!(%addr, "http-started");
    } else {
        tracing::warn!(
            %addr,
            consequence = "anyone who can reach this address can read members, tags, services, \
                           lock values and the history without authentication",
            advice = "for health checks and metrics, set monitoring_http instead; otherwise \
                      restrict the address with a firewall, or use a loopback address",
            "http-open-to-network"
        );
    }
}
