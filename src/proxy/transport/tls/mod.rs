//! TLS for listeners and for connections to upstreams.
//!
//! Certificates, keys and CAs are read from bounded files, validated before use, and reloaded without dropping a connection.
//! It uses rustls with ring and rustls' safe defaults: TLS 1.2 and 1.3, forward secrecy and authenticated encryption only, no
//! renegotiation, no compression, no early data. Key material appears in no error, log or `Debug` output.
//!
//! - `pem`: reads the files.
//! - `server`, `certificate`: terminate TLS, and select a certificate by SNI.
//! - `client_cert`: describes a client's certificate.
//! - `client`: TLS to upstreams.
//! - `watcher`, `reload_status`, `expiry`: reload files, and report failures and expiry.
//! - `inspect`: checks the files for `weir check`.

mod certificate;
mod client;
mod client_cert;
mod expiry;
mod inspect;
mod pem;
mod reload_status;
mod server;
mod watcher;

use std::io;
use std::path::PathBuf;

use thiserror::Error;
use tokio_rustls::rustls;

pub(crate) use client::{ClientIdentity, ClientTls, ClientTlsOptions, ServerTrust, is_http2};
pub(crate) use client_cert::ClientCertificate;
pub(crate) use reload_status::ReloadStatus;
pub(crate) use server::{TlsConnection, TlsTerminator};
pub(crate) use watcher::{TlsListeners, POLL_INTERVAL, TlsWatcher};
pub(crate) use weir_tls::provider;

pub use inspect::{FileFinding, inspect_files};

/// ALPN names of HTTP/2 and HTTP/1.1 (RFC 7301 §6, RFC 9113 §3.1).
pub(crate) const ALPN_HTTP2: &[u8] = b"h2";
pub(crate) const ALPN_HTTP11: &[u8] = b"http/1.1";

/// Why TLS could not be set up. What was in force before still is.
#[derive(Debug, Error)]
pub enum TlsError {
    /// A file could not be read.
    #[error("failed to read `{}`: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// A file is larger than any that makes sense.
    #[error("`{}` is larger than {max} bytes", path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
        /// The bound.
        max: u64,
    },
    /// A file is not PEM.
    #[error("`{}` is not valid PEM: {source}", path.display())]
    Pem {
        /// The file.
        path: PathBuf,
        /// What is wrong with it; never its content.
        source: rustls::pki_types::pem::Error,
    },
    /// A file lacks what it is for.
    #[error("`{}` contains no {what}", path.display())]
    Lacking {
        /// The file.
        path: PathBuf,
        /// What it should hold.
        what: &'static str,
    },
    /// A certificate or authority cannot be used.
    #[error("`{}` contains an invalid certificate: {why}", path.display())]
    Certificate {
        /// The file.
        path: PathBuf,
        /// Why.
        why: String,
    },
    /// A private key cannot be used, or belongs to another certificate.
    #[error("the key in `{}` cannot be used with `{}`: {}", key.display(), cert.display(), weir_tls::explain(source))]
    Key {
        /// The file with the key.
        key: PathBuf,
        /// The file with the certificate.
        cert: PathBuf,
        /// Why.
        source: rustls::Error,
    },
    /// The system's own authorities could not be loaded.
    #[error("no system CA certificates found; set `ca_file` to a CA bundle")]
    NoSystemRoots,
    /// The parts do not go together.
    #[error("failed to set up TLS: {0}")]
    Setup(String),
}
