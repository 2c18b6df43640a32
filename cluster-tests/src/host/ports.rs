//! Reserves ports that stay free while a node is down.
//!
//! A restarted node reuses its addresses, so port 0 is not enough: the kernel could assign the port to another socket in the
//! meantime. It never assigns ports below its ephemeral range.

use std::collections::HashSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The start of the port range, which lies below Linux's ephemeral ports (from 32,768) and above the usual service ports.
const FIRST_PORT: u16 = 12_000;
const PORT_COUNT: u16 = 20_000;

/// How long a list of the ports in use is reused. A starting node takes about as long to bind its reserved port.
const PORT_LIST_LIFETIME: Duration = Duration::from_secs(1);

static NEXT_PORT_OFFSET: AtomicU16 = AtomicU16::new(0);

type Ports = Arc<HashSet<u16>>;

/// Returns a loopback address whose port was just free for TCP and UDP, and that this process returns only once. Other
/// processes start their search at a different offset.
///
/// # Panics
/// No port is free.
#[must_use]
pub fn reserve_port() -> SocketAddr {
    let ports_in_use = recent_ports_in_use();
    let start = std::process::id().wrapping_mul(7919) % u32::from(PORT_COUNT);
    for _ in 0..PORT_COUNT {
        let step = u32::from(NEXT_PORT_OFFSET.fetch_add(1, Ordering::Relaxed));
        let offset = u16::try_from((start + step) % u32::from(PORT_COUNT)).expect("below COUNT, a u16");
        let port = FIRST_PORT + offset;
        if !ports_in_use.contains(&port) {
            return SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        }
    }
    panic!("none of {PORT_COUNT} ports from {FIRST_PORT} is free");
}

/// Returns a recent result of [`ports_in_use`]. That call blocks the runtime, and is slow while the connections of
/// earlier tests are in `TIME_WAIT`.
fn recent_ports_in_use() -> Ports {
    static RECENT: Mutex<Option<(Ports, Instant)>> = Mutex::new(None);
    let mut recent = RECENT.lock().unwrap_or_else(PoisonError::into_inner);
    recent.take_if(|(_, read_at)| read_at.elapsed() > PORT_LIST_LIFETIME);
    let (ports, _) = recent.get_or_insert_with(|| (Arc::new(ports_in_use()), Instant::now()));
    Arc::clone(ports)
}

/// Returns the ports of all sockets that the kernel lists.
///
/// Testing a port by binding it would be unreliable. If another thread forks at that moment, the child process holds the socket
/// until it calls `exec`, and the node's own bind could fail.
fn ports_in_use() -> HashSet<u16> {
    let mut ports = HashSet::new();
    for protocol in ["tcp", "tcp6", "udp", "udp6"] {
        // Without IPv6, only two of these files exist.
        let sockets = fs::read_to_string(format!("/proc/net/{protocol}")).unwrap_or_default();
        let addresses = sockets.lines().filter_map(|line| line.split_whitespace().nth(1));
        let local = addresses.filter_map(|address| u16::from_str_radix(address.rsplit_once(':')?.1, 16).ok());
        ports.extend(local);
    }
    ports
}
