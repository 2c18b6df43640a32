//! Reads `BackendTLSPolicy` objects, which specify TLS for the connections to a Service.

use std::collections::BTreeMap;

use weir_config::Origin;
use weir_config::document::Item;

use crate::document::put_unless_empty;
use crate::resources::spec::gateway::{BackendTlsPolicySpec, PolicyTarget, SubjectAltName};
use crate::resources::{
    Certificate, CertificateLoader, Hostname, Kind, Lenient, Name, ParsedObject, Problem,
};

/// The TLS settings for connections to a backend.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BackendTls {
    /// The name that the pods' certificates must be valid for.
    pub(crate) server_name: String,
    /// If not empty, the certificates must have one of these names instead.
    pub(crate) subject_alt_names: Vec<String>,
    /// The trusted CA certificates, as PEM; `None` uses the system's.
    pub(crate) ca_bundle: Option<String>,
    /// Whether any server certificate is accepted without verification.
    pub(crate) is_insecure: bool,
    /// The client certificate that Weir presents.
    pub(crate) client_cert: Option<Certificate>,
}

impl BackendTls {
    /// Returns settings that accept any certificate from `service`, as ingress-nginx does by default.
    pub(crate) fn insecure(service: &Name) -> Self {
        Self {
            is_insecure: true,
            ..Self::verified(Self::default_server_name(service), None)
        }
    }

    /// Returns settings that verify the backend's certificate for `server_name`, against `ca_bundle` or else the system's CAs.
    pub(crate) fn verified(server_name: String, ca_bundle: Option<String>) -> Self {
        Self {
            server_name,
            subject_alt_names: Vec::new(),
            ca_bundle,
            is_insecure: false,
            client_cert: None,
        }
    }

    /// Returns the default TLS server name of `service`.
    pub(crate) fn default_server_name(service: &Name) -> String {
        format!("{}.{}.svc", service.name, service.namespace)
    }

    pub(crate) fn to_item(&self, origin: &Origin) -> Item {
        let mut item = Item::section(origin);
        item.set("server_name", &self.server_name);
        let names = Item::texts(origin, &self.subject_alt_names);
        put_unless_empty(&mut item, "subject_alt_names", names);
        if let Some(ca_bundle) = &self.ca_bundle {
            item.set("ca_file", ca_bundle);
        }
        if let Some(client) = &self.client_cert {
            item.set("certificate", &client.chain_pem);
            item.set("key", &client.key);
        }
        if self.is_insecure {
            item.set("insecure_accept_any_certificate", true);
        }
        item
    }
}

/// All `BackendTLSPolicy` objects, in order of precedence.
pub(crate) struct TlsPolicies<'o> {
    pub(crate) policies: Vec<TlsPolicy<'o>>,
    /// The index of the policy in effect, by Service and optional port name.
    by_target: BTreeMap<(Name, Option<String>), usize>,
}

pub(crate) struct TlsPolicy<'o> {
    pub(crate) object: ParsedObject<'o, BackendTlsPolicySpec>,
    tls: Result<BackendTls, Problem>,
    /// The problem with a reference that cannot be resolved.
    pub(crate) unresolved_ref: Option<Problem>,
    /// The conflict with an older policy for the same target.
    conflict: Option<Problem>,
}

impl TlsPolicy<'_> {
    /// Returns the reason why the policy is not accepted, if any.
    pub(crate) fn rejection(&self) -> Option<&Problem> {
        self.conflict.as_ref().or(self.tls.as_ref().err())
    }
}

impl<'o> TlsPolicies<'o> {
    pub(crate) fn read(keychain: CertificateLoader<'o>, notes: &mut Vec<String>) -> Self {
        let mut objects: Vec<ParsedObject<'o, BackendTlsPolicySpec>> =
            keychain.objects.parse_all(Kind::BackendTlsPolicy, notes);
        objects.sort_by_cached_key(|one| (one.metadata.creation_timestamp.clone(), one.name));
        let mut by_target = BTreeMap::new();
        let mut policies = Vec::new();
        for object in objects {
            let mut conflict = None;
            for target in object.spec.target_refs.iter().filter(|target| is_service(target)) {
                let service = Name::new(&*object.name.namespace, &*target.name);
                let key = (service, target.section_name.clone());
                if *by_target.entry(key).or_insert(policies.len()) != policies.len() {
                    let name = &target.name;
                    let message = format!("an older BackendTLSPolicy already targets Service `{name}`");
                    conflict = Some(Problem::new("Conflicted", message));
                }
            }
            let mut unresolved = None;
            policies.push(TlsPolicy {
                tls: backend_tls(&object, keychain, &mut unresolved),
                unresolved_ref: unresolved,
                conflict,
                object,
            });
        }
        Self { policies, by_target }
    }

    /// Returns the TLS settings for the named `port` of `service`, or `None` if no policy targets it.
    ///
    /// # Errors
    /// The policy is invalid. Connecting without it would leave the backend unverified.
    pub(crate) fn tls(&self, service: &Name, port: &str) -> Result<Option<BackendTls>, Problem> {
        let lookup =
            |section: Option<&str>| self.by_target.get(&(service.clone(), section.map(str::to_owned)));
        let Some(policy) = lookup(Some(port)).or_else(|| lookup(None)) else {
            return Ok(None);
        };
        let TlsPolicy { object, tls, .. } = &self.policies[*policy];
        tls.clone().map(Some).map_err(|Problem { message, .. }| {
            let message = format!("BackendTLSPolicy `{}` is invalid: {message}", object.name);
            Problem::new("InvalidBackendTLSPolicy", message)
        })
    }
}

pub(crate) fn is_service(target: &PolicyTarget) -> bool {
    target.group.is_empty() && target.kind == "Service"
}

fn backend_tls(
    object: &ParsedObject<'_, BackendTlsPolicySpec>,
    keychain: CertificateLoader<'_>,
    unresolved: &mut Option<Problem>,
) -> Result<BackendTls, Problem> {
    let invalid = |message: String| Err(Problem::new("Invalid", message));
    let validation = &object.spec.validation;
    let Some(Hostname::Exact(server_name)) = Hostname::parse(&validation.hostname) else {
        return invalid(format!("invalid hostname `{}`", validation.hostname));
    };
    let Some(subject_alt_names) = validation.subject_alt_names.iter().map(alt_name).collect() else {
        let message = "each of `subjectAltNames` must be a valid Hostname or an absolute URI";
        return invalid(message.to_owned());
    };
    let tls = BackendTls {
        subject_alt_names,
        ..BackendTls::verified(server_name, None)
    };
    match validation.well_known.as_deref() {
        Some("System") if validation.ca_certificate_refs.is_empty() => {
            return Ok(tls);
        }
        Some(other) if !matches!(other, "" | "System") => {
            let message = format!("`wellKnownCACertificates: {other}` is not supported; use System");
            return invalid(message);
        }
        _ => {}
    }
    let (references, namespace) = (&validation.ca_certificate_refs, &object.name.namespace);
    let ca_bundle = keychain.ca_bundle(references, namespace, "InvalidKind", unresolved);
    if ca_bundle.is_none() {
        let message = "`caCertificateRefs` references no valid CA certificate";
        return Err(Problem::new("NoValidCACertificate", message));
    }
    Ok(BackendTls { ca_bundle, ..tls })
}

fn alt_name(name: &Lenient<SubjectAltName>) -> Option<String> {
    let Lenient::Valid(name) = name else { return None };
    match &*name.r#type {
        "Hostname" => Hostname::parse(&name.hostname).map(|hostname| hostname.to_string()),
        "URI" if name.uri.contains("://") => Some(name.uri.clone()),
        _ => None,
    }
}
