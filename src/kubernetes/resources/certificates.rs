//! Loads certificates, keys and CA bundles from Secrets and `ConfigMap`s. Each is validated here, because the proxy accepts either
//! all of its certificates or none.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use weir_tls::Certificate as X509;
use x509_cert::der::Decode as _;

use super::hostname::Hostname;
use super::kind::Kind;
use super::objects::{Name, Objects};
use super::parse::ObjectReference;
use super::problem::Problem;
use super::reference_grants::ReferenceGrants;
use super::spec::core::SecretOrConfigMap;

/// The maximum number of certificates in a chain that the proxy accepts.
const CHAIN_LENGTH_MAX: usize = 16;
const PEM_BYTES_MAX: usize = 1 << 20;

/// A certificate with its chain, and its key, as PEM.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Certificate {
    pub(crate) chain_pem: String,
    pub(crate) key: String,
    /// The hosts that the certificate is served for. If empty, the hosts of its listener apply.
    pub(crate) hosts: Vec<Hostname>,
}

/// Omits the private key.
impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Certificate")
    }
}

/// Loads the certificates that objects refer to, subject to `ReferenceGrant`s.
#[derive(Clone, Copy)]
pub(crate) struct CertificateLoader<'o> {
    pub(crate) objects: &'o Objects,
    pub(crate) grants: &'o ReferenceGrants,
}

impl CertificateLoader<'_> {
    /// Loads the certificate that an object of the kind `from` in `namespace` refers to. `invalid` is the condition reason for
    /// all problems except a missing `ReferenceGrant`.
    pub(crate) fn certificate_for(
        self,
        reference: &ObjectReference,
        (from, namespace): (Kind, &str),
        invalid: &'static str,
    ) -> Result<Certificate, Problem> {
        let name = reference.target_name(namespace);
        if self.objects.is_assumed_valid(Kind::Secret, &name)
            && self.grants.permits((from, namespace), Kind::Secret, &name)
        {
            // These are placeholder file names. `weir check` does not open them.
            return Ok(Certificate {
                chain_pem: "assumed.crt".to_owned(),
                key: "assumed.key".to_owned(),
                hosts: Vec::new(),
            });
        }
        let texts = self.load_data(reference, Kind::Secret, (from, namespace), [invalid; 2])?;
        let text = |key: &str| {
            let encoded = texts.data.get(key);
            let encoded = encoded.ok_or_else(|| format!("key `{key}` is missing"))?;
            let decoded = STANDARD.decode(encoded);
            let decoded = decoded.map_err(|_| format!("`{key}` is not valid base64"))?;
            extract_pem(decoded).ok_or_else(|| format!("`{key}` is not valid PEM"))
        };
        let certificate = text("tls.crt").and_then(|cert| {
            let key = text("tls.key")?;
            check_key_pair(&cert, &key)?;
            Ok(Certificate {
                chain_pem: cert,
                key,
                hosts: Vec::new(),
            })
        });
        certificate.map_err(|reason| Problem::new(invalid, format!("invalid TLS Secret `{name}`: {reason}")))
    }

    /// Loads the CA certificates that an object in `namespace` refers to, as PEM. `reasons` holds two condition reasons: the
    /// first for a missing or invalid `ConfigMap`, the second for a reference to another kind.
    pub(crate) fn ca_certificates(
        self,
        reference: &ObjectReference,
        namespace: &str,
        reasons: [&'static str; 2],
    ) -> Result<String, Problem> {
        let texts = self.load_data(reference, Kind::ConfigMap, (Kind::Gateway, namespace), reasons)?;
        let found = texts.data.get("ca.crt");
        let found = found.and_then(|text| extract_pem(text.clone().into_bytes()));
        let found = found.filter(|pem| is_ca_bundle(pem));
        found.ok_or_else(|| {
            let name = reference.target_name(namespace);
            let message = format!("ConfigMap `{name}` has no valid CA certificates in `ca.crt`");
            Problem::new(reasons[0], message)
        })
    }

    /// Concatenates the CA certificates of the valid `references`. The problem of the first invalid one is stored in
    /// `unresolved`.
    pub(crate) fn ca_bundle(
        self,
        references: &[ObjectReference],
        namespace: &str,
        wrong_kind: &'static str,
        unresolved: &mut Option<Problem>,
    ) -> Option<String> {
        let mut bundle = String::new();
        for reference in references {
            match self.ca_certificates(reference, namespace, ["InvalidCACertificateRef", wrong_kind]) {
                Ok(pem) => bundle.extend([pem.trim_end(), "\n"]),
                Err(problem) => drop(unresolved.get_or_insert(problem)),
            }
        }
        (!bundle.is_empty()).then_some(bundle)
    }

    /// Loads the CA certificates from a Secret in Kong's format, which has them under `cert`.
    pub(crate) fn kong_ca_certificates(self, name: &Name) -> Result<String, Problem> {
        let secret = self.objects.parse::<SecretOrConfigMap>(Kind::Secret, name);
        let found = secret.and_then(|secret| extract_pem(secret.decoded_value("cert")?.into_bytes()));
        found.filter(|pem| is_ca_bundle(pem)).ok_or_else(|| {
            let message = format!("Secret `{name}` is missing or has no valid CA certificates in `cert`");
            Problem::new("InvalidCACertificateRef", message)
        })
    }

    /// Loads the CA certificates and the client certificate from a `proxy-ssl-secret` of ingress-nginx. Both are optional.
    pub(crate) fn proxy_ssl_secret(
        self,
        name: &Name,
    ) -> Result<(Option<String>, Option<Certificate>), Problem> {
        if self.objects.is_assumed_valid(Kind::Secret, name) {
            return Ok((Some("assumed.crt".to_owned()), None));
        }
        let secret = self.objects.parse::<SecretOrConfigMap>(Kind::Secret, name);
        let secret = secret
            .ok_or_else(|| Problem::new("InvalidCertificateRef", format!("Secret `{name}` not found")))?;
        let authorities = secret.decoded_value("ca.crt");
        let authorities = authorities.and_then(|text| extract_pem(text.into_bytes()));
        let has_client = secret.data.contains_key("tls.crt");
        let client = has_client.then(|| self.load_from_secret(name));
        Ok((authorities.filter(|pem| is_ca_bundle(pem)), client.transpose()?))
    }

    /// Loads the certificate in the Secret `name`. The caller must be permitted to use that Secret.
    pub(crate) fn load_from_secret(self, name: &Name) -> Result<Certificate, Problem> {
        let owner = (Kind::Gateway, &*name.namespace);
        let reference = ObjectReference::named(&name.name);
        self.certificate_for(&reference, owner, "InvalidCertificateRef")
    }

    fn load_data(
        self,
        reference: &ObjectReference,
        kind: Kind,
        (from, namespace): (Kind, &str),
        [missing, unknown]: [&'static str; 2],
    ) -> Result<SecretOrConfigMap, Problem> {
        let expected = kind.resource().kind;
        let actual = reference.kind.as_deref().unwrap_or(expected);
        if !reference.group.is_empty() || actual != expected {
            let ObjectReference { name, group, .. } = reference;
            let message = format!("`{name}` has kind {actual} in group `{group}`; expected a {expected}");
            return Err(Problem::new(unknown, message));
        }
        let name = reference.target_name(namespace);
        if !self.grants.permits((from, namespace), kind, &name) {
            let from = from.resource().kind;
            let message = format!(
                "no ReferenceGrant allows {from}s in namespace `{namespace}` to reference {expected} `{name}`"
            );
            return Err(Problem::new("RefNotPermitted", message));
        }
        let texts = self.objects.parse(kind, &name);
        texts.ok_or_else(|| Problem::new(missing, format!("{expected} `{name}` not found")))
    }
}

/// Returns the PEM in `text`, without any leading comments and without byte order marks.
fn extract_pem(text: Vec<u8>) -> Option<String> {
    let utf8_text = String::from_utf8(text).ok();
    let text = utf8_text.filter(|text| text.len() <= PEM_BYTES_MAX)?;
    Some(text[text.find("-----BEGIN")?..].replace('\u{feff}', ""))
}

fn is_ca_bundle(pem: &str) -> bool {
    let mut store = RootCertStore::empty();
    let mut all = CertificateDer::pem_slice_iter(pem.as_bytes());
    all.all(|one| one.is_ok_and(|one| store.add(one).is_ok())) && !store.is_empty()
}

/// Checks that the proxy can serve `cert` with `key`.
fn check_key_pair(cert: &str, key: &str) -> Result<(), String> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(cert.as_bytes()).collect();
    let chain = chain.map_err(|error| format!("`tls.crt` is not valid PEM: {error}"))?;
    let length = chain.len();
    if length > CHAIN_LENGTH_MAX {
        let message = format!("`tls.crt` contains {length} certificates; the maximum is {CHAIN_LENGTH_MAX}");
        return Err(message);
    }
    let leaf = chain.first().ok_or("`tls.crt` contains no certificate")?;
    X509::from_der(leaf).map_err(|error| format!("`tls.crt` is not a valid X.509 certificate: {error}"))?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes());
    let key = key.map_err(|error| format!("`tls.key` contains no private key: {error}"))?;
    weir_tls::certified_key(chain, key).map(|_| ()).map_err(|error| {
        let reason = weir_tls::explain(&error);
        format!("`tls.key` cannot be used with `tls.crt`: {reason}")
    })
}
