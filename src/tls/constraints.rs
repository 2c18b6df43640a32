//! The constraints that `openssl verify -purpose` applies to a certificate chain. rustls checks only some of them. On a trust
//! anchor, rustls checks only the name constraints.

use rustls::pki_types::UnixTime;
use rustls::{CertificateError, Error};
use x509_cert::der::DateTime;
use x509_cert::der::asn1::ObjectIdentifier as Oid;

use crate::errors::certificate_error;
use crate::x509_fields::{CertFields, DIRECTORY_TAG, DNS_TAG, EMAIL_TAG, NameConstraint};

const COMMON_NAME: Oid = Oid::new_unwrap("2.5.4.3");
const EMAIL_ADDRESS: Oid = Oid::new_unwrap("1.2.840.113549.1.9.1");

const CLIENT_USAGES: &[Oid] = &[Oid::new_unwrap("1.3.6.1.5.5.7.3.2")];
/// The extended key usages of a server: serverAuth, and the Server Gated Cryptography of Microsoft and Netscape.
const SERVER_USAGES: &[Oid] = &[
    Oid::new_unwrap("1.3.6.1.5.5.7.3.1"),
    Oid::new_unwrap("1.3.6.1.4.1.311.10.3.3"),
    Oid::new_unwrap("2.16.840.1.113730.4.1"),
];

/// Bits of keyUsage (RFC 5280 §4.2.1.3).
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_ENCIPHERMENT: u8 = 0x20;
const KEY_AGREEMENT: u8 = 0x08;
pub(crate) const KEY_CERT_SIGN: u8 = 0x04;

/// Bits of nsCertType.
const NETSCAPE_SSL_CLIENT: u8 = 0x80;
const NETSCAPE_SSL_SERVER: u8 = 0x40;
const SSL_CA: u8 = 0x04;

/// The kind of peer that a certificate is verified for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A TLS server.
    Server,
    /// A TLS client.
    Client,
}

/// Checks a chain whose signatures are valid. `issuers` ends with the trust anchor, and is empty for a pinned certificate.
pub(crate) fn check_chain(
    leaf: &CertFields,
    issuers: &[&CertFields],
    purpose: Purpose,
    now: UnixTime,
) -> Result<(), Error> {
    check_leaf(leaf, purpose, now)?;
    for (index, issuer) in issuers.iter().enumerate() {
        // Self-issued certificates do not count toward the path length, because they only replace a CA's key (RFC 5280 §6.1).
        let lower = issuers.iter().take(index);
        let below: Vec<_> = lower.filter(|ca| !ca.is_self_issued()).collect();
        let path_length_max = issuer.extensions.path_length_max;
        let checked = check_issuer(issuer, purpose, now).and_then(|()| {
            if path_length_max.is_some_and(|max| below.len() as u64 > max) {
                return Err("the chain exceeds its path length constraint".to_owned());
            }
            let subtrees = issuer.extensions.name_constraints.as_deref();
            let is_permitted = subtrees.is_none_or(|subtrees| {
                let mut subjects = below.iter().map(|ca| **ca).chain([leaf]);
                permits_common_names(subtrees, leaf)
                    && subjects.all(|subject| permits_emails(subtrees, subject))
            });
            let violation = || "a subject violates its name constraints".to_owned();
            is_permitted.then_some(()).ok_or_else(violation)
        });
        checked.map_err(|reason| {
            let name = issuer.display_name();
            certificate_error(format!("`{name}` cannot issue the peer's certificate: {reason}"))
        })?;
    }
    Ok(())
}

/// Returns the reason if `issuer` cannot issue any certificate for `purpose`.
pub(crate) fn check_issuer(issuer: &CertFields, purpose: Purpose, now: UnixTime) -> Result<(), String> {
    let extensions = &issuer.extensions;
    // rustls has already required basicConstraints of all issuers but the trust anchor.
    let is_legacy_ca = issuer.is_version_1 && issuer.is_self_issued()
        || extensions.key_usage.is_some()
        || extensions.netscape_type.is_some_and(|bits| bits & SSL_CA != 0);
    let mut subtrees = extensions.name_constraints.iter().flatten();
    let (start, end) = issuer.validity.clone().into_inner();
    let reason = if !extensions.is_ca.unwrap_or(is_legacy_ca) {
        "it is not marked as a CA (basicConstraints CA:TRUE)"
    } else if !allows_any_usage(extensions.key_usage, KEY_CERT_SIGN) {
        "its keyUsage lacks keyCertSign"
    } else if !has_extended_usage(issuer, purpose) {
        match purpose {
            Purpose::Server => "its extendedKeyUsage lacks serverAuth",
            Purpose::Client => "its extendedKeyUsage lacks clientAuth",
        }
    } else if extensions.has_unsupported_extension {
        "it has an unsupported critical extension"
    } else if subtrees.any(|subtree| subtree.name_tag == DIRECTORY_TAG) {
        // A limit of rustls.
        "its directoryName constraints are not supported"
    } else if now < start {
        return Err(format!("its validity starts on {}", format_date(start)));
    } else if now > end {
        return Err(format!("its validity ends on {}", format_date(end)));
    } else {
        return Ok(());
    };
    Err(reason.to_owned())
}

pub(crate) fn check_leaf(
    leaf: &CertFields,
    purpose: Purpose,
    time: UnixTime,
) -> Result<(), CertificateError> {
    let (not_before, not_after) = leaf.validity.clone().into_inner();
    let common_usages = DIGITAL_SIGNATURE | KEY_AGREEMENT;
    let (key_usages, netscape_type) = match purpose {
        Purpose::Server => (common_usages | KEY_ENCIPHERMENT, NETSCAPE_SSL_SERVER),
        Purpose::Client => (common_usages, NETSCAPE_SSL_CLIENT),
    };
    if time < not_before {
        Err(CertificateError::NotValidYetContext { time, not_before })
    } else if time > not_after {
        Err(CertificateError::ExpiredContext { time, not_after })
    } else if leaf.extensions.has_unsupported_extension {
        Err(CertificateError::UnhandledCriticalExtension)
    } else if allows_any_usage(leaf.extensions.key_usage, key_usages)
        && allows_any_usage(leaf.extensions.netscape_type, netscape_type)
        && has_extended_usage(leaf, purpose)
    {
        Ok(())
    } else {
        Err(CertificateError::InvalidPurpose)
    }
}

fn allows_any_usage(bits: Option<u8>, any_of: u8) -> bool {
    bits.is_none_or(|bits| bits & any_of != 0)
}

fn has_extended_usage(certificate: &CertFields, purpose: Purpose) -> bool {
    let any_of = match purpose {
        Purpose::Server => SERVER_USAGES,
        Purpose::Client => CLIENT_USAGES,
    };
    let usages = certificate.extensions.extended_key_usage.as_ref();
    let is_accepted = |usage: &Vec<u8>| any_of.iter().any(|id| usage == id.as_bytes());
    usages.is_none_or(|usages| usages.iter().any(is_accepted))
}

fn format_date(time: UnixTime) -> String {
    let date = DateTime::from_unix_duration(std::time::Duration::from_secs(time.as_secs()));
    date.map(|date| date.to_string()).unwrap_or_default()
}

/// Checks the common names that look like host names against the DNS constraints, unless the leaf has a DNS alternative name.
fn permits_common_names(subtrees: &[NameConstraint], leaf: &CertFields) -> bool {
    let is_label = |label: &[u8]| {
        let is_valid = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
        !label.is_empty() && !label.starts_with(b"-") && !label.ends_with(b"-") && label.iter().all(is_valid)
    };
    let is_host = |name: &[u8]| name.contains(&b'.') && name.split(|byte| *byte == b'.').all(is_label);
    let is_within = |name: &[u8], base: &[u8]| {
        without_suffix(name, base).is_some_and(|rest| {
            base.is_empty() || base.starts_with(b".") || rest.is_empty() || rest.ends_with(b".")
        })
    };
    let permits = |name: &Vec<u8>| permits_name(subtrees, DNS_TAG, |base| is_within(name, base));
    let permits_all = |names: Vec<Vec<u8>>| names.iter().filter(|name| is_host(name)).all(permits);
    let forms = leaf.extensions.san_types.as_ref();
    forms.is_some_and(|forms| forms.contains(&DNS_TAG))
        || leaf.subject_attributes(COMMON_NAME).is_some_and(permits_all)
}

/// Checks the email addresses in a subject against the email constraints (RFC 5280 §4.2.1.10).
fn permits_emails(subtrees: &[NameConstraint], certificate: &CertFields) -> bool {
    let is_within = |address: &[u8], base: &[u8]| {
        let at = base.iter().rposition(|byte| *byte == b'@');
        let (mailbox, host) = base.split_at(at.unwrap_or(0));
        without_suffix(address, host).is_some_and(|rest| match host.first() {
            Some(b'@') => mailbox.is_empty() || rest == mailbox,
            Some(b'.') => rest.contains(&b'@'),
            _ => rest.ends_with(b"@"),
        })
    };
    let permits = |address: &Vec<u8>| permits_name(subtrees, EMAIL_TAG, |base| is_within(address, base));
    let addresses = certificate.subject_attributes(EMAIL_ADDRESS);
    addresses.is_some_and(|addresses| addresses.iter().all(permits))
}

/// Returns whether a name satisfies the name constraints of type `form`. The name must be outside all excluded subtrees. If
/// there are permitted subtrees, it must also be inside one of them.
fn permits_name(subtrees: &[NameConstraint], form: u32, is_within: impl Fn(&[u8]) -> bool) -> bool {
    let of_form = subtrees.iter().filter(|subtree| subtree.name_tag == form);
    let (permitted, excluded): (Vec<&NameConstraint>, Vec<_>) = of_form.partition(|it| it.is_permitted);
    let matches = |subtrees: &[&NameConstraint]| subtrees.iter().any(|subtree| is_within(&subtree.base));
    (permitted.is_empty() || matches(&permitted)) && !matches(&excluded)
}

/// Strips `suffix` from `name`, ignoring ASCII case.
fn without_suffix<'n>(name: &'n [u8], suffix: &[u8]) -> Option<&'n [u8]> {
    let (rest, end) = name.split_at(name.len().checked_sub(suffix.len())?);
    end.eq_ignore_ascii_case(suffix).then_some(rest)
}
