//! Looks up the names behind which peers may be.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::time::timeout;

use weir_io::resolver::{NameServers, Patience, Resolver, Unresolved, look_up, look_up_targets};

use super::search::{ADDRESSES_MAX, Question};

/// A lost datagram costs a start no more than this: pods have less time than the five seconds that resolvers take.
const PATIENCE: Patience = Patience {
    timeout: Duration::from_millis(500),
    attempts: 4,
};
/// How much longer than the addresses the SRV records of a name may take: some servers ask the Internet for them.
const SRV_GRACE: Duration = Duration::from_millis(100);

/// Asks name servers.
#[derive(Debug)]
pub(crate) struct Names {
    servers: NameServers,
}

impl Names {
    /// Asks `servers`, or the system's if there are none.
    pub(crate) fn new(servers: &[SocketAddr]) -> Self {
        Self {
            servers: NameServers::new(servers, Some(PATIENCE)),
        }
    }

    /// A lookup that can run by itself.
    pub(crate) fn look_up(
        &mut self,
        question: Question,
    ) -> impl Future<Output = (usize, Result<Vec<SocketAddr>, Unresolved>)> + Send + use<> {
        let (index, time) = (question.index, question.time);
        let resolver = self.servers.resolver_in(question.guise);
        async move {
            let answer = ask(&resolver, &question);
            let answer = timeout(time, answer).await;
            let late = || Err(Unresolved::Failed(format!("DNS query timed out after {time:?}")));
            (index, answer.unwrap_or_else(|_| late()))
        }
    }
}

/// The SRV records of a service and their ports, or else the A and AAAA records with the configured port.
async fn ask(resolver: &Resolver, question: &Question) -> Result<Vec<SocketAddr>, Unresolved> {
    // The configuration has checked the form.
    let (host, port) = question.name.rsplit_once(':').unwrap_or((&question.name, "0"));
    let port = port.parse().unwrap_or(0);
    let addresses = host_addresses(resolver, host, port, &question.known);
    if !question.is_service {
        return addresses.await;
    }
    let targets = async {
        let found = look_up_targets(resolver, host, ADDRESSES_MAX).await;
        let found = found.ok().flatten()?;
        Some(found.targets.iter().map(|target| target.address).collect())
    };
    tokio::pin!(addresses, targets);
    let addresses = if question.seeks_targets {
        tokio::select! {
            biased;
            found = &mut targets => return match found {
                Some(found) => Ok(found),
                None => addresses.await,
            },
            found = &mut addresses => found,
        }
    } else {
        // Where there are no addresses there are no targets either, and to ask for them would have that be kept.
        Ok(addresses.await?)
    };
    match timeout(SRV_GRACE, targets).await {
        Ok(Some(found)) => Ok(found),
        Ok(None) | Err(_) => addresses,
    }
}

async fn host_addresses(
    resolver: &Resolver,
    host: &str,
    port: u16,
    known: &[SocketAddr],
) -> Result<Vec<SocketAddr>, Unresolved> {
    let known: Vec<IpAddr> = known.iter().map(SocketAddr::ip).collect();
    let found = look_up(resolver, host, &known).await?;
    let addresses = found.addresses.into_iter().map(|ip| SocketAddr::new(ip, port));
    Ok(addresses.collect())
}
