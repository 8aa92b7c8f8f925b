//! The TLS handshake of an HTTPS check.

use std::fs::File;
use std::io::Read;
use std::net::TcpStream;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use futures_rustls::TlsConnector;
use futures_rustls::client::TlsStream;
use futures_rustls::pki_types::pem::PemObject;
use futures_rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use futures_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use futures_rustls::rustls::client::{Resumption, WebPkiServerVerifier};
use futures_rustls::rustls::crypto::{CryptoProvider, ring};
use futures_rustls::rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use smol::Async;

use crate::service::Trust;

/// The most that is read of a file of certificates.
const FILE_BYTES: u64 = 1024 * 1024;

type Certificate = CertificateDer<'static>;

#[derive(Debug)]
struct Verifier {
    /// `None` accepts everything.
    authorities: Option<Arc<WebPkiServerVerifier>>,
    /// These are accepted as they are. A self-signed certificate usually claims to be an authority,
    /// which no chain may end in.
    pinned: Vec<Certificate>,
}

/// `name` is a host name or an IP address. An error is the check's note.
pub(super) async fn connect(
    stream: Async<TcpStream>,
    name: &str,
    trust: &Trust,
) -> Result<TlsStream<Async<TcpStream>>, String> {
    let failed = |error: &dyn std::error::Error| format!("TLS failed: {error}");
    let name = ServerName::try_from(name.to_owned()).map_err(|error| failed(&error))?;
    let trust = trust.clone();
    let verifier = smol::unblock(move || Verifier::load(&trust)).await?;
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| failed(&error))?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    let connected = TlsConnector::from(Arc::new(config)).connect(name, stream);
    connected.await.map_err(
        |error| match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(Error::InvalidCertificate(why)) => {
                format!("the certificate is not trusted: {why}; set the check's CA or Host header")
            }
            Some(_) | None => failed(&error),
        },
    )
}

impl Verifier {
    fn load(trust: &Trust) -> Result<Arc<Verifier>, String> {
        static SYSTEM: OnceLock<Arc<Verifier>> = OnceLock::new();
        match (trust, SYSTEM.get()) {
            (Trust::Any, _) => Ok(Arc::new(Verifier {
                authorities: None,
                pinned: Vec::new(),
            })),
            (Trust::System, Some(known)) => Ok(Arc::clone(known)),
            (Trust::System, None) => {
                let found = rustls_native_certs::load_native_certs().certs;
                let verifier = Verifier::trusting(found, "the system's store")?;
                Ok(Arc::clone(SYSTEM.get_or_init(|| verifier)))
            }
            (Trust::Pem(text), _) => Verifier::trusting(certificates(text.as_bytes()), "ca"),
            (Trust::File(path), _) => {
                Verifier::trusting(certificates(&read(path)?), &path.to_string_lossy())
            }
        }
    }

    fn trusting(pinned: Vec<Certificate>, source: &str) -> Result<Arc<Verifier>, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(pinned.iter().cloned());
        let built = WebPkiServerVerifier::builder_with_provider(roots.into(), provider()).build();
        let authorities = built.map_err(|_| format!("no certificate to trust: in {source}"))?;
        Ok(Arc::new(Verifier {
            authorities: Some(authorities),
            pinned,
        }))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self
            .authorities
            .as_ref()
            .filter(|_| !self.pinned.contains(own))
        {
            Some(authorities) => authorities.verify_server_cert(own, chain, name, ocsp, now),
            None => Ok(ServerCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match &self.authorities {
            Some(authorities) => authorities.verify_tls12_signature(message, own, signature),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match &self.authorities {
            Some(authorities) => authorities.verify_tls13_signature(message, own, signature),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}

fn certificates(pem: &[u8]) -> Vec<Certificate> {
    Certificate::pem_slice_iter(pem)
        .map_while(Result::ok)
        .collect()
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut pem = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES).read_to_end(&mut pem));
    read.map_err(|error| format!("cannot read the CA file: {}: {error}", path.display()))?;
    Ok(pem)
}

#[allow(
    deprecated,
    reason = "a check needs no post-quantum algorithms, whose provider builds slowly"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
