//! Explains why a TLS handshake has failed.

use futures_rustls::rustls::{AlertDescription, CertificateError, Error};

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
