//! Varies the flags of a query, so that a name server's cache does not answer it.
//!
//! CoreDNS keeps an answer by the name in lower case, the type, and two flags of the question that are about DNSSEC: DO
//! (RFC 3225) and CD (RFC 4035, section 3.2.2). So neither another spelling nor another port gets past what it has kept,
//! and these flags do. Where nothing is signed, as in a cluster, they change nothing else.

use std::net::IpAddr;
use std::pin::Pin;

use hickory_resolver::config::ConnectionConfig;
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::xfer::DnsHandle;
use hickory_resolver::proto::op::{DnsRequest, Edns};
use hickory_resolver::{ConnectionProvider, PoolContext};

use super::CacheBypassFlags;

/// Connects to name servers, and puts all questions to them in one guise.
#[derive(Clone, Default)]
pub(super) struct CacheBypassProvider {
    runtime: TokioRuntimeProvider,
    flags: CacheBypassFlags,
}

/// A connection to a name server.
#[derive(Clone)]
pub(super) struct CacheBypassConnection<C> {
    connection: C,
    flags: CacheBypassFlags,
}

type InnerConnection = <TokioRuntimeProvider as ConnectionProvider>::Conn;

impl CacheBypassProvider {
    /// One for this guise.
    pub(super) fn new(flags: CacheBypassFlags) -> Self {
        Self {
            runtime: TokioRuntimeProvider::default(),
            flags,
        }
    }
}

impl ConnectionProvider for CacheBypassProvider {
    type Conn = CacheBypassConnection<InnerConnection>;
    type FutureConn = Pin<Box<dyn Future<Output = Result<Self::Conn, NetError>> + Send + 'static>>;
    type RuntimeProvider = TokioRuntimeProvider;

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
