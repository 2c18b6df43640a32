//! The enums whose variants are the label values of the proxy's metrics.

/// Declares an enum whose variants are the values of a metric label, with `ALL` and `label`.
macro_rules! label_enum {
    ($(#[$doc:meta])* $vis:vis enum $name:ident { $($(#[$about:meta])* $variant:ident => $label:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        $vis enum $name { $($(#[$about])* $variant,)* }

        impl $name {
            /// All variants in declaration order, which is also the order of their counters.
            $vis const ALL: [Self; [$($label),*].len()] = [$(Self::$variant),*];

            /// The name in metrics.
            #[must_use]
            $vis fn label(self) -> &'static str {
                match self { $(Self::$variant => $label,)* }
            }
        }
    };
}
pub(crate) use label_enum;

label_enum! {
    /// How an upstream failed a request.
    pub enum UpstreamFailure {
        /// Its name has no address.
        Unresolved => "unresolved",
        /// It refused the connection or could not be reached.
        Connect => "connect",
        /// Its TLS handshake failed, as when its certificate is not trusted.
        TlsHandshake => "tls_handshake",
        /// It did not accept a connection in time.
        ConnectTimeout => "connect_timeout",
        /// No connection came free for it in time, or too many requests waited for one.
        Overloaded => "overloaded",
        /// It did not send the head of a response in time.
        ResponseTimeout => "response_timeout",
        /// The connection broke before the head of a response, or what came was no HTTP.
        Broken => "broken",
        /// The connection broke in the body of a response.
        Body => "body",
        /// It paused for too long in the body of a response, or that took too long.
        BodyTimeout => "body_timeout",
        /// The request took too long in all, before the head of a response.
        TotalTimeout => "total_timeout",
    }
}

label_enum! {
    /// How a connection failed before HTTP began.
    pub enum TransportFailure {
        /// It had to begin with a PROXY header of a trusted proxy, and did not.
        ProxyHeader => "proxy_header",
        /// Its TLS handshake failed.
        TlsHandshake => "tls_handshake",
    }
}

label_enum! {
    /// Why Weir refused a request, or found no response to pass on.
    pub enum RefusalReason {
        /// It breaks a rule of HTTP, or asks for what Weir does not do.
        Malformed => "malformed",
        /// Its head or its body exceeds a limit.
        TooLarge => "too_large",
        /// It came too slowly.
        TooSlow => "too_slow",
        /// A method that a gateway has no use for.
        Method => "method",
        /// No route takes it.
        NoRoute => "no_route",
        /// Its route is not for the address that it comes from.
        Address => "address",
        /// It does not prove whom it is from.
        Unauthenticated => "unauthenticated",
        /// A list refuses whoever it is from, or it lacks what it would be counted by.
        Barred => "barred",
        /// A rate limit is used up.
        RateLimit => "rate_limit",
        /// Its upstream gave no response; [`UpstreamFailure`] says why.
        Upstream => "upstream",
        /// Its client broke it off.
        ClientGone => "client_gone",
    }
}

/// The result of a subrequest to an external authentication service, or of a TLS passthrough connection.
#[derive(Clone, Copy)]
pub(crate) enum AccessOutcome {
    Allowed,
    Denied,
    Failed,
}

impl AccessOutcome {
    /// In declaration order.
    pub(super) const LABELS: [&str; 3] = ["allowed", "denied", "failed"];
}

label_enum! {
    /// What became of changed certificate files.
    pub enum ReloadOutcome {
        /// They are in force.
        Changed => "changed",
        /// They could not be used; those before still are in force.
        Refused => "refused",
    }
}
