//! Resolves the DNS names of peers.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::timeout;
use weir_io::resolver::{
    NameServers, Patience, Resolver, Target, Targets, Unresolved, look_up, look_up_targets,
};

use super::scheduler::{ADDRESSES_MAX, Question};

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
    /// The last SRV records of each configured name, which has one lookup at a time.
    targets: HashMap<usize, Arc<Mutex<Vec<Target>>>>,
}

/// The result of a lookup.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Peers {
    pub(crate) addresses: Vec<SocketAddr>,
    /// Set if a part of the lookup failed, so that peers may be missing.
    pub(crate) failed: Option<String>,
}

#[cfg(test)]
impl From<Vec<SocketAddr>> for Peers {
    fn from(addresses: Vec<SocketAddr>) -> Self {
        Self {
            addresses,
            failed: None,
        }
    }
}

impl Names {
    /// Asks `servers`, or the system's if there are none.
    pub(crate) fn new(servers: &[SocketAddr]) -> Self {
        Self {
            servers: NameServers::new(servers, Some(PATIENCE)),
            targets: HashMap::new(),
        }
    }

    /// A lookup that can run by itself.
    pub(crate) fn look_up(
        &mut self,
        question: Question,
    ) -> impl Future<Output = (usize, Result<Peers, Unresolved>)> + Send + use<> {
        let (index, time) = (question.index, question.time);
        let resolver = self.servers.resolver_in(question.guise);
        let targets = Arc::clone(self.targets.entry(index).or_default());
        async move {
            let mut targets = targets.lock().await;
            let answer = ask(&resolver, &question, &mut targets);
            let answer = timeout(time, answer).await;
            let late = || Err(Unresolved::Failed(format!("DNS query timed out after {time:?}")));
            (index, answer.unwrap_or_else(|_| late()))
        }
    }
}

/// The SRV records of a service and their ports, or else the A and AAAA records with the configured port.
async fn ask(resolver: &Resolver, question: &Question, known: &mut Vec<Target>) -> Result<Peers, Unresolved> {
    // The configuration has checked the form.
    let (host, port) = question.name.rsplit_once(':').unwrap_or((&question.name, "0"));
    let port = port.parse().unwrap_or(0);
    let addresses = host_addresses(resolver, host, port, &question.known);
    if !question.is_service {
        return addresses.await;
    }
    let former = known.clone();
    let targets = look_up_targets(resolver, host, ADDRESSES_MAX, &former);
    tokio::pin!(addresses, targets);
    let (service, early) = if question.seeks_targets {
        tokio::select! {
            biased;
            found = &mut targets => (Some(found), None),
            found = &mut addresses => (None, Some(found)),
        }
    } else {
        // Where there are no addresses there are no targets either, and to ask for them would have that be kept.
        (None, Some(Ok(addresses.as_mut().await?)))
    };
    let service = match service {
        Some(service) => service,
        None if former.is_empty() && matches!(early, Some(Ok(_) | Err(Unresolved::Nothing))) => {
            timeout(SRV_GRACE, targets).await.unwrap_or(Ok(None))
        }
        None => targets.await,
    };
    let failed = match service {
        Ok(Some(Targets { targets, failed, .. })) => {
            let failed = failed.filter(|error| *error != Unresolved::Nothing);
            if !targets.is_empty() {
                *known = targets;
                return Ok(Peers {
                    addresses: known
                        .iter()
                        .flat_map(|target| &target.addresses)
                        .copied()
                        .collect(),
                    failed: failed.map(|error| error.to_string()),
                });
            }
            failed
        }
        Ok(None) => None,
        // Some name servers never answer SRV queries.
        Err(error) => (!former.is_empty()).then_some(error),
    };
    // The configured port must not replace the known ones.
    if let Some(error) = failed.as_ref().filter(|_| !former.is_empty()) {
        return Err(error.clone());
    }
    let found = match early {
        Some(found) => found,
        None => addresses.await,
    };
    let mut found = found.map_err(|error| failed.clone().unwrap_or(error))?;
    found.failed = found.failed.or(failed.map(|error| error.to_string()));
    known.clear();
    Ok(found)
}

async fn host_addresses(
    resolver: &Resolver,
    host: &str,
    port: u16,
    known: &[SocketAddr],
) -> Result<Peers, Unresolved> {
    let known: Vec<IpAddr> = known.iter().map(SocketAddr::ip).collect();
    let found = look_up(resolver, host, &known).await?;
    Ok(Peers {
        addresses: found
            .addresses
            .into_iter()
            .map(|ip| SocketAddr::new(ip, port))
            .collect(),
        failed: found.failed,
    })
}

#[cfg(test)]
mod tests {
    use tokio::net::UdpSocket;
    use tokio::sync::watch;
    use weir_io::resolver::Guise;

    use super::*;

    /// Serves `s.test`, whose SRV targets are `a.test` and `b.test` at port 1. The address of each name ends with its letter.
    /// The queries in `failing` get SERVFAIL: a letter stands for the addresses of a name, and `S` for the SRV records.
    async fn serve(socket: UdpSocket, failing: watch::Receiver<&'static str>) {
        let mut query = [0; 512];
        while let Ok((_, client)) = socket.recv_from(&mut query).await {
            let (letter, kind) = (query[13], query[21]);
            let fails = failing
                .borrow()
                .contains(if kind == 33 { 'S' } else { char::from(letter) });
            let records: Vec<Vec<u8>> = match kind {
                _ if fails => Vec::new(),
                1 => vec![vec![127, 0, 0, letter]],
                33 => [b"\x01a", b"\x01b"]
                    .map(|name| [&[0, 0, 0, 0, 0, 1][..], name, b"\x04test\0"].concat())
                    .into(),
                _ => Vec::new(),
            };
            let head = [
                0x81,
                0x80 + 2 * u8::from(fails),
                0,
                1,
                0,
                records.len() as u8,
                0,
                0,
                0,
                0,
            ];
            let mut response = [&query[..2], &head, &query[12..24]].concat();
            for data in records {
                response.extend([0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 1, 0, data.len() as u8]);
                response.extend(data);
            }
            socket.send_to(&response, client).await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_failed_lookup_removes_no_srv_target_and_is_reported() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let mut names = Names::new(&[socket.local_addr().unwrap()]);
        let (failing, receiver) = watch::channel("");
        tokio::spawn(serve(socket, receiver));
        // The letters and ports of the peers, and whether the answer is complete. While `s` fails, no race decides.
        for (fails, expected) in [
            ("Ss", None),
            ("S", Some(("s2", true))),
            ("as", Some(("b1", false))),
            ("", Some(("a1 b1", true))),
            ("a", Some(("a1 b1", false))),
            ("ab", Some(("a1 b1", false))),
            ("S", None),
        ] {
            failing.send_replace(fails);
            let question = Question {
                index: 0,
                name: "s.test:2".to_owned(),
                is_service: true,
                known: Vec::new(),
                guise: Guise::default(),
                seeks_targets: true,
                time: Duration::from_secs(20),
            };
            let found = names.look_up(question).await.1.ok().map(|mut found| {
                found.addresses.sort_unstable();
                let letters = found.addresses.iter().map(|address| match address.ip() {
                    IpAddr::V4(ip) => format!("{}{}", char::from(ip.octets()[3]), address.port()),
                    IpAddr::V6(ip) => ip.to_string(),
                });
                (letters.collect::<Vec<_>>().join(" "), found.failed.is_none())
            });
            assert_eq!(
                found,
                expected.map(|(peers, is_complete)| (peers.to_owned(), is_complete)),
                "{fails}"
            );
        }
    }
}
