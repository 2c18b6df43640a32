//! The `listen` setting: the addresses that accept client connections, with their TLS and PROXY protocol options.

use std::collections::HashMap;
use std::net::SocketAddr;

use crate::diagnostics::error::{ErrorCollector, Location, Origin, did_you_mean_or};
use crate::model::listeners::{
    CertificateConfig, ClientAuth, ClientAuthConfig, ListenerConfig, TlsConfig, TlsVersion,
    addresses_conflict,
};
use crate::model::proxy::ProxyConfig;
use crate::schema::forms::{ADDRESS, CERTIFICATE_HOST, LISTENER_NAME, PEM};
use crate::schema::section_reader::{ListItem, Section, Spanned};
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{AnyOf, Boolean, Enum, List, Object, ObjectList, Text};
use crate::sections::names::register_name;
use crate::sections::syntax::{is_host_name, pem};
use crate::text::scalars::{BadValue, fail, invalid, parse_socket_addr, sanitize_for_message};

/// The maximum length of a listener name. It equals that of a hostname, so that names can be derived from hostnames.
const NAME_BYTES_MAX: usize = 253;

pub(crate) static LISTEN: Setting<SocketAddr> = key(
    "listen",
    List(&AnyOf(&[Text(&ADDRESS), Object(&LISTENER)])),
)
.doc("Proxy listeners. Port 0 picks a free port. Use a section for TLS, PROXY protocol or forward auth.")
// Loopback by default, so that a trial run is not reachable from the network.
.default("127.0.0.1:8000")
.flag("--listen", "ADDR:PORT")
.help("Address to accept client connections on; repeatable")
.to_json(|config| {
    let is_auth = |index| config.downstream.forward_auth_listeners.contains(&index);
    let listeners = config.listen.iter().enumerate();
    let entries = listeners.map(|(index, one)| one.to_json(is_auth(index)));
    entries.collect()
})
.parse_with(parse_socket_addr);

static PROXY_PROTOCOL: Setting<bool> = key("proxy_protocol", Boolean)
    .doc(
        "Require a [PROXY protocol](client-ip.md#proxy-protocol) header from a trusted proxy; close other \
         connections.",
    )
    .default("false")
    .into_typed_setting();

static FORWARD_AUTH: Setting<bool> = key("forward_auth", Boolean)
    .doc(
        "[Decide the requests of a trusted proxy](keep-your-proxy.md), and respond with 200 instead of forwarding.",
    )
    .default("false")
    .into_typed_setting();

static LISTENER: Settings = section(
    "listener",
    &[
        key("address", Text(&ADDRESS)).doc("Bind address.").required(),
        key("name", Text(&LISTENER_NAME)).doc("Unique name for `routes[].listeners`."),
        key("tls", Object(&TLS)).doc("[TLS termination](tls.md)."),
        PROXY_PROTOCOL.key,
        FORWARD_AUTH.key,
    ],
);

static FORWARD_CLIENT_CERT: Setting<bool> = key("forward_client_cert", Boolean)
    .doc("Send `X-Forwarded-Client-Cert` upstream.")
    .default("false")
    .into_typed_setting();

static TLS: Settings = section(
    "tls",
    &[
        key("certificates", ObjectList(&CERTIFICATE))
            .doc("Server certificates, selected by SNI. The first is the default.")
            .required(),
        key("min_version", Enum(&["1.2", "1.3"]))
            .doc("Minimum TLS version.")
            .default("1.2"),
        key("client_ca", Text(&PEM)).doc("CA bundle for client certificates. Enables mTLS."),
        key("client_auth", Enum(&["required", "optional"]))
            .doc("Whether mTLS requires a client certificate.")
            .default("required"),
        FORWARD_CLIENT_CERT.key,
    ],
);

static CERTIFICATE: Settings = section(
    "certificate",
    &[
        key("cert", Text(&PEM))
            .doc("Certificate chain, up to 1 MiB and 16 certificates.")
            .required(),
        key("key", Text(&PEM)).doc("Private key.").required(),
        key("hosts", List(&Text(&CERTIFICATE_HOST)))
            .doc("SNI names; `*.` matches one label.")
            .default_doc("certificate's DNS names"),
    ],
);

/// Reads `listen`, a list of addresses or listener sections, and adds the listener names to `names`. Returns the listeners, and
/// the indices of those with `forward_auth`. The list may be empty only in a generated configuration, whose [`Origin`] is
/// `Nowhere`.
pub(crate) fn read(
    root: &mut Section<'_>,
    names: &mut HashMap<String, Location>,
    report: &ErrorCollector,
) -> (Vec<Spanned<ListenerConfig>>, Vec<usize>) {
    let Some(elements) = root.values_or_sections(LISTEN.key.name, |text| LISTEN.parse(text)) else {
        let at = Location {
            origin: Origin::Nowhere,
            path: "listen".into(),
        };
        let value = LISTEN.default().into();
        return (vec![Spanned { value, at }], Vec::new());
    };
    // An empty list in a file is a mistake. A generated configuration may have no listener yet.
    if root.locate("listen").origin != Origin::Nowhere {
        root.require_elements("listen", "add an address, such as `127.0.0.1:8000`");
    }
    let mut listeners: Vec<Spanned<ListenerConfig>> = Vec::new();
    let mut forward_auth = Vec::new();
    for element in elements {
        let found = match element {
            ListItem::Value(Spanned { value, at }) => Some(Spanned {
                value: value.into(),
                at,
            }),
            ListItem::Section(mut section) => {
                let is_auth = section.read(&FORWARD_AUTH);
                let found = listener(section, names, report);
                forward_auth.extend((is_auth && found.is_some()).then_some(listeners.len()));
                found
            }
        };
        let Some(found) = found else { continue };
        let address = found.value.address;
        let conflicts = |other: &Spanned<ListenerConfig>| addresses_conflict(other.value.address, address);
        if listeners.iter().any(conflicts) {
            let problem = format!("duplicate listener address `{address}`");
            report.error(&found.at, problem, "remove one of them");
        }
        listeners.push(found);
    }
    (listeners, forward_auth)
}

/// Reports listeners that use the PROXY protocol or forward auth without any trusted proxy, or that combine the two.
pub(crate) fn check_trusted_proxies_set(
    listeners: &[Spanned<ListenerConfig>],
    forward_auth: &[usize],
    proxy: &ProxyConfig,
    report: &ErrorCollector,
) {
    for (index, found) in listeners.iter().enumerate() {
        let feature = match (found.value.proxy_protocol, forward_auth.contains(&index)) {
            (false, false) => continue,
            (true, false) => "PROXY protocol",
            (false, true) => "`forward_auth`",
            (true, true) => {
                let problem =
                    "`forward_auth` takes the client address from a header, not from the PROXY protocol";
                report.error(&found.at, problem, "remove `proxy_protocol`");
                continue;
            }
        };
        if proxy.trusted_proxies.is_empty() {
            let problem = format!("{feature} requires trusted proxies, but none are configured");
            let remedy = "set `proxy.trusted_proxies` to the addresses of the load balancers in front of this listener";
            report.error(&found.at, problem, remedy);
        }
    }
}

/// Reads the name of a listener: 1 to 253 ASCII letters, digits, `-`, `_` and `.`.
pub(crate) fn parse_listener_name(text: &str) -> Result<String, BadValue> {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b"-_.".contains(&b);
    if (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(allowed) {
        Ok(text.to_owned())
    } else {
        let remedy = format!("use 1 to {NAME_BYTES_MAX} letters, digits, `-`, `_` or `.`");
        invalid("listener name", text, remedy)
    }
}

fn listener(
    mut section: Section<'_>,
    names: &mut HashMap<String, Location>,
    report: &ErrorCollector,
) -> Option<Spanned<ListenerConfig>> {
    let name = section.value("name", parse_listener_name);
    let name = name.and_then(|found| register_name(found, names, report));
    section.require("address", "set an address, such as `0.0.0.0:8443`");
    let address = section.value("address", parse_socket_addr);
    let tls = if section.has("tls") {
        Some(read_tls(section.section("tls"), report))
    } else {
        section.allow_key("tls");
        None
    };
    let proxy_protocol = section.read(&PROXY_PROTOCOL);
    section.finish();
    let Spanned { value: address, at } = address?;
    let value = ListenerConfig {
        name,
        address,
        tls: match tls {
            Some(tls) => Some(tls?),
            None => None,
        },
        proxy_protocol,
    };
    Some(Spanned { value, at })
}

pub(crate) fn read_tls(mut section: Section<'_>, report: &ErrorCollector) -> Option<TlsConfig> {
    let remedy = "add at least one certificate, with `cert` and `key`";
    section.require_elements("certificates", remedy);
    let certificates = section.sections_up_to("certificates", crate::maxima::CERTIFICATES_MAX);
    let count = certificates.len();
    let certificates: Vec<_> = certificates.filter_map(read_certificate).collect();
    let min_version = section.value_or("min_version", parse_tls_version, TlsVersion::Tls12);
    let ca = section.value("client_ca", pem);
    let mode = section.value("client_auth", parse_client_auth);
    let forward = section.read_optional_spanned(&FORWARD_CLIENT_CERT);
    if ca.is_none() && !section.has("client_ca") {
        let problem = "client certificates cannot be verified without `client_ca`";
        let mode_at = mode.iter().map(|found| &found.at);
        for at in mode_at.chain(forward.iter().map(|found| &found.at)) {
            report.error(at, problem, "set `client_ca` to a CA bundle");
        }
    }
    section.finish();
    let complete = !certificates.is_empty() && certificates.len() == count;
    complete.then(|| TlsConfig {
        certificates,
        min_version,
        client_auth: ca.map(|ca| ClientAuthConfig {
            ca: ca.value,
            mode: mode.map_or(ClientAuth::Required, |found| found.value),
            forward: forward.is_some_and(|found| found.value),
        }),
    })
}

pub(crate) fn read_certificate(mut section: Section<'_>) -> Option<CertificateConfig> {
    section.require("cert", "set it to a PEM file with the certificate chain");
    section.require("key", "set it to a PEM file with the private key");
    let cert = section.value("cert", pem);
    let key = section.value("key", pem);
    let hosts = section.values("hosts", parse_certificate_host);
    section.finish();
    Some(CertificateConfig {
        cert: cert?.value,
        key: key?.value,
        hosts: hosts.map_or_else(Vec::new, Spanned::into_values),
    })
}

/// Parses a hostname and converts it to lowercase. Its first label may be `*`.
fn parse_certificate_host(text: &str) -> Result<String, BadValue> {
    let host = text.to_ascii_lowercase();
    let name = host.strip_prefix("*.").unwrap_or(&host);
    if is_host_name(name) && !name.ends_with('.') {
        Ok(host)
    } else {
        let remedy = "use a name such as `example.com` or `*.example.com`";
        invalid("host", text, remedy)
    }
}

fn parse_tls_version(text: &str) -> Result<TlsVersion, BadValue> {
    let problem = || format!("unsupported TLS version `{}`", sanitize_for_message(text));
    match text {
        "1.2" => Ok(TlsVersion::Tls12),
        "1.3" => Ok(TlsVersion::Tls13),
        _ => fail(problem(), "use `1.2` or `1.3`"),
    }
}

pub(crate) fn parse_client_auth(text: &str) -> Result<ClientAuth, BadValue> {
    match text {
        "required" => Ok(ClientAuth::Required),
        "optional" => Ok(ClientAuth::Optional),
        _ => {
            let remedy = did_you_mean_or(text, &["required", "optional"], "use `required` or `optional`");
            invalid("client authentication mode", text, remedy)
        }
    }
}
