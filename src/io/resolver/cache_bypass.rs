//! Varies the flags of a query, so that it misses a name server's cache.
//!
//! CoreDNS caches a response by the lowercase name, the type, and two DNSSEC flags of the query: DO (RFC 3225) and CD (RFC
//! 4035, section 3.2.2). Changing the spelling or the source port therefore does not bypass its cache, but changing these flags
//! does. In an unsigned zone, such as a cluster's, they have no other effect.

use std::net::IpAddr;
use std::pin::Pin;

use hickory_resolver::config::ConnectionConfig;
use hickory_resolver::net::NetError;
use hickory_resolver::net::xfer::DnsHandle;
use hickory_resolver::proto::op::{DnsRequest, Edns};
use hickory_resolver::{ConnectionProvider, PoolContext};

use super::CacheBypassFlags;
use super::malformed::CheckingRuntime;

/// A connection provider that sets the same cache bypass flags on every query.
#[derive(Clone, Default)]
pub(super) struct CacheBypassProvider {
    runtime: CheckingRuntime,
    flags: CacheBypassFlags,
}

/// A connection to a name server that sets cache bypass flags on each query.
#[derive(Clone)]
pub(super) struct CacheBypassConnection<C> {
    connection: C,
    flags: CacheBypassFlags,
}

type InnerConnection = <CheckingRuntime as ConnectionProvider>::Conn;

impl CacheBypassProvider {
    /// Creates a provider that sets `flags`.
    pub(super) fn new(flags: CacheBypassFlags) -> Self {
        Self {
            runtime: CheckingRuntime::default(),
            flags,
        }
    }
}

impl ConnectionProvider for CacheBypassProvider {
    type Conn = CacheBypassConnection<InnerConnection>;
    type FutureConn = Pin<Box<dyn Future<Output = Result<Self::Conn, NetError>> + Send + 'static>>;
    type RuntimeProvider = CheckingRuntime;

    fn new_connection(
        &self,
        ip: IpAddr,
        config: &ConnectionConfig,
        context: &PoolContext,
    ) -> Result<Self::FutureConn, NetError> {
        let connection = self.runtime.new_connection(ip, config, context)?;
        let flags = self.flags;
        Ok(Box::pin(async move {
            let connection = connection.await?;
            Ok(CacheBypassConnection { connection, flags })
        }))
    }

    fn runtime_provider(&self) -> &Self::RuntimeProvider {
        &self.runtime
    }
}

impl<C: DnsHandle> DnsHandle for CacheBypassConnection<C> {
    type Response = C::Response;
    type Runtime = C::Runtime;

    fn is_verifying_dnssec(&self) -> bool {
        self.connection.is_verifying_dnssec()
    }

    fn is_using_edns(&self) -> bool {
        self.connection.is_using_edns()
    }

    fn send(&self, mut request: DnsRequest) -> Self::Response {
        if self.flags.dnssec_ok {
            request.edns.get_or_insert_with(Edns::new).set_dnssec_ok(true);
        }
        request.metadata.checking_disabled |= self.flags.checking_disabled;
        self.connection.send(request)
    }
}
