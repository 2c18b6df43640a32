//! The attributes of a request that selectors and keys read.

use std::net::IpAddr;

use http::{HeaderMap, Method};
use weir_auth::Caller;

use crate::transport::tls::ClientCertificate;

/// The identities that a request can be counted under.
pub(crate) struct RequestAttrs<'r> {
    /// The client's address.
    pub(crate) client: IpAddr,
    /// Whom it is from, where the route asks.
    pub(crate) caller: Option<Caller<'r>>,
    /// The verified certificate of its connection.
    pub(crate) certificate: &'r ClientCertificate,
    /// The model of an LLM request, in lowercase.
    pub(crate) model: Option<&'r str>,
    pub(crate) method: &'r Method,
    /// The request's header fields, as the client sent them.
    pub(crate) headers: &'r HeaderMap,
    /// The host that the request is for, as routes match it.
    pub(crate) host: &'r str,
    /// The path that selectors match.
    pub(crate) path: &'r str,
    /// The path as it is counted.
    pub(crate) counted_path: &'r str,
    /// As it was sent, without the question mark; may be empty.
    pub(crate) query: &'r str,
    /// The name of the route that takes the request.
    pub(crate) route: &'r str,
    /// The name of the upstream that it goes to, if it goes to one.
    pub(crate) upstream: Option<&'r str>,
}
