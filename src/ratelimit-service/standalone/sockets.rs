//! Binds the ports of `weir ratelimit`.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::{fmt, io};

use weir_io::sockets;

use super::environment::{Environment, HostPort};
use crate::server::listener::Socket;

/// The sockets of `weir ratelimit`, which are bound but not yet accepting connections.
pub struct Sockets {
    pub(crate) grpc: BoundPort,
    pub(crate) http: BoundPort,
    pub(crate) debug: BoundPort,
    pub(crate) prometheus: Option<BoundPort>,
}

/// The sockets of one address, one for each thread.
pub(crate) struct BoundPort {
    /// The TCP address; `None` for a Unix socket.
    pub(crate) address: Option<SocketAddr>,
    display_address: String,
    pub(crate) sockets: Vec<Socket>,
}

impl Sockets {
    /// Binds every listening address of `environment`. The gRPC port gets one socket for each of the `workers`. This function
    /// blocks.
    ///
    /// # Errors
    /// An address is invalid or in use.
    pub fn bind(environment: &Environment, workers: usize) -> io::Result<Self> {
        let grpc = match &environment.grpc_socket {
            Some(path) => bind_unix(path).map_err(|error| bind_error(path.display(), "GRPC_UDS", &error))?,
            None => bind(&environment.grpc_address, "GRPC_PORT", workers)?,
        };
        let prometheus = environment.prometheus.as_ref().map(|it| &it.address);
        let bind_prometheus = |address| bind(address, "PROMETHEUS_ADDR", 1);
        Ok(Self {
            grpc,
            http: bind(&environment.http_address, "PORT", 1)?,
            debug: bind(&environment.debug_address, "DEBUG_PORT", 1)?,
            prometheus: prometheus.map(bind_prometheus).transpose()?,
        })
    }

    /// Returns the gRPC address, or `None` for a Unix socket.
    #[must_use]
    pub fn grpc_address(&self) -> Option<SocketAddr> {
        self.grpc.address
    }

    /// Returns the first TCP address that takes rate limit calls.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        let address = self.grpc.address.or(self.http.address);
        address.expect("the HTTP port uses TCP")
    }
}

impl fmt::Display for Sockets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [grpc, http, debug] = [&self.grpc, &self.http, &self.debug].map(|port| &port.display_address);
        write!(f, "gRPC {grpc}, HTTP {http}, debug {debug}")?;
        let mut prometheus = self.prometheus.iter();
        prometheus.try_for_each(|bound| write!(f, ", Prometheus {}", bound.display_address))
    }
}

fn bind(endpoint: &HostPort, variable: &str, threads: usize) -> io::Result<BoundPort> {
    let bound = resolve(endpoint).and_then(|address| sockets::bind_per_thread(address, threads));
    let (address, sockets) = bound.map_err(|error| bind_error(endpoint, variable, &error))?;
    Ok(BoundPort {
        address: Some(address),
        display_address: address.to_string(),
        sockets: sockets.into_iter().map(Socket::Tcp).collect(),
    })
}

/// Resolves a listening address as Go does: a wildcard address covers both IP versions, and a name prefers IPv4.
fn resolve(endpoint: &HostPort) -> io::Result<SocketAddr> {
    if matches!(endpoint.host.as_str(), "" | "0.0.0.0" | "::") {
        return Ok(match sockets::check_ip_is_local(Ipv6Addr::UNSPECIFIED.into()) {
            Ok(()) => (Ipv6Addr::UNSPECIFIED, endpoint.port).into(),
            Err(_) => (Ipv4Addr::UNSPECIFIED, endpoint.port).into(),
        });
    }
    let addresses = endpoint.as_tuple().to_socket_addrs()?;
    let address = addresses.min_by_key(SocketAddr::is_ipv6);
    address.ok_or_else(|| io::ErrorKind::AddrNotAvailable.into())
}

fn bind_unix(path: &Path) -> io::Result<BoundPort> {
    // A previous process leaves its socket file behind.
    let is_socket = std::fs::symlink_metadata(path).is_ok_and(|metadata| metadata.file_type().is_socket());
    let is_refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    if is_socket && UnixStream::connect(path).is_err_and(is_refused) {
        std::fs::remove_file(path)?;
    }
    let socket = UnixListener::bind(path)?;
    socket.set_nonblocking(true)?;
    Ok(BoundPort {
        address: None,
        display_address: path.display().to_string(),
        sockets: vec![Socket::Unix(socket)],
    })
}

fn bind_error(address: impl fmt::Display, variable: &str, error: &io::Error) -> io::Error {
    let message = format!("cannot listen on {address} ({variable}): {error}");
    io::Error::new(error.kind(), message)
}
