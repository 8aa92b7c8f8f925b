//! The TLS handshake of an HTTPS check.

use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_rustls::TlsConnector;
use futures_rustls::client::TlsStream;
use futures_rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use futures_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use futures_rustls::rustls::client::{ResolvesClientCert, Resumption};
use futures_rustls::rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use futures_rustls::rustls::sign::CertifiedKey;
use futures_rustls::rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use smol::Async;

use super::tls_faults::explain;
use super::trust::{self, provider};
use crate::service::Trust;

pub(super) const NO_CLIENT_CERTIFICATE: &str =
    "the server asks for a client certificate; use a tcp check, or an exec check in a service file";

/// Notes whether the server has asked for a client certificate, which a check does not have.
#[derive(Debug, Default)]
pub(super) struct CertificateRequest(AtomicBool);

impl CertificateRequest {
    pub(super) fn was_received(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl ResolvesClientCert for CertificateRequest {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.0.store(true, Ordering::Relaxed);
        None
    }

    fn has_certs(&self) -> bool {
        false
    }
}

/// Verifies that the server has the key of its certificate. Whether that certificate is trusted is
/// decided after the handshake, because it takes reading files.
#[derive(Debug)]
struct KeyVerifier {
    /// `None` verifies nothing.
    algorithms: Option<WebPkiSupportedAlgorithms>,
}

/// `name` is a host name or an IP address. An error is the check's note.
pub(super) async fn connect(
    stream: Async<TcpStream>,
    name: &str,
    trust: &Trust,
    request: &Arc<CertificateRequest>,
) -> Result<TlsStream<Async<TcpStream>>, String> {
    let failed = |error: &dyn std::error::Error| format!("TLS failed: {error}");
    let name = ServerName::try_from(name.to_owned()).map_err(|error| failed(&error))?;
    let algorithms = (*trust != Trust::Any).then(|| provider().signature_verification_algorithms);
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| failed(&error))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(KeyVerifier { algorithms }))
        .with_client_cert_resolver(Arc::<CertificateRequest>::clone(request));
    config.resumption = Resumption::disabled();
    let connected = TlsConnector::from(Arc::new(config)).connect(name.clone(), stream);
    let stream = connected.await.map_err(|error| {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        if request.was_received() && matches!(cause, None | Some(Error::AlertReceived(_))) {
            return format!("TLS failed: {NO_CLIENT_CERTIFICATE}");
        }
        cause.map_or_else(|| failed(&error), explain)
    })?;
    let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let (chain, trust) = (chain.to_vec(), trust.clone());
    smol::unblock(move || trust::verify(&trust, &chain, &name)).await?;
    Ok(stream)
}

impl ServerCertVerifier for KeyVerifier {
    fn verify_server_cert(
        &self,
        _own: &CertificateDer<'_>,
        _chain: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match &self.algorithms {
            Some(algorithms) => verify_tls12_signature(message, own, signature, algorithms),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match &self.algorithms {
            Some(algorithms) => verify_tls13_signature(message, own, signature, algorithms),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = provider()
            .signature_verification_algorithms
            .supported_schemes();
        if self.algorithms.is_none() {
            schemes.extend([
                SignatureScheme::ECDSA_NISTP521_SHA512,
                SignatureScheme::ED448,
            ]);
        }
        schemes
    }
}
