//! Messages that name the cause of a TLS failure and its remedy.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

pub(crate) const SUPPORTED_KEYS: &str = "RSA with 2048, 3072 or 4096 bits, ECDSA P-256 or P-384, or Ed25519";

/// Creates a certificate error with the message `text`. [`explain`] returns that message unchanged.
pub(crate) fn certificate_error(text: String) -> Error {
    let error: Box<dyn std::error::Error + Send + Sync> = text.into();
    CertificateError::Other(rustls::OtherError(error.into())).into()
}

/// Converts a webpki error to a rustls error. Errors that have a specific TLS alert or explanation keep it. rustls has such a
/// conversion, but it is private.
pub(crate) fn from_webpki(error: webpki::Error) -> Error {
    use webpki::Error as Webpki;
    Error::InvalidCertificate(match error {
        Webpki::BadDer | Webpki::BadDerTime | Webpki::TrailingData(_) => CertificateError::BadEncoding,
        Webpki::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }
        }
        Webpki::CertExpired { time, not_after } => CertificateError::ExpiredContext { time, not_after },
        Webpki::UnknownIssuer => CertificateError::UnknownIssuer,
        Webpki::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        Webpki::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        Webpki::UnsupportedSignatureAlgorithmContext(_)
        | Webpki::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            return certificate_error(format!(
                "a certificate is signed with an unsupported algorithm, such as SHA-1 or ECDSA P-521; use a CA with {SUPPORTED_KEYS}"
            ));
        }
        other => return certificate_error(format!("invalid peer certificate: {other}")),
    })
}

/// Describes `error` for operators.
#[must_use]
pub fn explain(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(CertificateError::Other(other)) => other.to_string(),
        Error::InconsistentKeys(_) => "the key belongs to another certificate".to_owned(),
        // The alert gives no reason and the server sends no certificate, so list the likely causes.
        Error::AlertReceived(AlertDescription::HandshakeFailure) => format!(
            "{error}; the server may need a client certificate, lack an ECDHE cipher suite with AES-GCM or ChaCha20, or have an \
             unsupported key such as ECDSA P-521"
        ),
        _ => error.to_string(),
    }
}

/// Applies [`explain`] to the error of a handshake over a socket.
#[must_use]
pub fn explain_io(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|source| source.downcast_ref()) {
        Some(source) => io::Error::new(error.kind(), explain(source)),
        None => error,
    }
}
