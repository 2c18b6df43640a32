//! The request state that is known from the headers, and stays valid until the request ends.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::cell::{Cell, OnceCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Instant;

use http::header::{COOKIE, FORWARDED};
use http::{HeaderMap, HeaderValue, Method, Request, Version};
use hyper::body::Body as _;
use weir_auth::Caller;
use weir_node::history::RequestDetails;

use super::{forward_auth, method, validate};
use crate::client_ip::{X_FORWARDED_FOR, client_ip, hop_addresses, sole_address_in_header};
use crate::connection::Connection;
use crate::local_reply::{Rejection, ReplyFormat};
use crate::protocol::body::InboundBody;
use crate::protocol::headers::hop_by_hop;
use crate::protocol::headers::sanitize::{drop_untrusted_headers, drop_with_aliases};
use crate::protocol::http1::Violation;
use crate::route::RouteState;
use crate::state::generation::WorkerConfig;
use crate::state::shared::ProxyShared;
use crate::telemetry::missing_client_ip::ClientIpOutcome;

/// The state of a request that is known once its headers have been received.
pub(crate) struct RequestContext<'c> {
    pub(crate) connection: &'c Rc<Connection>,
    /// The worker's configuration, which stays the same for the whole request.
    pub(crate) config: &'c WorkerConfig,
    /// The index of the request's listener in the worker's configuration.
    pub(crate) listener_index: usize,
    pub(crate) request_id: HeaderValue,
    pub(crate) started_at: Instant,
    pub(crate) version: Version,
    pub(crate) is_head: bool,
    /// Whether the request has a body that must be consumed before the connection can read the next request.
    pub(crate) has_body: bool,
    pub(crate) reply_format: ReplyFormat,
    /// Whether this is a forward auth subrequest from another proxy, which forwards the original request itself.
    pub(crate) is_forward_auth: bool,
    /// The reason why a forward auth subrequest is invalid, until [`Self::validate_request`] returns it.
    forward_auth_error: Cell<Option<Box<Rejection>>>,
    /// The client address, if the socket alone does not determine it. Computed on first use.
    client: OnceCell<IpAddr>,
    /// The requested host, set by [`Self::validate_request`].
    host: OnceCell<HeaderValue>,
    /// The route of this request alone, if it combines the restrictions of several readings of the path.
    pub(crate) combined_route: OnceCell<Box<RouteState>>,
}

impl<'c> RequestContext<'c> {
    /// Removes untrusted headers from `request`, and records its state. `plan` is the connection's current configuration.
    pub(crate) fn new(
        connection: &'c Rc<Connection>,
        plan: &'c WorkerConfig,
        request: &mut Request<InboundBody>,
    ) -> Self {
        let started = Instant::now();
        let request_id = hop_by_hop::client_request_id(request.headers(), connection.peer())
            .unwrap_or_else(|| connection.worker().new_request_id());
        if connection.may_be_untrusted_proxy.get() {
            detect_untrusted_proxy(connection, &plan.shared, request.headers());
        }
        drop_untrusted_headers(request.headers_mut());
        let (config, peer) = (plan.shared.config(), connection.peer());
        let client_ip_header = config.downstream.client_ip_header.as_ref();
        if let Some(name) = client_ip_header.filter(|_| !peer.is_trusted) {
            drop_with_aliases(request.headers_mut(), name.as_str());
        }
        let is_head = request.method() == Method::HEAD;
        let listener = connection.listener().index();
        let is_forward_auth = config.downstream.forward_auth_listeners.contains(&listener);
        let (mut audience, mut invalid) = (ReplyFormat::new(request.headers(), is_head), None);
        if is_forward_auth {
            // A gRPC error has HTTP status 200, which the proxy that sent the subrequest would treat as an admission.
            audience.is_grpc = false;
            let restored = forward_auth::restore_original_request(request, peer, config.client_ip_header());
            invalid = restored.err().map(Box::new);
        }
        method::normalize_case(request.method_mut());
        if (request.version() == Version::HTTP_2 || is_forward_auth)
            && hop_by_hop::has_header(request.headers(), &COOKIE)
        {
            hop_by_hop::join_cookies(request.headers_mut());
        }
        Self {
            listener_index: listener,
            is_forward_auth,
            forward_auth_error: Cell::new(invalid),
            connection,
            config: plan,
            request_id,
            started_at: started,
            version: request.version(),
            is_head,
            has_body: request.version() < Version::HTTP_2 && !request.body().is_end_stream(),
            reply_format: audience,
            client: OnceCell::new(),
            host: OnceCell::new(),
            combined_route: OnceCell::new(),
        }
    }

    pub(crate) fn shared(&self) -> &'c ProxyShared {
        &self.config.shared
    }

    /// Returns the attributes to remember if a limit denies this request of `caller`.
    #[inline]
    pub(crate) fn details<'a>(&'a self, caller: Option<&Caller<'a>>) -> RequestDetails<'a> {
        RequestDetails {
            id: self.request_id.as_bytes(),
            consumer: caller.map(|caller| caller.consumer.name.as_str()),
            adds_no_demand: false,
        }
    }

    /// Validates the request, and records its host.
    ///
    /// # Errors
    /// The request is invalid.
    pub(crate) fn validate_request(&self, request: &Request<InboundBody>) -> Result<(), Rejection> {
        // Set by the HTTP/1 connection for a request that it could not parse.
        if let Some(violation) = request.extensions().get::<Violation>() {
            return Err(Rejection::ProtocolViolation(*violation));
        }
        if let Some(rejection) = self.forward_auth_error.take() {
            return Err(*rejection);
        }
        if let Some(host) = validate::validate_request(request, &self.shared().config().proxy)? {
            self.host.get_or_init(|| host);
        }
        Ok(())
    }

    /// Returns the host of a valid request. Only HTTP/1.0 may omit it.
    pub(crate) fn host(&self) -> Option<&HeaderValue> {
        self.host.get()
    }

    /// Applies the memory budget. This precedes rate limiting, so a rejected request uses no quota.
    ///
    /// # Errors
    /// The node is near its budget.
    pub(crate) fn check_memory_pressure(&self, request: &Request<InboundBody>) -> Result<(), Rejection> {
        let worker = self.connection.worker();
        if worker.is_overloaded(|| hop_by_hop::requested_upgrade(request).is_some()) {
            return Err(self.reject_for_memory());
        }
        Ok(())
    }

    pub(crate) fn reject_for_memory(&self) -> Rejection {
        self.connection.worker().metrics_shard().requests_shed.add(1);
        Rejection::Overloaded
    }

    /// Returns the client address of a request with `headers`.
    pub(crate) fn client_ip(&self, headers: &HeaderMap) -> IpAddr {
        let peer = self.connection.peer();
        if !peer.is_trusted {
            return peer.address;
        }
        *self.client.get_or_init(|| self.reported_client_ip(headers))
    }

    /// Returns the address that the trusted peer reports, or else its own, and counts the outcome.
    #[inline(never)]
    fn reported_client_ip(&self, headers: &HeaderMap) -> IpAddr {
        let peer = self.connection.peer();
        let config = self.shared().config();
        let reported = match &config.downstream.client_ip_header {
            Some(name) => sole_address_in_header(headers, name),
            None => Some(client_ip(
                peer.address,
                headers,
                &config.proxy.trusted_proxies,
                peer.client_ip_header,
            ))
            .filter(|client| {
                *client != peer.address
                    || hop_addresses(headers, peer.client_ip_header)
                        .next()
                        .flatten()
                        .is_some()
            }),
        };
        let names = [
            config.client_ip_header(),
            "x-forwarded-for",
            "forwarded",
            "x-real-ip",
        ];
        let outcome = match reported {
            Some(_) => ClientIpOutcome::Found,
            None if names.into_iter().any(|name| headers.contains_key(name)) => ClientIpOutcome::Unusable,
            None => ClientIpOutcome::Absent,
        };
        if self.shared().uses_client_address {
            self.connection.worker().metrics_shard().client_ip_lookups[outcome as usize].add(1);
        }
        reported.unwrap_or(peer.address)
    }
}

/// Records evidence that the connection comes from an untrusted proxy. A proxy adds a forwarding header to every request, so a
/// connection is no longer checked after one request without such a header.
#[cold]
fn detect_untrusted_proxy(connection: &Connection, shared: &ProxyShared, headers: &HeaderMap) {
    let (peer, shard) = (connection.peer(), connection.worker().metrics_shard());
    let has = |name: &_| hop_by_hop::has_header(headers, name);
    let single = shared.config().downstream.client_ip_header.as_ref();
    if peer.is_trusted || !(has(&X_FORWARDED_FOR) || has(&FORWARDED) || single.is_some_and(has)) {
        connection.may_be_untrusted_proxy.set(false);
        return shard.direct_connections.add(1);
    }
    shard.untrusted_forwarded_requests.add(1);
    // Record only a sample of the requests, because all workers share the detector.
    let count = shard.untrusted_forwarded_requests.get();
    if count <= 8 || count.is_multiple_of(8) {
        let address = shared.uses_client_address.then_some(peer.address);
        let proxies = &shared.metrics().untrusted_proxy_detector;
        proxies.record_forwarding_sender(address, shared.config());
    }
}
