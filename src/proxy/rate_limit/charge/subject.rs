//! The attributes of a request that selectors and keys read.

use std::net::IpAddr;

use http::{HeaderMap, Method};
use weir_auth::Caller;

use crate::transport::tls::ClientCertificate;

/// The attributes of a request that rate limit selectors and keys read.
pub(crate) struct RequestAttrs<'r> {
    /// The client's address.
    pub(crate) client_ip: IpAddr,
    /// The authenticated caller, if the route uses authentication.
    pub(crate) caller: Option<Caller<'r>>,
    /// The verified client certificate of the connection.
    pub(crate) certificate: &'r ClientCertificate,
    /// The model of an LLM request, in lowercase.
    pub(crate) llm_model: Option<&'r str>,
    pub(crate) method: &'r Method,
    /// The request's header fields, as the client sent them.
    pub(crate) headers: &'r HeaderMap,
    /// The requested host, in the form that routes match.
    pub(crate) host: &'r str,
    /// The path that selectors match.
    pub(crate) path: &'r str,
    /// The form of the path that is used as a rate limit key.
    pub(crate) rate_limit_path: &'r str,
    /// The raw query, without the question mark. May be empty.
    pub(crate) query: &'r str,
    /// The name of the matched route.
    pub(crate) route: &'r str,
    /// The name of the selected upstream, if the request is forwarded.
    pub(crate) upstream: Option<&'r str>,
}
