//! Questions that a cache takes for other ones than it has answered.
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

/// How a question is put. All of them have the same answer, as long as no cache stands between.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Guise {
    dnssec_ok: bool,
    checking_disabled: bool,
}

impl Guise {
    /// All of them, the usual one first. Some versions of CoreDNS answer a question without DO by what they know from one
    /// with it, but never the other way round: so the one without comes first.
    pub const ALL: [Self; 4] = [
        Self::new(false, false),
        Self::new(true, false),
        Self::new(false, true),
        Self::new(true, true),
    ];

    const fn new(dnssec_ok: bool, checking_disabled: bool) -> Self {
        Self {
            dnssec_ok,
            checking_disabled,
        }
    }
}

/// Connects to name servers, and puts all questions to them in one guise.
#[derive(Clone, Default)]
pub(super) struct Disguised {
    runtime: TokioRuntimeProvider,
    guise: Guise,
}

/// A connection to a name server.
#[derive(Clone)]
pub(super) struct DisguisedConnection<C> {
    connection: C,
    guise: Guise,
}

type Plain = <TokioRuntimeProvider as ConnectionProvider>::Conn;

impl Disguised {
    /// One for this guise.
    pub(super) fn new(guise: Guise) -> Self {
        Self {
            runtime: TokioRuntimeProvider::default(),
            guise,
        }
    }
}

impl ConnectionProvider for Disguised {
    type Conn = DisguisedConnection<Plain>;
    type FutureConn = Pin<Box<dyn Future<Output = Result<Self::Conn, NetError>> + Send + 'static>>;
    type RuntimeProvider = TokioRuntimeProvider;

    fn new_connection(
        &self,
        ip: IpAddr,
        config: &ConnectionConfig,
        context: &PoolContext,
    ) -> Result<Self::FutureConn, NetError> {
        let connection = self.runtime.new_connection(ip, config, context)?;
        let guise = self.guise;
        Ok(Box::pin(async move {
            let connection = connection.await?;
            Ok(DisguisedConnection { connection, guise })
        }))
    }

    fn runtime_provider(&self) -> &Self::RuntimeProvider {
        &self.runtime
    }
}

impl<C: DnsHandle> DnsHandle for DisguisedConnection<C> {
    type Response = C::Response;
    type Runtime = C::Runtime;

    fn is_verifying_dnssec(&self) -> bool {
        self.connection.is_verifying_dnssec()
    }

    fn is_using_edns(&self) -> bool {
        self.connection.is_using_edns()
    }

    fn send(&self, mut request: DnsRequest) -> Self::Response {
        if self.guise.dnssec_ok {
            request.edns.get_or_insert_with(Edns::new).set_dnssec_ok(true);
        }
        request.metadata.checking_disabled |= self.guise.checking_disabled;
        self.connection.send(request)
    }
}
