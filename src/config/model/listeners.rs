//! Listeners and their TLS settings.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use serde_json::{Value, json};
use weir_auth::pem::PemSource;

/// One address that clients connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerConfig {
    /// The unique name by which routes refer to it.
    pub name: Option<String>,
    /// The address; port 0 lets the system choose.
    pub address: SocketAddr,
    /// The TLS settings; without them, connections are plaintext.
    pub tls: Option<TlsConfig>,
    /// Whether every connection begins with a PROXY protocol header, which names the client. Only trusted proxies may
    /// connect then.
    pub proxy_protocol: bool,
}

/// The TLS settings of one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsConfig {
    /// The certificates; at least one. The first is the default for clients that send no SNI name, or an unknown one.
    pub certificates: Vec<CertificateConfig>,
    /// The minimum TLS version.
    pub min_version: TlsVersion,
    /// The verification of client certificates (mutual TLS), if enabled.
    pub client_auth: Option<ClientAuthConfig>,
}

/// A certificate and its key.
#[derive(Clone, PartialEq, Eq)]
pub struct CertificateConfig {
    /// The path of the certificate followed by its chain, or the inline PEM. [`PemSource`] distinguishes the two.
    pub cert: PathBuf,
    /// The path of the private key, or the inline PEM.
    pub key: PathBuf,
    /// The lowercase hostnames to serve the certificate for, where `*.` matches one label. If empty, the names in the
    /// certificate.
    pub hosts: Vec<String>,
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// TLS 1.2 (RFC 5246).
    Tls12,
    /// TLS 1.3 (RFC 8446).
    Tls13,
}

/// The verification of client certificates.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientAuthConfig {
    /// The path of the CA certificates that client certificates are verified against, or the inline PEM.
    pub ca: PathBuf,
    /// Whether a client certificate is required or optional.
    pub mode: ClientAuth,
    /// Whether the client certificate is reported to upstreams in `X-Forwarded-Client-Cert`.
    pub forward: bool,
}

/// Whether a client certificate is required. A presented certificate must be valid in either mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// Clients must present a certificate.
    Required,
    /// Clients may connect without a certificate.
    Optional,
}

impl fmt::Debug for CertificateConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CertificateConfig")
            .field("cert", &PemSource::from(&*self.cert))
            .field("key", &PemSource::from(&*self.key))
            .field("hosts", &self.hosts)
            .finish()
    }
}

impl fmt::Debug for ClientAuthConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientAuthConfig")
            .field("ca", &PemSource::from(&*self.ca))
            .field("mode", &self.mode)
            .field("forward", &self.forward)
            .finish()
    }
}

impl From<SocketAddr> for ListenerConfig {
    /// Creates an unnamed plaintext listener.
    fn from(address: SocketAddr) -> Self {
        Self {
            name: None,
            address,
            tls: None,
            proxy_protocol: false,
        }
    }
}

/// Returns whether two listeners cannot bind `a` and `b` at the same time.
#[must_use]
pub fn addresses_conflict(a: SocketAddr, b: SocketAddr) -> bool {
    let same_ip = a.ip().to_canonical() == b.ip().to_canonical();
    let same_host = same_ip || a.ip().is_unspecified() || b.ip().is_unspecified();
    a.port() != 0 && a.port() == b.port() && same_host
}

impl ListenerConfig {
    /// Returns the listener in the structure of the configuration file.
    pub(crate) fn to_json(&self, forward_auth: bool) -> Value {
        if self.name.is_none() && self.tls.is_none() && !self.proxy_protocol && !forward_auth {
            return json!(self.address);
        }
        json!({
            "name": self.name,
            "address": self.address,
            "tls": self.tls.as_ref().map(TlsConfig::to_json),
            "proxy_protocol": self.proxy_protocol,
            "forward_auth": forward_auth.then_some(true),
        })
    }
}

impl TlsConfig {
    fn to_json(&self) -> Value {
        let certificate =
            |one: &CertificateConfig| json!({"cert": one.cert, "key": one.key, "hosts": one.hosts});
        let auth = self.client_auth.as_ref();
        json!({
            "certificates": self.certificates.iter().map(certificate).collect::<Value>(),
            "min_version": match self.min_version {
                TlsVersion::Tls12 => "1.2",
                TlsVersion::Tls13 => "1.3",
            },
            "client_ca": auth.map(|auth| &auth.ca),
            "client_auth": auth.map(|auth| match auth.mode {
                ClientAuth::Required => "required",
                ClientAuth::Optional => "optional",
            }),
            "forward_client_cert": auth.map(|auth| auth.forward),
        })
    }
}
