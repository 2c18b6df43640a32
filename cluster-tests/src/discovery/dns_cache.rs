//! A DNS cache that behaves like CoreDNS with `cache 30`, the setting of managed clusters.
//!
//! It caches positive and negative responses by lowercase name, type, and the DO and CD flags of the query. It supports only UDP.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::net::UdpSocket;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::gossip::sender::DATAGRAM_BYTES_MAX;

/// The time for which positive and negative responses are cached.
const CACHE_TTL: Duration = Duration::from_secs(30);
/// The maximum wait for the upstream name server.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// The size of a DNS message header (RFC 1035, section 4.1.1).
const HEADER_BYTES: usize = 12;

/// A running DNS cache. Dropping it stops it.
#[derive(Debug)]
pub(crate) struct DnsCache {
    task: JoinHandle<()>,
}

/// The parts of a query that select a cached response.
#[derive(Debug, PartialEq, Eq, Hash)]
struct CacheKey {
    /// The name, type and class in wire format.
    question: Vec<u8>,
    dnssec_ok: bool,
    checking_disabled: bool,
}

impl DnsCache {
    /// Listens at `address`, and forwards cache misses to `server`.
    ///
    /// # Panics
    /// The address is in use.
    pub(crate) async fn start(address: SocketAddr, server: SocketAddr) -> Self {
        let socket = UdpSocket::bind(address).await.expect("the address is free");
        let task = tokio::spawn(async move { serve(&socket, server).await });
        Self { task }
    }
}

impl Drop for DnsCache {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve(socket: &UdpSocket, server: SocketAddr) {
    let mut cache: HashMap<CacheKey, (Instant, Vec<u8>)> = HashMap::new();
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        // An error here stems from an earlier response to a pod that has stopped.
        let Ok((length, client)) = socket.recv_from(&mut buffer).await else {
            continue;
        };
        let query = &buffer[..length];
        let Some(key) = CacheKey::parse(query) else {
            continue;
        };
        let fresh = cache.get(&key).filter(|(since, _)| since.elapsed() < CACHE_TTL);
        let mut response = match fresh {
            Some((_, response)) => response.clone(),
            None => match timeout(QUERY_TIMEOUT, forward(query, server)).await {
                Ok(Ok(response)) => {
                    cache.insert(key, (Instant::now(), response.clone()));
                    response
                }
                _ => continue,
            },
        };
        response[..2].copy_from_slice(&query[..2]);
        let _ = socket.send_to(&response, client).await;
    }
}

async fn forward(query: &[u8], server: SocketAddr) -> std::io::Result<Vec<u8>> {
    let socket = UdpSocket::bind((server.ip(), 0)).await?;
    socket.send_to(query, server).await?;
    let mut response = vec![0; DATAGRAM_BYTES_MAX];
    let length = socket.recv(&mut response).await?;
    response.truncate(length);
    Ok(response)
}

impl CacheKey {
    /// Returns the cache key of a query with one question.
    fn parse(query: &[u8]) -> Option<Self> {
        let (header, rest) = query.split_at_checked(HEADER_BYTES)?;
        let mut name = 0;
        while *rest.get(name)? != 0 {
            name += 1 + usize::from(rest[name]);
        }
        let (question, others) = rest.split_at_checked(name + 5)?;
        // An OPT record may follow (RFC 6891, 6.1.2): one byte for the root name, two for the type, two for the class, two for
        // the codes, and then the flags, of which DO is the first.
        let dnssec_ok = others.get(7).is_some_and(|flags| flags & 0x80 != 0);
        Some(Self {
            question: question.to_ascii_lowercase(),
            dnssec_ok,
            checking_disabled: header[3] & 0x10 != 0,
        })
    }
}
