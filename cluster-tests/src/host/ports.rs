//! Free ports that stay free while a node is down.
//!
//! A node that restarts comes back to its addresses, so port 0 is not enough: the kernel could hand the
//! port to somebody else meanwhile. Ports below the kernel's ephemeral range are handed to nobody.

use std::collections::HashSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU16, Ordering};

/// Below 32,768, where Linux starts its ephemeral ports, and above what services usually listen on.
const FIRST_PORT: u16 = 12_000;
const PORT_COUNT: u16 = 20_000;

static NEXT_OFFSET: AtomicU16 = AtomicU16::new(0);

/// A loopback address whose port was free for TCP and UDP a moment ago, and that this process gives to
/// nobody else. Other processes start their search elsewhere.
///
/// # Panics
/// None is free.
#[must_use]
pub fn reserve() -> SocketAddr {
    let in_use = in_use();
    let start = std::process::id().wrapping_mul(7919) % u32::from(PORT_COUNT);
    for _ in 0..PORT_COUNT {
        let step = u32::from(NEXT_OFFSET.fetch_add(1, Ordering::Relaxed));
        let offset = u16::try_from((start + step) % u32::from(PORT_COUNT)).expect("below COUNT, a u16");
        let port = FIRST_PORT + offset;
        if !in_use.contains(&port) {
            return SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        }
    }
    panic!("none of {PORT_COUNT} ports from {FIRST_PORT} is free");
}

/// The ports that have a socket, by what the kernel lists. To bind one for a try would keep it from its node now and then:
/// a process that another thread starts meanwhile holds the socket as well until it runs its program.
fn in_use() -> HashSet<u16> {
    let mut ports = HashSet::new();
    for protocol in ["tcp", "tcp6", "udp", "udp6"] {
        // Without IPv6 there are only two.
        let sockets = fs::read_to_string(format!("/proc/net/{protocol}")).unwrap_or_default();
        let addresses = sockets.lines().filter_map(|line| line.split_whitespace().nth(1));
        let local = addresses.filter_map(|address| u16::from_str_radix(address.rsplit_once(':')?.1, 16).ok());
        ports.extend(local);
    }
    ports
}
