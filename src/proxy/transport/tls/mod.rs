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

pub(crate) use client::{ClientIdentity, ClientTls, ClientTlsOptions, ServerTrust, SystemRoots, is_http2};
pub(crate) use client_cert::ClientCertificate;
pub(crate) use expiry::FileValidity;
pub(crate) use reload_status::ReloadStatus;
pub(crate) use server::{TlsConnection, TlsTerminator};
pub(crate) use watcher::{POLL_INTERVAL, TlsListeners, TlsWatcher};
pub(crate) use weir_tls::provider;

pub use inspect::{FileFinding, inspect_files};

/// ALPN names of HTTP/2 and HTTP/1.1 (RFC 7301 §6, RFC 9113 §3.1).
pub(crate) const ALPN_HTTP2: &[u8] = b"h2";
pub(crate) const ALPN_HTTP11: &[u8] = b"http/1.1";

/// An error in setting up TLS. The previous TLS configuration stays active.
#[derive(Debug, Error)]
pub enum TlsError {
    /// A file could not be read.
    #[error("failed to read `{}`: {source}", path.display())]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A file exceeds the size limit.
    #[error("`{}` is larger than {max} bytes", path.display())]
    TooLarge {
        /// The path of the file.
        path: PathBuf,
        /// The size limit in bytes.
        max: u64,
    },
    /// A file is not PEM.
    #[error("`{}` is not valid PEM: {source}", path.display())]
    Pem {
        /// The path of the file.
        path: PathBuf,
        /// The parse error, which never includes the file's content.
        source: rustls::pki_types::pem::Error,
    },
    /// A file does not contain the expected certificate or key.
    #[error("`{}` contains no {what}", path.display())]
    Lacking {
        /// The path of the file.
        path: PathBuf,
        /// The kind of item that is missing.
        what: &'static str,
    },
    /// A certificate or CA certificate is invalid.
    #[error("`{}` contains an invalid certificate: {why}", path.display())]
    Certificate {
        /// The path of the file.
        path: PathBuf,
        /// The reason why the certificate is invalid.
        why: String,
    },
    /// A private key cannot be used, or belongs to another certificate.
    #[error("the key in `{}` cannot be used with `{}`: {}", key.display(), cert.display(), weir_tls::explain(source))]
    Key {
        /// The file with the key.
        key: PathBuf,
        /// The file with the certificate.
        cert: PathBuf,
        /// The error from rustls.
        source: rustls::Error,
    },
    /// The system's CA certificates could not be loaded.
    #[error("no system CA certificates found; set `ca_file` to a CA bundle")]
    NoSystemRoots,
    /// The TLS settings, certificates and keys cannot be combined.
    #[error("failed to set up TLS: {0}")]
    Setup(String),
}
