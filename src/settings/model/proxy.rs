//! Who a client is: which header names it.

use http::HeaderName;

use crate::Config;

/// The header by which trusted proxies say whom they speak for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientIpHeader {
    /// `X-Forwarded-For`, what nearly all proxies write.
    #[default]
    XForwardedFor,
    /// `Forwarded` (RFC 7239).
    Forwarded,
}

impl ClientIpHeader {
    pub(crate) const ALL: [Self; 2] = [Self::XForwardedFor, Self::Forwarded];

    /// The name of the header.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::XForwardedFor => "x-forwarded-for",
            Self::Forwarded => "forwarded",
        }
    }
}

/// The settings for proxies in front of Weir that the released `ProxyConfig` and `ListenerConfig` have no field for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DownstreamConfig {
    /// `proxy.client_ip_header`, if it names a header with a single address.
    pub address_header: Option<HeaderName>,
    /// The indices of the listeners with `forward_auth`.
    pub forward_auth: Vec<usize>,
}

impl Config {
    /// Returns the name of the header in which trusted proxies send the client's address.
    #[must_use]
    pub fn client_ip_header(&self) -> &str {
        let single = self.downstream.address_header.as_ref();
        single.map_or(self.proxy.client_ip_header.name(), HeaderName::as_str)
    }
}
