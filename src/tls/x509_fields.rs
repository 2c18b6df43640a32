//! Reads the fields of a certificate that restrict its use.
//!
//! `x509-cert` cannot represent some values that OpenSSL and rustls accept, such as dates before 1970 (the default of Go) and
//! UUIDs in object identifiers. This reader leaves the values that it does not need undecoded.

use std::ops::RangeInclusive;
use std::time::Duration;

use rustls::pki_types::UnixTime;
use x509_cert::der::asn1::{AnyRef, ObjectIdentifier as Oid};
use x509_cert::der::{Decode as _, Encode as _, Reader as _, SliceReader, Tag, Tagged as _};
use x509_cert::name::Name;
use x509_cert::time::Time;

const KEY_USAGE: Oid = Oid::new_unwrap("2.5.29.15");
const SUBJECT_ALT_NAME: Oid = Oid::new_unwrap("2.5.29.17");
const BASIC_CONSTRAINTS: Oid = Oid::new_unwrap("2.5.29.19");
const NAME_CONSTRAINTS: Oid = Oid::new_unwrap("2.5.29.30");
const EXTENDED_KEY_USAGE: Oid = Oid::new_unwrap("2.5.29.37");
const NETSCAPE_TYPE: Oid = Oid::new_unwrap("2.16.840.1.113730.1.1");
const PROXY_CERTIFICATE: Oid = Oid::new_unwrap("1.3.6.1.5.5.7.1.14");

/// Extensions that OpenSSL allows to be critical, although its default verification of a TLS peer does not depend on them.
const IGNORED_EXTENSIONS: [Oid; 8] = [
    Oid::new_unwrap("2.5.29.31"),            // cRLDistributionPoints
    Oid::new_unwrap("2.5.29.32"),            // certificatePolicies
    Oid::new_unwrap("2.5.29.33"),            // policyMappings
    Oid::new_unwrap("2.5.29.36"),            // policyConstraints
    Oid::new_unwrap("2.5.29.54"),            // inhibitAnyPolicy
    Oid::new_unwrap("1.3.6.1.5.5.7.1.7"),    // ipAddrBlocks
    Oid::new_unwrap("1.3.6.1.5.5.7.1.8"),    // autonomousSysIds
    Oid::new_unwrap("1.3.6.1.5.5.7.48.1.5"), // ocspNoCheck
];

/// The tags of name forms (RFC 5280 §4.2.1.6).
pub(crate) const EMAIL_TAG: u32 = 1;
pub(crate) const DNS_TAG: u32 = 2;
pub(crate) const DIRECTORY_TAG: u32 = 4;

/// The fields of one certificate. `None` stands for an absent extension.
#[derive(Debug)]
pub(crate) struct CertFields {
    pub(crate) is_version_1: bool,
    /// The issuer's name, in DER.
    pub(crate) issuer: Vec<u8>,
    /// The subject's name, in DER.
    pub(crate) subject: Vec<u8>,
    pub(crate) validity: RangeInclusive<UnixTime>,
    pub(crate) extensions: Extensions,
}

#[derive(Debug, Default)]
pub(crate) struct Extensions {
    pub(crate) is_ca: Option<bool>,
    pub(crate) path_length_max: Option<u64>,
    /// The first eight bits of keyUsage.
    pub(crate) key_usage: Option<u8>,
    pub(crate) netscape_type: Option<u8>,
    /// The encoded object identifiers of extendedKeyUsage.
    pub(crate) extended_key_usage: Option<Vec<Vec<u8>>>,
    /// The type tag of each subject alternative name.
    pub(crate) san_types: Option<Vec<u32>>,
    pub(crate) name_constraints: Option<Vec<NameConstraint>>,
    /// Whether the certificate has an unknown critical extension, or the proxy certificate extension (RFC 3820).
    pub(crate) has_unsupported_extension: bool,
}

/// One name constraint (RFC 5280 §4.2.1.10).
#[derive(Debug)]
pub(crate) struct NameConstraint {
    pub(crate) is_permitted: bool,
    pub(crate) name_tag: u32,
    pub(crate) base: Vec<u8>,
}

impl CertFields {
    /// Parses a DER certificate. Returns `None` if it is malformed.
    pub(crate) fn parse(der: &[u8]) -> Option<Self> {
        let content = elements(*elements(AnyRef::from_der(der).ok()?)?.first()?)?;
        let is_version_1 = content.first()?.tag() == Tag::Integer;
        let [_serial, _algorithm, issuer, validity, subject, _key, rest @ ..] =
            content.get(usize::from(!is_version_1)..)?
        else {
            return None;
        };
        let [start, end] = elements(*validity)?[..] else {
            return None;
        };
        let mut extensions = Extensions::default();
        if let Some(tagged) = rest.iter().find(|field| tag_number(**field) == 3) {
            for extension in elements(*elements(*tagged)?.first()?)? {
                extensions.add(extension)?;
            }
        }
        Some(Self {
            is_version_1,
            issuer: issuer.to_der().ok()?,
            subject: subject.to_der().ok()?,
            validity: parse_time(start)?..=parse_time(end)?,
            extensions,
        })
    }

    pub(crate) fn is_self_issued(&self) -> bool {
        self.issuer == self.subject
    }

    /// The subject, for messages.
    pub(crate) fn display_name(&self) -> String {
        Name::from_der(&self.subject).map_or_else(|_| "unreadable name".to_owned(), |name| name.to_string())
    }

    /// Returns the values of the subject's attributes of type `id`. Zero bytes are removed, which converts UTF-16 encoded ASCII
    /// text to plain ASCII.
    pub(crate) fn subject_attributes(&self, id: Oid) -> Option<Vec<Vec<u8>>> {
        let mut values = Vec::new();
        for set in elements(AnyRef::from_der(&self.subject).ok()?)? {
            for attribute in elements(set)? {
                if let [kind, value] = elements(attribute)?[..]
                    && kind.value() == id.as_bytes()
                {
                    values.push(value.value().iter().copied().filter(|byte| *byte != 0).collect());
                }
            }
        }
        Some(values)
    }
}

impl Extensions {
    fn add(&mut self, extension: AnyRef<'_>) -> Option<()> {
        let parts = elements(extension)?;
        let (id, content) = (parts.first()?.value(), parts.last()?.value());
        let is = |known: &Oid| known.as_bytes() == id;
        let value = || AnyRef::from_der(content).ok();
        let bits = || Some(value()?.value().get(1).copied().unwrap_or(0));
        if is(&BASIC_CONSTRAINTS) {
            let parts = elements(value()?)?;
            self.is_ca = Some(has_true_boolean(&parts));
            let length = parts.iter().find(|part| part.tag() == Tag::Integer);
            self.path_length_max = length.map(|length| length.decode_as::<u64>()).transpose().ok()?;
        } else if is(&KEY_USAGE) {
            self.key_usage = Some(bits()?);
        } else if is(&NETSCAPE_TYPE) {
            self.netscape_type = Some(bits()?);
        } else if is(&EXTENDED_KEY_USAGE) {
            self.extended_key_usage =
                Some(elements(value()?)?.iter().map(|id| id.value().to_vec()).collect());
        } else if is(&SUBJECT_ALT_NAME) {
            self.san_types = Some(elements(value()?)?.into_iter().map(tag_number).collect());
        } else if is(&NAME_CONSTRAINTS) {
            self.name_constraints = Some(parse_name_constraints(value()?)?);
        } else {
            self.has_unsupported_extension |=
                is(&PROXY_CERTIFICATE) || has_true_boolean(&parts) && !IGNORED_EXTENSIONS.iter().any(is);
        }
        Some(())
    }
}

fn parse_name_constraints(constraints: AnyRef<'_>) -> Option<Vec<NameConstraint>> {
    let mut subtrees = Vec::new();
    for list in elements(constraints)? {
        for subtree in elements(list)? {
            let base = *elements(subtree)?.first()?;
            subtrees.push(NameConstraint {
                is_permitted: tag_number(list) == 0,
                name_tag: tag_number(base),
                base: base.value().to_vec(),
            });
        }
    }
    Some(subtrees)
}

/// Returns the elements of a constructed value.
fn elements(value: AnyRef<'_>) -> Option<Vec<AnyRef<'_>>> {
    let (mut reader, mut elements) = (SliceReader::new(value.value()).ok()?, Vec::new());
    while !reader.is_finished() {
        elements.push(reader.decode().ok()?);
    }
    Some(elements)
}

fn tag_number(value: AnyRef<'_>) -> u32 {
    value.tag().number().value()
}

fn has_true_boolean(parts: &[AnyRef<'_>]) -> bool {
    let mut booleans = parts.iter().filter(|part| part.tag() == Tag::Boolean);
    booleans.any(|part| part.value() != [0])
}

/// Parses an ASN.1 time. Dates before 1970 become the Unix epoch.
fn parse_time(value: AnyRef<'_>) -> Option<UnixTime> {
    let text = value.value();
    let is_early = match value.tag() {
        // Years from 50 belong to the 20th century (RFC 5280 §4.1.2.5.1).
        Tag::UtcTime => matches!(text.first(), Some(b'5' | b'6')),
        _ => text < b"1970".as_slice(),
    };
    Some(UnixTime::since_unix_epoch(match is_early {
        true => Duration::ZERO,
        false => Time::from_der(&value.to_der().ok()?).ok()?.to_unix_duration(),
    }))
}
