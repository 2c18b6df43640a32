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

/// TLS of one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsConfig {
    /// At least one; the first is for clients that ask for no name or an unknown one.
    pub certificates: Vec<CertificateConfig>,
    /// The oldest version that is spoken.
    pub min_version: TlsVersion,
    /// Whether and how clients prove who they are (mutual TLS).
    pub client_auth: Option<ClientAuthConfig>,
}

/// A certificate and its key.
#[derive(Clone, PartialEq, Eq)]
pub struct CertificateConfig {
    /// The file with the certificate, followed by its chain; or its PEM, as [`PemSource`] tells.
    pub cert: PathBuf,
    /// The same of its private key.
    pub key: PathBuf,
    /// The names that it is served for, in lower case, `*.` for any one label; empty: those that it says itself.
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
    /// The same of the authorities whose certificates are accepted.
    pub ca: PathBuf,
    /// Whether a client may come without one.
    pub mode: ClientAuth,
    /// Whether upstreams are told of the certificate, by `X-Forwarded-Client-Cert`.
    pub forward: bool,
}

/// Whether a client may come without a certificate. One that is shown has to be valid in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// It may not.
    Required,
    /// It may.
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
    /// A plain listener.
    fn from(address: SocketAddr) -> Self {
        Self {
            name: None,
            address,
            tls: None,
            proxy_protocol: false,
        }
    }
}

/// Whether two listeners cannot both have their address.
#[must_use]
pub fn addresses_conflict(a: SocketAddr, b: SocketAddr) -> bool {
    let same_ip = a.ip().to_canonical() == b.ip().to_canonical();
    let same_host = same_ip || a.ip().is_unspecified() || b.ip().is_unspecified();
    a.port() != 0 && a.port() == b.port() && same_host
}

impl ListenerConfig {
    /// As the file writes it.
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
        let certificate = |one: &CertificateConfig| {
            json!({
                "cert": one.cert,
                "key": one.key,
                "hosts": one.hosts,
            })
        };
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
