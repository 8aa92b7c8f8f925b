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
    CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature,
};
use futures_rustls::rustls::sign::CertifiedKey;
use futures_rustls::rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
};
use smol::Async;

use super::trust;
use crate::service::Trust;

/// The library's name of each fault, and its explanation.
#[rustfmt::skip]
const CERTIFICATE_FAULTS: [(&str, &str); 9] = [
    ("UnknownIssuer", "its issuer is unknown; set the check's CA"),
    ("CaUsedAsEndEntity", "it is self-signed; make it the check's CA"),
    ("UnsupportedCertVersion",
        "it has X.509 version 1; issue it with a subjectAltName, or make the check `insecure`"),
    ("NotValidForName", "it is for another name; set the check's Host header to that"),
    ("Expired", "it has expired; renew it"),
    ("NotValidYet", "it is not valid yet; check the clocks"),
    ("UnsupportedSignatureAlgorithm",
        "its signature uses SHA-1, P-521 or the like; reissue it, or make the check `insecure`"),
    ("BadSignature",
        "its signature is wrong, or its RSA key is under 2048 bits; renew it or the check's CA"),
    ("InvalidPurpose", "it is not meant for servers; issue it with the usage serverAuth"),
];

const OTHER_FAULT: &str =
    "it breaks the rules for server certificates; reissue it, or make the check `insecure`";

const NO_NAME: &str = "it has no subjectAltName, and its CN is ignored; reissue it with one, or make it the check's CA";

pub(super) const NO_CLIENT_CERTIFICATE: &str =
    "the server asks for a client certificate; use an exec: check that sends one, or a tcp check";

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

/// The cause and the way out, within the 128 bytes of a note.
pub(super) fn explain(error: &Error) -> String {
    use AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
    let Error::InvalidCertificate(why) = error else {
        let text = if matches!(
            error,
            Error::AlertReceived(HandshakeFailure | InsufficientSecurity)
        ) {
            "no common cipher or key type; use an RSA, P-256, P-384 or Ed25519 key, or `insecure` \
             and TLS 1.3 for P-521"
        } else if matches!(
            error,
            Error::AlertReceived(ProtocolVersion) | Error::PeerIncompatible(_)
        ) {
            "no common version; enable TLS 1.2 or 1.3 in the server"
        } else if matches!(error, Error::InvalidMessage(_)) {
            "the answer is not TLS; use an http: check"
        } else {
            &error.to_string()
        };
        return format!("TLS failed: {text}");
    };
    if let CertificateError::NotValidForNameContext { presented, .. } = why
        && presented.is_empty()
    {
        return format!("the certificate is not trusted: {NO_NAME}");
    }
    // The library has no public type for most causes.
    let cause = format!("{why:?}");
    let known = CERTIFICATE_FAULTS
        .iter()
        .find(|(name, _)| cause.contains(name));
    let text = known.map_or(OTHER_FAULT, |(_, text)| text);
    format!("the certificate is not trusted: {text}")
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

#[allow(
    deprecated,
    reason = "a check needs no post-quantum algorithms, whose provider builds slowly"
)]
pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
