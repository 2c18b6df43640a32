//! Binds the listening sockets, and keeps them across reloads.
//!
//! A listener whose address is unchanged keeps its sockets and its clients. New listeners are bound before their
//! configuration becomes active. The workers close removed ones.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use thiserror::Error;
use weir_config::{ListenerConfig, addresses_conflict};
use weir_io::sockets;

/// A bound listening address, with one socket per worker.
pub(crate) struct BoundListener {
    /// The address as configured, in which port 0 is not resolved.
    configured_address: SocketAddr,
    address: SocketAddr,
    /// The socket of each worker, until the worker takes it.
    sockets: Mutex<Vec<Option<TcpListener>>>,
}

/// A failure to bind a listening address.
#[derive(Debug, Error)]
#[error("cannot listen on {address}: {error}")]
pub(crate) struct BindError {
    pub(crate) address: SocketAddr,
    pub(crate) error: io::Error,
}

/// All listeners that may have an open socket.
#[derive(Default)]
pub(crate) struct ListenerSet(Mutex<Vec<Weak<BoundListener>>>);

impl BoundListener {
    /// Returns the bound address, with the port that the system assigned.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Takes the socket of `worker`. Returns `None` if it was already taken, or the listener is closed.
    pub(crate) fn take_socket(&self, worker: usize) -> Option<TcpListener> {
        let mut sockets = self.sockets.lock().unwrap_or_else(PoisonError::into_inner);
        sockets.get_mut(worker)?.take()
    }

    /// Closes the sockets that no worker has taken.
    pub(crate) fn close(&self) {
        let mut sockets = self.sockets.lock().unwrap_or_else(PoisonError::into_inner);
        sockets.clear();
    }
}

impl ListenerSet {
    /// Returns the listeners of a configuration, in order. Reuses the previous listeners whose address is unchanged, and binds
    /// the others with one socket per worker.
    ///
    /// # Errors
    /// An address cannot be bound, or another program listens on it. The previous listeners are unaffected.
    pub(crate) fn reconcile(
        &self,
        previous: &[Arc<BoundListener>],
        listeners: &[ListenerConfig],
        workers: usize,
    ) -> Result<Vec<Arc<BoundListener>>, BindError> {
        let mut previous: Vec<_> = previous.iter().collect();
        let keep = |listener: &ListenerConfig| {
            let address = listener.address;
            let index = previous.iter().position(|it| it.configured_address == address)?;
            Some(Arc::clone(previous.remove(index)))
        };
        let kept: Vec<_> = listeners.iter().map(keep).collect();
        let bind = |listener: &ListenerConfig| self.bind(listener.address, workers);
        let listeners = kept.into_iter().zip(listeners);
        listeners
            .map(|(kept, new)| kept.map_or_else(|| bind(new), Ok))
            .collect()
    }

    fn bind(&self, configured: SocketAddr, workers: usize) -> Result<Arc<BoundListener>, BindError> {
        let bound = sockets::bind_per_thread(configured, workers).or_else(|error| {
            // The conflict may be with a listener of this process: one on a wider or narrower address, or one that is about to
            // close.
            if error.kind() == io::ErrorKind::AddrInUse && self.conflicts_with(configured) {
                sockets::bind_overlapping(configured, workers)
            } else {
                Err(error)
            }
        });
        let (address, sockets) = bound.map_err(|error| BindError {
            address: configured,
            error,
        })?;
        let listening = Arc::new(BoundListener {
            configured_address: configured,
            address,
            sockets: Mutex::new(sockets.into_iter().map(Some).collect()),
        });
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.retain(|one| one.strong_count() > 0);
        known.push(Arc::downgrade(&listening));
        Ok(listening)
    }

    fn conflicts_with(&self, address: SocketAddr) -> bool {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut known = known.iter().filter_map(Weak::upgrade);
        known.any(|one| addresses_conflict(one.address, address))
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    fn build_listener_configs(addresses: &[SocketAddr]) -> Vec<ListenerConfig> {
        addresses.iter().copied().map(ListenerConfig::from).collect()
    }

    /// Returns the loopback and the wildcard address with the same unused port, and a socket that keeps the kernel from assigning
    /// that port to another test. The socket does not listen, so a listener can still bind the port by its number.
    fn reserve_addresses() -> ([SocketAddr; 2], TcpSocket) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind(([0, 0, 0, 0], 0).into()).unwrap();
        let port = socket.local_addr().unwrap().port();
        (
            [([127, 0, 0, 1], port).into(), ([0, 0, 0, 0], port).into()],
            socket,
        )
    }

    #[test]
    fn a_listener_with_an_unchanged_address_is_reused_at_any_position() {
        let bound = ListenerSet::default();
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let ([one, _], _reserved) = reserve_addresses();
        let first = bound
            .reconcile(&[], &build_listener_configs(&[one, any, any]), 2)
            .unwrap();
        assert_eq!(first[0].address(), one);
        assert_ne!(first[1].address(), first[2].address());
        let second = bound
            .reconcile(&first, &build_listener_configs(&[any, one]), 2)
            .unwrap();
        assert!(Arc::ptr_eq(&second[0], &first[1]) && Arc::ptr_eq(&second[1], &first[0]));
    }

    #[test]
    fn an_address_in_use_is_named_unless_this_process_itself_has_a_part_of_it() {
        let bound = ListenerSet::default();
        let ([narrow, wide], _reserved) = reserve_addresses();
        let first = bound
            .reconcile(&[], &build_listener_configs(&[narrow]), 2)
            .unwrap();
        let second = bound
            .reconcile(&first, &build_listener_configs(&[wide]), 2)
            .unwrap();
        drop(first);
        let third = bound
            .reconcile(&second, &build_listener_configs(&[narrow]), 2)
            .unwrap();
        let stranger = ListenerSet::default();
        let refused = stranger
            .reconcile(&[], &build_listener_configs(&[narrow]), 2)
            .err()
            .unwrap();
        assert!(
            refused
                .to_string()
                .starts_with(&format!("cannot listen on {narrow}: ")),
            "{refused}"
        );
        drop((second, third));
        stranger
            .reconcile(&[], &build_listener_configs(&[narrow]), 2)
            .unwrap();
    }

    #[test]
    fn each_worker_takes_its_socket_once_and_none_of_a_closed_listener() {
        let bound = ListenerSet::default();
        let any = build_listener_configs(&[([127, 0, 0, 1], 0).into()]);
        let listening = bound.reconcile(&[], &any, 2).unwrap().remove(0);
        assert!(
            listening.take_socket(1).is_some()
                && listening.take_socket(1).is_none()
                && listening.take_socket(2).is_none()
        );
        listening.close();
        assert!(listening.take_socket(0).is_none());
        std::net::TcpStream::connect(listening.address()).unwrap_err();
    }
}
