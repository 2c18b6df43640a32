//! TODO: the job of this module.

/// How an upstream failed a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpstreamFailure {
    /// Its name has no address.
    Unresolved,
    /// It refused the connection or could not be reached.
    Connect,
    /// Its TLS handshake failed, as when its certificate is not trusted.
    TlsHandshake,
    /// It did not accept a connection in time.
    ConnectTimeout,
    /// No connection came free for it in time, or too many requests waited for one.
    Overloaded,
    /// It did not send the head of a response in time.
    ResponseTimeout,
    /// The connection broke before the head of a response, or what came was no HTTP.
    Broken,
    /// The connection broke in the body of a response.
    Body,
    /// It paused for too long in the body of a response, or that took too long.
    BodyTimeout,
    /// The request took too long in all, before the head of a response.
    TotalTimeout,
}

impl UpstreamFailure {
    /// Every way to fail, in the order of [`UpstreamReading::failures`].
    pub const ALL: [Self; 10] = [
        Self::Unresolved,
        Self::Connect,
        Self::TlsHandshake,
        Self::ConnectTimeout,
        Self::Overloaded,
        Self::ResponseTimeout,
        Self::Broken,
        Self::Body,
        Self::BodyTimeout,
        Self::TotalTimeout,
    ];

    /// The name in metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Unresolved => "unresolved",
            Self::Connect => "connect",
            Self::TlsHandshake => "tls_handshake",
            Self::ConnectTimeout => "connect_timeout",
            Self::Overloaded => "overloaded",
            Self::ResponseTimeout => "response_timeout",
            Self::Broken => "broken",
            Self::Body => "body",
            Self::BodyTimeout => "body_timeout",
            Self::TotalTimeout => "total_timeout",
        }
    }
}

/// How a connection failed before HTTP began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransportFailure {
    /// It had to begin with a PROXY header of a trusted proxy, and did not.
    ProxyHeader,
    /// Its TLS handshake failed.
    TlsHandshake,
}

impl TransportFailure {
    /// Every way to fail, in the order of [`ProxySnapshot::transport_failures`].
    pub const ALL: [Self; 2] = [Self::ProxyHeader, Self::TlsHandshake];

    /// The name in metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::ProxyHeader => "proxy_header",
            Self::TlsHandshake => "tls_handshake",
        }
    }
}

/// Why Weir refused a request, or found no response to pass on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalReason {
    /// It breaks a rule of HTTP, or asks for what Weir does not do.
    Malformed,
    /// Its head or its body exceeds a limit.
    TooLarge,
    /// It came too slowly.
    TooSlow,
    /// A method that a gateway has no use for.
    Method,
    /// No route takes it.
    NoRoute,
    /// Its route is not for the address that it comes from.
    Address,
    /// It does not prove whom it is from.
    Unauthenticated,
    /// A list refuses whoever it is from, or it lacks what it would be counted by.
    Barred,
    /// A rate limit is used up.
    RateLimit,
    /// Its upstream gave no response; [`UpstreamFailure`] says why.
    Upstream,
    /// Its client broke it off.
    ClientGone,
}

impl RefusalReason {
    /// Every reason, in the order of [`ProxySnapshot::refused`].
    pub const ALL: [Self; 11] = [
        Self::Malformed,
        Self::TooLarge,
        Self::TooSlow,
        Self::Method,
        Self::NoRoute,
        Self::Address,
        Self::Unauthenticated,
        Self::Barred,
        Self::RateLimit,
        Self::Upstream,
        Self::ClientGone,
    ];

    /// The name in metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::TooLarge => "too_large",
            Self::TooSlow => "too_slow",
            Self::Method => "method",
            Self::NoRoute => "no_route",
            Self::Address => "address",
            Self::Unauthenticated => "unauthenticated",
            Self::Barred => "barred",
            Self::RateLimit => "rate_limit",
            Self::Upstream => "upstream",
            Self::ClientGone => "client_gone",
        }
    }
}

/// The result of a subrequest to an external authentication service, or of a TLS passthrough connection.
#[derive(Clone, Copy)]
pub(crate) enum Outcome {
    Allowed,
    Denied,
    Failed,
}

impl Outcome {
    /// In declaration order.
    const LABELS: [&str; 3] = ["allowed", "denied", "failed"];
}

/// What became of changed certificate files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReloadOutcome {
    /// They are in force.
    Changed,
    /// They could not be used; those before still are in force.
    Refused,
}

impl ReloadOutcome {
    /// Every outcome, in the order of [`ProxySnapshot::certificate_reloads`].
    pub const ALL: [Self; 2] = [Self::Changed, Self::Refused];

    /// The name in metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Changed => "changed",
            Self::Refused => "refused",
        }
    }
}
