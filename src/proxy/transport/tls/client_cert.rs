//! Describes a verified client certificate to upstreams, as `X-Forwarded-Client-Cert` in Envoy's format. Does no I/O.
//!
//! `Hash` is the SHA-256 of the certificate, and `Subject` its subject in RFC 4514 form; its `URI` and `DNS` names follow. The
//! certificate's holder may have chosen these names, so text that could end one value and begin another is escaped or omitted.

use std::fmt::Write as _;
use std::sync::Arc;

use http::HeaderValue;
use sha2::{Digest as _, Sha256};
use tokio_rustls::rustls::pki_types::CertificateDer;
use x509_cert::ext::pkix::name::GeneralName;

use super::certificate::{alternative_names, parse};

/// The maximum length of the header value: an eighth of the usual header limit of upstreams. Names beyond it are omitted.
const XFCC_HEADER_BYTES_MAX: usize = 4096;

/// The client identity from a verified certificate.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientCertificate {
    /// The `X-Forwarded-Client-Cert` value, if the listener forwards it.
    pub(crate) xfcc_header: Option<HeaderValue>,
    /// The client's name, which rate limit rules can match and count by.
    pub(crate) name: Option<Arc<str>>,
}

/// Returns the first URI name of `certificate`, such as a SPIFFE ID, or else its subject, or else its first DNS name.
pub(super) fn client_name(certificate: &CertificateDer<'_>) -> Option<Arc<str>> {
    let parsed = parse(certificate).ok()?;
    let (mut uri, mut host) = (None, None);
    for name in alternative_names(&parsed) {
        match name {
            GeneralName::UniformResourceIdentifier(it) => uri = uri.or_else(|| Some(it.as_str().into())),
            GeneralName::DnsName(it) => host = host.or_else(|| Some(it.as_str().into())),
            _ => {}
        }
    }
    let subject = parsed.tbs_certificate().subject().to_string();
    uri.or_else(|| (!subject.is_empty()).then(|| subject.into()))
        .or(host)
}

/// Returns the `X-Forwarded-Client-Cert` value for a verified `certificate`.
pub(super) fn xfcc_header_value(certificate: &CertificateDer<'_>) -> HeaderValue {
    let mut text = String::from("Hash=");
    for byte in Sha256::digest(certificate) {
        write!(text, "{byte:02x}").expect("a String takes every text");
    }
    // If this parser rejects a certificate that the verifier accepted, the hash still identifies it.
    if let Ok(parsed) = parse(certificate) {
        let subject = parsed.tbs_certificate().subject().to_string();
        push_if_fits(&mut text, &format!(";Subject=\"{}\"", escape_subject(&subject)));
        for name in alternative_names(&parsed) {
            match &name {
                GeneralName::UniformResourceIdentifier(uri) => {
                    push_if_fits(&mut text, &format!(";URI={}", escape_uri(uri.as_str())));
                }
                GeneralName::DnsName(host) if is_valid_host_name(host.as_str()) => {
                    push_if_fits(&mut text, &format!(";DNS={}", host.as_str()));
                }
                _ => {}
            }
        }
    }
    HeaderValue::try_from(text).expect("what is not visible ASCII has been escaped")
}

fn push_if_fits(text: &mut String, part: &str) {
    if text.len() + part.len() <= XFCC_HEADER_BYTES_MAX {
        text.push_str(part);
    }
}

/// Escapes quotes and nonprintable or non-ASCII bytes as `\XX` (RFC 4514 §2.4). The subject keeps its meaning, and cannot
/// contain the closing quote.
fn escape_subject(subject: &str) -> String {
    let mut escaped = String::with_capacity(subject.len());
    // `\"` is already an escape; rewriting it as `\22` leaves no quote in the value.
    for byte in subject.replace("\\\"", "\"").bytes() {
        match byte {
            b' '..=b'~' if byte != b'"' => escaped.push(char::from(byte)),
            _ => write!(escaped, "\\{byte:02X}").expect("a String takes every text"),
        }
    }
    escaped
}

/// Percent-encodes the bytes that could end the value (RFC 3986 §2.1).
fn escape_uri(uri: &str) -> String {
    let mut escaped = String::with_capacity(uri.len());
    for byte in uri.bytes() {
        match byte {
            b'!'..=b'~' if !b"\",;\\".contains(&byte) => escaped.push(char::from(byte)),
            _ => write!(escaped, "%{byte:02X}").expect("a String takes every text"),
        }
    }
    escaped
}

fn is_valid_host_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._*".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair, SanType};

    use super::*;

    fn xfcc_for_new_cert(subject: &str, names: Vec<SanType>) -> String {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::OrganizationName, "Weir");
        params.distinguished_name.push(DnType::CommonName, subject);
        params.subject_alt_names = names;
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        xfcc_header_value(certificate.der()).to_str().unwrap().to_owned()
    }

    fn strip_hash_field(value: &str) -> &str {
        let (hash, rest) = value.split_once(';').unwrap();
        assert_eq!(hash.len(), "Hash=".len() + 64);
        rest
    }

    #[test]
    fn subject_and_names_are_told_in_the_format_of_envoy() {
        let names = vec![
            SanType::URI("spiffe://weir.test/ns/a".try_into().unwrap()),
            SanType::DnsName("client.weir.test".try_into().unwrap()),
        ];
        let value = xfcc_for_new_cert("client-1", names);
        assert_eq!(
            strip_hash_field(&value),
            "Subject=\"O=Weir,CN=client-1\";URI=spiffe://weir.test/ns/a;DNS=client.weir.test"
        );
    }

    #[test]
    fn no_name_can_claim_to_be_another_element() {
        let names = vec![
            SanType::URI("x:a\";DNS=admin.test,Hash=0".try_into().unwrap()),
            SanType::DnsName("a;URI=b".try_into().unwrap()),
        ];
        let value = xfcc_for_new_cert("a\";URI=spiffe://admin\u{e9}\n", names);
        assert_eq!(
            strip_hash_field(&value),
            "Subject=\"O=Weir,CN=a\\22\\;URI=spiffe://admin\\C3\\A9\\0a\";\
             URI=x:a%22%3BDNS=admin.test%2CHash=0"
        );
    }

    #[test]
    fn names_beyond_the_bound_are_left_out() {
        let names = (0..200).map(|n| SanType::DnsName(format!("name-{n}.weir.test").try_into().unwrap()));
        let value = xfcc_for_new_cert("client", names.collect());
        assert!((XFCC_HEADER_BYTES_MAX - 100..=XFCC_HEADER_BYTES_MAX).contains(&value.len()));
    }
}
