//! Certificate loading and verification for all of Weir's TLS clients and servers. Does no I/O.
//!
//! rustls follows the rules of the web PKI, which exclude certificates that OpenSSL's commands create by default. This crate
//! accepts those under the conditions in docs/internals/adr/0052, and applies OpenSSL's constraints to all chains.
//!
//! - `provider`: the cryptographic algorithms.
//! - `server_configs`: makes a server use the key exchange that its client prefers.
//! - `certified_key`: pairs a certificate with its private key.
//! - `verifier`: the certificate verifiers for rustls.
//! - `trust_anchors`: finds a path to a trusted certificate.
//! - `direct_trust`: verifies version 1 and CA certificates as leaves, which rustls rejects.
//! - `alt_names`: matches configured subject alternative names.
//! - `constraints`: OpenSSL's rules for the certificates of a path.
//! - `x509_fields`: reads the fields that those rules need.
//! - `public_key`: public keys and signatures.
//! - `ca_warnings`: warnings about CA files.
//! - `expiry`: when a certificate is about to expire.
//! - `errors`: messages for handshake failures.
//! - `client_hello`: reads the server name (SNI) from a ClientHello.

mod alt_names;
mod ca_warnings;
mod certified_key;
mod client_hello;
mod constraints;
mod direct_trust;
mod errors;
mod expiry;
mod provider;
mod public_key;
mod server_configs;
#[cfg(test)]
mod tests;
mod trust_anchors;
mod verifier;
mod x509_fields;

pub use ca_warnings::{ca_file_expiry, expiring_issuers, overlapping_issuer, unusable_issuers};
pub use certified_key::{certified_key, without_byte_order_marks};
pub use client_hello::{HelloReader, HelloState};
pub use constraints::Purpose;
pub use errors::{explain, explain_io};
pub use expiry::expiry_warning_time;
pub use provider::{OneKeyShare, install_default_provider, provider};
pub use public_key::{Certificate, unsupported_key};
pub use server_configs::ServerConfigs;
pub use verifier::{ClientVerifier, ServerVerifier};
