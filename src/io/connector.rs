//! Opens the TCP connections of Weir's own calls to external services: JWKS, OIDC discovery, OTLP and xDS.
//!
//! Tries every address of a name, and uses the egress proxy of the environment. Proxy credentials never appear in an error.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use http::{HeaderValue, Uri};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tower::ServiceExt as _;

use crate::resolver::{NameServers, look_up};

/// The delay before the next connection attempt starts while the previous one is still pending (RFC 8305 §5).
const HAPPY_EYEBALLS_DELAY: Duration = Duration::from_millis(250);

/// Connects to external services. Callers apply their own timeout.
#[derive(Debug)]
pub struct Connector {
    servers: Mutex<NameServers>,
    proxies: Matcher,
    /// The entries of `NO_PROXY` that name a port, which [`Matcher`] does not support.
    no_proxy_ports: Vec<(u16, String)>,
}

/// A connection for plaintext HTTP requests.
#[derive(Debug)]
pub enum HttpConnection {
    /// A direct connection to the server.
    Direct(TcpStream),
    /// A connection to a proxy, with the `Proxy-Authorization` value, if any. Request targets must be in absolute form.
    Proxied(TcpStream, Option<HeaderValue>),
}

impl Connector {
    /// Creates a connector that uses the proxies set in the process environment. It resolves names with `name_servers`, or with
    /// the system's name servers if the list is empty.
    pub fn new(name_servers: &[SocketAddr]) -> Self {
        Self::with_environment(name_servers, |name| std::env::var(name).ok())
    }

    fn with_environment(name_servers: &[SocketAddr], variable: impl Fn(&str) -> Option<String>) -> Self {
        let value = |name: &str| {
            let mut values = [name, &name.to_lowercase()].map(&variable).into_iter().flatten();
            values.find(|value| !value.is_empty()).unwrap_or_default()
        };
        let (mut exempt, mut exempt_ports) = (Vec::new(), Vec::new());
        let no_proxy = value("NO_PROXY");
        for entry in no_proxy.split([',', ' ']).filter(|entry| !entry.is_empty()) {
            match parse_no_proxy(entry) {
                (host, Some(port)) => exempt_ports.push((port, host.to_owned())),
                (host, None) => exempt.push(host.to_owned()),
            }
        }
        let proxies = Matcher::builder()
            .http(encode_credentials(&value("HTTP_PROXY")))
            .https(encode_credentials(&value("HTTPS_PROXY")))
            .no(exempt.join(","));
        Self {
            servers: Mutex::new(NameServers::new(name_servers, None)),
            proxies: proxies.build_lossy(),
            no_proxy_ports: exempt_ports,
        }
    }

    /// Connects without a proxy. `host` is a name, or an address without brackets.
    ///
    /// # Errors
    /// The name cannot be resolved, or no address accepts the connection.
    pub async fn connect_direct(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        let servers = || self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        let resolver = servers().resolver();
        let found = look_up(&resolver, host, &[]).await;
        let found =
            found.map_err(|error| io::Error::other(format!("DNS lookup of `{host}` failed: {error}")))?;
        race_connections(interleave_families(&found.addresses).map(|ip| SocketAddr::new(ip, port))).await
    }

    /// Connects through a CONNECT tunnel if `HTTPS_PROXY` applies to `host`, and otherwise directly.
    ///
    /// # Errors
    /// The server or the proxy is unreachable, or the proxy rejects the tunnel.
    pub async fn connect_tunneled(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        let Some((target, proxy)) = self.proxy_for("https", host, port) else {
            return self.connect_direct(host, port).await;
        };
        let failed = |error: &dyn std::fmt::Display| proxy_error("HTTPS_PROXY", &proxy, error);
        let stream = self.connect_to_proxy(&proxy).await;
        let mut stream = Some(stream.map_err(|error| failed(&error))?);
        let connected = tower::service_fn(move |_| {
            let stream = stream.take().map(TokioIo::new);
            std::future::ready(stream.ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected)))
        });
        let mut tunnel = Tunnel::new(proxy.uri().clone(), connected);
        if let Some(credentials) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        let stream = tunnel.oneshot(target).await.map_err(|error| failed(&error))?;
        Ok(stream.into_inner())
    }

    /// Connects to `HTTP_PROXY` if it applies to `host`, and otherwise directly.
    ///
    /// # Errors
    /// The server or the proxy is unreachable.
    pub async fn connect_http(&self, host: &str, port: u16) -> io::Result<HttpConnection> {
        let Some((_, proxy)) = self.proxy_for("http", host, port) else {
            return self.connect_direct(host, port).await.map(HttpConnection::Direct);
        };
        let stream = self.connect_to_proxy(&proxy).await;
        let stream = stream.map_err(|error| proxy_error("HTTP_PROXY", &proxy, &error))?;
        Ok(HttpConnection::Proxied(stream, proxy.basic_auth().cloned()))
    }

    /// Returns the URL of the server and its proxy. As in Go, loopback addresses are never proxied.
    fn proxy_for(&self, scheme: &str, host: &str, port: u16) -> Option<(Uri, Intercept)> {
        let authority = match host.parse::<IpAddr>() {
            Ok(ip) if ip.is_loopback() => return None,
            Ok(ip) => SocketAddr::new(ip, port).to_string(),
            Err(_) if host.eq_ignore_ascii_case("localhost") => return None,
            Err(_) => format!("{host}:{port}"),
        };
        let target = format!("{scheme}://{authority}").parse().ok()?;
        let proxy = self.proxies.intercept(&target)?;
        let is_exempt = self.no_proxy_ports.iter().any(|(exempt_port, host)| {
            let matcher = || {
                Matcher::builder()
                    .all(proxy.uri().to_string())
                    .no(host)
                    .build_lossy()
            };
            *exempt_port == port && matcher().intercept(&target).is_none()
        });
        (!is_exempt).then_some((target, proxy))
    }

    async fn connect_to_proxy(&self, proxy: &Intercept) -> io::Result<TcpStream> {
        let uri = proxy.uri();
        if uri.scheme_str() != Some("http") {
            return Err(io::Error::other("only `http://` proxies are supported"));
        }
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        self.connect_direct(host, uri.port_u16().unwrap_or(80)).await
    }
}

/// Splits an entry of `NO_PROXY` into a host pattern for [`Matcher`] and a port. As in Go, `*.NAME` and `HOST:PORT` are valid.
fn parse_no_proxy(entry: &str) -> (&str, Option<u16>) {
    let split = entry.rsplit_once(':');
    let (host, port) = match split.map(|(host, port)| (host, port.parse().ok())) {
        Some((host, port @ Some(_))) if host.ends_with(']') || !host.contains(':') => (host, port),
        _ => (entry, None),
    };
    let host = host.strip_prefix("*.").unwrap_or(host);
    (host.trim_matches(['[', ']']).trim_end_matches('.'), port)
}

/// Percent-encodes the credentials in the proxy `url`. With an unescaped `/` or `#` in them, the password would be parsed as
/// the host and appear in error messages.
fn encode_credentials(url: &str) -> String {
    let start = url.find("://").map_or(0, |index| index + "://".len());
    let Some((credentials, host)) = url[start..].rsplit_once('@') else {
        return url.to_owned();
    };
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"%:".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    let encoded: String = credentials.bytes().map(encode).collect();
    format!("{}{encoded}@{host}", &url[..start])
}

/// Returns an error that names the proxy. This leaks nothing, because the URI of an [`Intercept`] has no credentials.
fn proxy_error(variable: &str, proxy: &Intercept, error: &dyn std::fmt::Display) -> io::Error {
    io::Error::other(format!("proxy {} (from {variable}): {error}", proxy.uri()))
}

/// Alternates between the address families (RFC 8305 §4).
fn interleave_families(addresses: &[IpAddr]) -> impl Iterator<Item = IpAddr> + use<> {
    let (v4, v6): (Vec<_>, Vec<_>) = addresses.iter().copied().partition(IpAddr::is_ipv4);
    (0..v4.len().max(v6.len()))
        .flat_map(move |index| [v4.get(index).copied(), v6.get(index).copied()])
        .flatten()
}

/// Connects to `addresses` in order, and returns the first connection that succeeds. The next attempt starts when an attempt
/// fails, or after [`HAPPY_EYEBALLS_DELAY`].
async fn race_connections(mut addresses: impl Iterator<Item = SocketAddr>) -> io::Result<TcpStream> {
    let (mut attempts, mut first_error) = (JoinSet::new(), None);
    loop {
        if let Some(address) = addresses.next() {
            attempts.spawn(async move {
                let stream = TcpStream::connect(address).await;
                stream.map_err(|error| io::Error::new(error.kind(), format!("{address}: {error}")))
            });
        }
        match tokio::time::timeout(HAPPY_EYEBALLS_DELAY, attempts.join_next()).await {
            Ok(Some(attempt)) => match attempt? {
                Ok(stream) => return stream.set_nodelay(true).map(|()| stream),
                Err(error) => first_error = first_error.or(Some(error)),
            },
            Ok(None) => return Err(first_error.unwrap_or_else(|| io::ErrorKind::NotFound.into())),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    fn build_connector(variables: &[(&str, &str)]) -> Connector {
        let value = |name: &str| {
            variables
                .iter()
                .find(|(key, _)| *key == name)
                .map(|(_, value)| (*value).to_owned())
        };
        Connector::with_environment(&[], value)
    }

    fn bound_socket() -> TcpSocket {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        socket
    }

    #[tokio::test]
    async fn addresses_that_refuse_or_drop_connections_are_passed_over() {
        let (refusing, full, working) = (
            bound_socket(),
            bound_socket().listen(0).unwrap(),
            bound_socket().listen(1).unwrap(),
        );
        let addresses = [refusing.local_addr(), full.local_addr(), working.local_addr()].map(Result::unwrap);
        // Linux ignores further SYNs once the backlog is full.
        let _queued = TcpStream::connect(addresses[1]).await.unwrap();
        assert_eq!(
            race_connections(addresses.into_iter())
                .await
                .unwrap()
                .peer_addr()
                .unwrap(),
            addresses[2]
        );
        let error = race_connections(addresses.into_iter().take(1)).await.unwrap_err();
        assert!(
            error.to_string().starts_with(&addresses[0].to_string()),
            "{error}"
        );
    }

    #[test]
    fn no_proxy_and_loopback_bypass_the_proxy() {
        let connector = build_connector(&[
            ("HTTPS_PROXY", ""),
            ("https_proxy", "proxy.test:3128"),
            ("NO_PROXY", ".svc, corp.test,10.0.0.0/8"),
        ]);
        for host in ["id.test", "notcorp.test", "192.0.2.1", "2001:db8::1"] {
            assert!(connector.proxy_for("https", host, 443).is_some(), "{host}");
            assert!(connector.proxy_for("http", host, 80).is_none(), "{host}");
        }
        for host in [
            "kubernetes.default.svc",
            "id.corp.test",
            "10.1.2.3",
            "localhost",
            "127.0.0.1",
            "::1",
        ] {
            assert!(connector.proxy_for("https", host, 443).is_none(), "{host}");
        }
    }

    #[test]
    fn no_proxy_accepts_wildcards_ports_and_spaces() {
        let exempt = "*.a.test b.test., c.test:8443,192.0.2.1:8443,[2001:db8::1]:8443,2001:db8::2";
        let connector = build_connector(&[("HTTPS_PROXY", "proxy.test:3128"), ("NO_PROXY", exempt)]);
        for (hosts, expected) in [
            (["id.a.test", "b.test", "2001:db8::2"], [false, false]),
            (["id.c.test", "192.0.2.1", "2001:db8::1"], [true, false]),
            (["nota.test", "192.0.2.2", "2001:db8::3"], [true, true]),
        ] {
            for host in hosts {
                let is_proxied = [443, 8443].map(|port| connector.proxy_for("https", host, port).is_some());
                assert_eq!(is_proxied, expected, "{host}");
            }
        }
    }

    #[test]
    fn a_proxy_password_needs_no_percent_encoding() {
        for url in [
            "http://ann:a#/@b@proxy.test:3128",
            "ann:a%23%2F%40b@proxy.test:3128",
        ] {
            let (_, proxy) = build_connector(&[("HTTPS_PROXY", url)])
                .proxy_for("https", "id.test", 443)
                .unwrap();
            assert_eq!(proxy.uri(), "http://proxy.test:3128/");
            assert_eq!(proxy.basic_auth().unwrap(), "Basic YW5uOmEjL0Bi");
        }
    }

    #[tokio::test]
    async fn a_tunnel_carries_the_credentials_and_errors_do_not() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://ann:hush@{}", listener.local_addr().unwrap());
        let connector = build_connector(&[("HTTPS_PROXY", &url)]);
        for status in [200, 407] {
            let proxy = async {
                let (mut stream, mut request) = (listener.accept().await.unwrap().0, Vec::new());
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await.unwrap());
                }
                stream
                    .write_all(format!("HTTP/1.1 {status} X\r\n\r\n").as_bytes())
                    .await
                    .unwrap();
                String::from_utf8(request).unwrap()
            };
            let (request, connected) = tokio::join!(proxy, connector.connect_tunneled("id.test", 8443));
            assert!(
                request.starts_with("CONNECT id.test:8443 ") && request.contains("Basic YW5uOmh1c2g="),
                "{request}"
            );
            let error = connected.err().map(|error| error.to_string());
            assert_eq!(error.is_none(), status == 200);
            assert!(error.is_none_or(|text| text.contains("HTTPS_PROXY") && !text.contains("hush")));
        }
    }
}
