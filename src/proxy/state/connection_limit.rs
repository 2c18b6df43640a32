//! Limits the number of connections per client address.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, PoisonError};

/// The number of open connections of each client, across all workers. It is locked once per connection, never per request.
pub(crate) struct ClientConnectionLimit {
    counts: Mutex<HashMap<IpAddr, usize>>,
    per_client_max: usize,
}

/// A permit for one client connection, which is counted until this is dropped.
pub(crate) struct ClientPermit {
    limit: Arc<ClientConnectionLimit>,
    client: IpAddr,
}

impl ClientConnectionLimit {
    /// Creates a limit of `max` connections per client. Returns `None` if there is no limit.
    pub(crate) fn new(max: Option<usize>) -> Option<Arc<Self>> {
        let (max, counts) = (max?, Mutex::default());
        Some(Arc::new(Self {
            counts,
            per_client_max: max,
        }))
    }

    /// Counts a connection from `address`, or returns `None` if the client is at its limit. An IPv6 /64 counts as one client.
    pub(crate) fn try_acquire(self: &Arc<Self>, address: IpAddr) -> Option<ClientPermit> {
        let client = match address {
            IpAddr::V4(_) => address,
            IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & (u128::MAX << 64))),
        };
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(client).or_default();
        if *count >= self.per_client_max {
            return None;
        }
        *count += 1;
        let slots = Arc::clone(self);
        Some(ClientPermit { limit: slots, client })
    }
}

impl Drop for ClientPermit {
    fn drop(&mut self) {
        let mut counts = self.limit.counts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Entry::Occupied(mut count) = counts.entry(self.client) {
            *count.get_mut() = count.get().saturating_sub(1);
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_has_its_connections_and_no_more_and_an_ipv6_client_is_its_network() {
        let slots = ClientConnectionLimit::new(Some(2)).unwrap();
        let take = |address: &str| slots.try_acquire(address.parse().unwrap());
        let first = take("192.0.2.1");
        let _second = take("192.0.2.1");
        assert!(first.is_some() && take("192.0.2.1").is_none() && take("192.0.2.2").is_some());
        drop(first);
        assert!(take("192.0.2.1").is_some());
        let _both = (take("2001:db8::1"), take("2001:db8::2"));
        assert!(take("2001:db8::3").is_none() && take("2001:db8:0:1::1").is_some());
        drop(_both);
        assert_eq!(slots.counts.lock().unwrap().len(), 1);
    }
}
