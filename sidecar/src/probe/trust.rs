//! Decides whether a check trusts a server's certificate. The file of an authority and the system's
//! store can change at any time.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_rustls::pki_types::pem::PemObject;
use futures_rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use futures_rustls::rustls::RootCertStore;
use futures_rustls::rustls::client::WebPkiServerVerifier;
use futures_rustls::rustls::client::danger::ServerCertVerifier;
use futures_rustls::rustls::crypto::{CryptoProvider, ring};

use super::tls_faults::explain;
use crate::service::Trust;

/// The most that is read of a file of certificates.
pub(crate) const CA_BYTES: u64 = 1024 * 1024;

/// For this long, a source is read again only for a certificate that it does not trust.
const FRESH: Duration = Duration::from_secs(10);

/// How long replaced certificates stay trusted, because a server loads its new one a little later.
const OVERLAP: Duration = Duration::from_secs(300);

/// What was read from each file, and under `None` from the system's store.
static SOURCES: Mutex<BTreeMap<Option<PathBuf>, Source>> = Mutex::new(BTreeMap::new());

type Certificate = CertificateDer<'static>;

struct Authorities {
    verifier: Arc<WebPkiServerVerifier>,
    /// These are accepted as they are. A self-signed certificate usually claims to be an authority,
    /// which no chain may end in.
    pinned: Vec<Certificate>,
}

#[derive(Clone)]
struct Source {
    current: Arc<Authorities>,
    read_at: Instant,
    /// What it had before, and since when it does not.
    earlier: Option<(Arc<Authorities>, Instant)>,
}

/// `chain` begins with the server's own certificate. This may block. An error is the check's note.
pub(super) fn verify(
    trust: &Trust,
    chain: &[Certificate],
    name: &ServerName<'_>,
) -> Result<(), String> {
    let path = match trust {
        Trust::Any => return Ok(()),
        Trust::Pem(text) => {
            return Authorities::of(certificates(text.as_bytes()), "ca")?.verify(chain, name);
        }
        Trust::File(path) => Some(path.clone()),
        Trust::System => None,
    };
    let sources = || SOURCES.lock().unwrap_or_else(PoisonError::into_inner);
    let (mut source, now) = (sources().get(&path).cloned(), Instant::now());
    let load = || Authorities::load(path.as_deref());
    let result = verify_with(&mut source, load, |by| by.verify(chain, name), now);
    if let Some(source) = source {
        sources().insert(path, source);
    }
    result
}

fn verify_with(
    known: &mut Option<Source>,
    load: impl FnOnce() -> Result<Authorities, String>,
    verify: impl Fn(&Authorities) -> Result<(), String>,
    now: Instant,
) -> Result<(), String> {
    if let Some(source) = known
        && now < source.read_at + FRESH
        && verify(&source.current).is_ok()
    {
        return Ok(());
    }
    let source = match (known, load()) {
        (None, Err(why)) => return Err(why),
        (unknown @ None, Ok(loaded)) => unknown.insert(Source {
            current: Arc::new(loaded),
            read_at: now,
            earlier: None,
        }),
        (Some(source), loaded) => {
            // A file is missing or empty while it is being replaced.
            if let Some(loaded) = loaded
                .ok()
                .filter(|new| new.pinned != source.current.pinned)
            {
                source.earlier = Some((
                    std::mem::replace(&mut source.current, Arc::new(loaded)),
                    now,
                ));
            }
            source.read_at = now;
            source
        }
    };
    let earlier = source
        .earlier
        .as_ref()
        .filter(|(_, at)| now < *at + OVERLAP);
    verify(&source.current).or_else(|why| match earlier {
        Some((earlier, _)) => verify(earlier).or(Err(why)),
        None => Err(why),
    })
}

impl Authorities {
    fn load(file: Option<&Path>) -> Result<Authorities, String> {
        let Some(path) = file else {
            return Authorities::of(
                rustls_native_certs::load_native_certs().certs,
                "the system's store",
            );
        };
        let mut pem = Vec::new();
        let read = File::open(path).and_then(|file| file.take(CA_BYTES + 1).read_to_end(&mut pem));
        read.map_err(|error| format!("cannot read the CA file: {}: {error}", path.display()))?;
        if pem.len() as u64 > CA_BYTES {
            let path = path.display();
            return Err(format!(
                "the CA file exceeds 1 MiB; remove unused certificates: {path}"
            ));
        }
        Authorities::of(certificates(&pem), &path.to_string_lossy())
    }

    fn of(pinned: Vec<Certificate>, source: &str) -> Result<Authorities, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(pinned.iter().cloned());
        let built = WebPkiServerVerifier::builder_with_provider(roots.into(), provider()).build();
        let verifier = built.map_err(|_| format!("no certificate to trust: in {source}"))?;
        Ok(Authorities { verifier, pinned })
    }

    fn verify(&self, chain: &[Certificate], name: &ServerName<'_>) -> Result<(), String> {
        let (own, others) = chain
            .split_first()
            .ok_or("the server sent no certificate")?;
        if self.pinned.contains(own) {
            return Ok(());
        }
        let verified = self
            .verifier
            .verify_server_cert(own, others, name, &[], UnixTime::now());
        verified.map(drop).map_err(|error| explain(&error))
    }
}

fn certificates(pem: &[u8]) -> Vec<Certificate> {
    Certificate::pem_slice_iter(pem)
        .map_while(Result::ok)
        .collect()
}

#[allow(
    deprecated,
    reason = "a check needs no post-quantum algorithms, whose provider builds slowly"
)]
pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

#[cfg(test)]
mod tests {
    use futures_rustls::pki_types::TrustAnchor;

    use super::*;

    #[test]
    fn a_ca_file_is_never_truncated() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(CA_BYTES + 1).unwrap();
        let error = Authorities::load(Some(file.path())).err().unwrap();
        assert!(error.contains("exceeds 1 MiB"), "{error}");
    }

    #[test]
    fn a_replaced_certificate_is_trusted_until_the_server_has_had_time_to_follow() {
        let (mut source, start) = (None, Instant::now());
        let any = {
            let anchor = TrustAnchor {
                subject: vec![].into(),
                subject_public_key_info: vec![].into(),
                name_constraints: None,
            };
            let roots = Arc::new(RootCertStore {
                roots: vec![anchor],
            });
            WebPkiServerVerifier::builder_with_provider(roots, provider())
                .build()
                .unwrap()
        };
        let mut trusts = |seconds, in_file: Option<u8>, served: u8| {
            let load = || {
                let pinned = vec![vec![in_file.ok_or("missing")?].into()];
                Ok(Authorities {
                    verifier: Arc::clone(&any),
                    pinned,
                })
            };
            let verify = |by: &Authorities| {
                (*by.pinned[0] == [served])
                    .then_some(())
                    .ok_or_else(String::new)
            };
            verify_with(
                &mut source,
                load,
                verify,
                start + Duration::from_secs(seconds),
            )
            .is_ok()
        };
        assert!(!trusts(0, None, 1));
        assert!(trusts(0, Some(1), 1) && !trusts(0, Some(1), 2));
        assert!(trusts(1000, None, 1));
        assert!(trusts(1001, Some(2), 2));
        assert!(trusts(1300, Some(2), 1) && !trusts(1301, Some(2), 1));
    }
}
