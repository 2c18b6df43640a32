//! Upstream connections that are pinned to one client connection.
//!
//! NTLM and Negotiate authenticate a connection, not a request (RFC 4559 §6): all later requests on it count as the same
//! user's. It therefore carries the requests of one client connection only, and closes with it.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use http::{HeaderMap, HeaderName, header};

use super::endpoint_pool::Pool;
use super::lease::Lease;
use crate::protocol::headers::hop_by_hop::has;
use crate::upstream::client::http1::Line;
use crate::upstream::cluster::state::UpstreamState;

/// The schemes that authenticate connections.
const SCHEMES: [&str; 2] = ["NTLM", "Negotiate"];

/// The upstream connection of one client connection, while no request is under way on it.
#[derive(Default)]
pub(crate) struct Personal {
    kept: RefCell<Option<(Rc<Pool>, Line)>>,
}

impl Personal {
    /// Keeps a connection for the client's next request. One that it had before is closed.
    pub(crate) fn keep(&self, pool: &Rc<Pool>, line: Line) {
        self.kept.replace(Some((Rc::clone(pool), line)));
    }

    /// The connection that the client has to the upstream of `state`, once its last exchange is over; `None` where there is none, or its
    /// server has closed it.
    pub(crate) async fn lease(self: &Rc<Self>, state: &Arc<UpstreamState>) -> Option<Lease> {
        let is_there = |(pool, _): &mut (Rc<Pool>, Line)| pool.serves(state);
        let (pool, line) = self.kept.borrow_mut().take_if(is_there)?;
        let is_open = line.settled().await;
        is_open.then(|| Lease::personal(&pool, line, self))
    }

    /// Whether there is a connection, to any upstream.
    pub(crate) fn is_kept(&self) -> bool {
        self.kept.borrow().is_some()
    }
}

/// Whether a request with `headers` signs its connection in.
pub(crate) fn signs_in(headers: &HeaderMap) -> bool {
    names_scheme(headers, &header::AUTHORIZATION)
}

/// Whether a response with `headers` asks for that, or goes on with it.
pub(crate) fn asks_to_sign_in(headers: &HeaderMap) -> bool {
    names_scheme(headers, &header::WWW_AUTHENTICATE)
}

fn names_scheme(headers: &HeaderMap, field: &HeaderName) -> bool {
    if !has(headers, field) {
        return false;
    }
    let scheme = |value: &[u8]| {
        let mut words = value.split(|&byte| matches!(byte, b' ' | b','));
        let scheme = words.next().unwrap_or_default();
        SCHEMES
            .iter()
            .any(|known| scheme.eq_ignore_ascii_case(known.as_bytes()))
    };
    headers
        .get_all(field)
        .iter()
        .any(|value| scheme(value.as_bytes()))
}
