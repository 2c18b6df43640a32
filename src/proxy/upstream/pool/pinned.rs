//! Upstream connections that are pinned to one client connection.
//!
//! NTLM and Negotiate authenticate a connection, not a request (RFC 4559 §6), so the server attributes all later requests on
//! the connection to the same user. Such an upstream connection therefore serves only one client connection, and closes when
//! that client connection closes.

use std::cell::RefCell;
use std::rc::Rc;

use http::{HeaderMap, HeaderName, header};

use super::endpoint_pool::EndpointPool;
use super::lease::Lease;
use crate::protocol::headers::hop_by_hop::has_header;
use crate::upstream::client::http1::Http1Connection;

/// The schemes that authenticate connections.
const CONNECTION_AUTH_SCHEMES: [&str; 2] = ["NTLM", "Negotiate"];

/// Holds the upstream connection that is pinned to one client connection, between requests.
#[derive(Default)]
pub(crate) struct PinnedConnection {
    idle: RefCell<Option<(Rc<EndpointPool>, Http1Connection)>>,
}

impl PinnedConnection {
    /// Stores a connection for the client's next request, and closes any previous one.
    pub(crate) fn store(&self, pool: &Rc<EndpointPool>, line: Http1Connection) {
        self.idle.replace(Some((Rc::clone(pool), line)));
    }

    /// Leases the client's pinned connection, if `current_pool` finds the pool that now owns it. Waits until the previous exchange
    /// on the connection has finished. Returns `None` if there is no such connection, or if the server has closed it.
    pub(crate) async fn take_lease(
        self: &Rc<Self>,
        current_pool: impl FnOnce(&Rc<EndpointPool>) -> Option<Rc<EndpointPool>>,
    ) -> Option<Lease> {
        // A retired connection must free its permit for the one that replaces it.
        self.idle.borrow_mut().take_if(|(pool, _)| pool.is_retired());
        let pool = current_pool(&self.idle.borrow().as_ref()?.0)?;
        let (_, line) = self.idle.take()?;
        let is_open = line.wait_ready().await;
        is_open.then(|| Lease::pinned(&pool, line, self))
    }

    /// Returns whether a connection to any upstream is stored.
    pub(crate) fn has_connection(&self) -> bool {
        self.idle.borrow().is_some()
    }
}

/// Returns whether the request `headers` authenticate the connection with NTLM or Negotiate.
pub(crate) fn has_connection_auth(headers: &HeaderMap) -> bool {
    has_connection_auth_scheme(headers, &header::AUTHORIZATION)
}

/// Returns whether the response `headers` start or continue an NTLM or Negotiate challenge.
pub(crate) fn requests_connection_auth(headers: &HeaderMap) -> bool {
    has_connection_auth_scheme(headers, &header::WWW_AUTHENTICATE)
}

fn has_connection_auth_scheme(headers: &HeaderMap, field: &HeaderName) -> bool {
    if !has_header(headers, field) {
        return false;
    }
    let scheme = |value: &[u8]| {
        let mut words = value.split(|&byte| matches!(byte, b' ' | b','));
        let scheme = words.next().unwrap_or_default();
        let is_scheme = |known: &&str| scheme.eq_ignore_ascii_case(known.as_bytes());
        CONNECTION_AUTH_SCHEMES.iter().any(is_scheme)
    };
    let values = headers.get_all(field);
    values.iter().any(|value| scheme(value.as_bytes()))
}
