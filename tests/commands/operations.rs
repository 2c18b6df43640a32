//! Runs the example of `docs/operations.md` as a process. Tests readiness, reloads, graceful shutdown, and the effect of the
//! environment.

#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "a test of a process: it waits by a real clock, and ends where a step fails"
)]

mod access;
mod limits;
mod memory;
#[path = "operations/output.rs"]
mod output;

use std::fs;
use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tempfile::NamedTempFile;
use tokio_rustls::rustls::crypto::ring::default_provider;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

const EXAMPLE: &str = include_str!("../../docs/examples/operations.yaml");
/// The timeout that fails a test if a node hangs. It is far longer than any step takes.
const PATIENCE: Duration = Duration::from_secs(60);

/// Starts a server that answers every request with `ok`. `secure` wraps each accepted connection, for example in TLS.
fn upstream<S: Read + Write>(secure: impl Fn(TcpStream) -> S + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten().map(secure) {
            let mut head = [0; 4096];
            // One read is enough: a short request head arrives at once over loopback, and any remainder is not needed.
            let _ = stream.read(&mut head);
            let answer = b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok";
            let _ = stream.write_all(answer);
        }
    });
    address
}

fn authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Starts a TLS server that answers every request with `ok`. Its certificate is signed by `issuer`.
fn secure_upstream(issuer: &CertifiedIssuer<'_, KeyPair>) -> SocketAddr {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let certificate = params.signed_by(&key, issuer).unwrap();
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key);
    let config = Arc::new(config.unwrap());
    upstream(move |stream| StreamOwned::new(ServerConnection::new(Arc::clone(&config)).unwrap(), stream))
}

/// A running `weir` process, by default with the example configuration.
struct Node {
    process: Child,
    file: NamedTempFile,
    yaml: String,
    listen: SocketAddr,
    admin: SocketAddr,
    log: Receiver<String>,
}

impl Node {
    fn start() -> Self {
        Self::before(&format!("http://{}", upstream(|stream| stream)), &[])
    }

    /// Starts the example with `target` as its upstream. The process gets only the environment variables in `variables`.
    fn before(target: &str, variables: &[(&str, &Path)]) -> Self {
        let yaml = EXAMPLE
            .replace("127.0.0.1:8000", "127.0.0.1:0")
            .replace("127.0.0.1:8001", "127.0.0.1:0")
            .replace("http://127.0.0.1:9000", target);
        Self::with(yaml, variables)
    }

    /// Starts a node with the configuration `yaml`.
    fn with(yaml: String, variables: &[(&str, &Path)]) -> Self {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, &yaml).unwrap();
        let mut process = Command::new(env!("CARGO_BIN_EXE_weir"))
            .args(["run", "--gossip", "127.0.0.1:0", "--config"])
            .arg(file.path())
            .env_clear()
            .envs(variables.iter().copied())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary was built with this test");
        let mut announced = String::new();
        let mut stdout = BufReader::new(process.stdout.take().unwrap());
        stdout.read_line(&mut announced).unwrap();
        let address = |label: &str| {
            let rest = announced.split_once(label).map(|(_, rest)| rest);
            let text = rest.and_then(|rest| rest.split(',').next());
            let address = text.and_then(|text| text.trim().parse().ok());
            address.unwrap_or_else(|| panic!("no address after `{label}` in `{announced}`"))
        };
        let (listen, admin) = (address("listening on http://"), address("admin http://"));
        let (lines, log) = channel();
        let stderr = BufReader::new(process.stderr.take().unwrap());
        thread::spawn(move || {
            // Stop reading and close the pipe once the receiver of the lines is dropped.
            let mut read = stderr.lines().map_while(Result::ok);
            while read.next().is_some_and(|line| lines.send(line).is_ok()) {}
        });
        Self {
            process,
            file,
            yaml,
            listen,
            admin,
            log,
        }
    }

    /// The response to a GET of `path` at `address`.
    fn get(address: SocketAddr, path: &str) -> String {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        write!(
            stream,
            "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
        )
        .unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    /// Waits until the node reports that it is ready, as a load balancer would.
    fn becomes_ready(&self) {
        let deadline = Instant::now() + PATIENCE;
        while !Self::get(self.admin, "/readyz").starts_with("HTTP/1.1 200 ") {
            assert!(Instant::now() < deadline, "never ready");
            thread::sleep(Duration::from_millis(10));
        }
    }

    fn signal(&self, name: &str) {
        let command = format!("kill -{name} {}", self.process.id());
        assert!(
            Command::new("sh")
                .args(["-c", &command])
                .status()
                .unwrap()
                .success()
        );
    }

    /// Replaces the configuration file with `yaml`, and makes the node reload it.
    fn reload(&self, yaml: &str) {
        fs::write(&self.file, yaml).unwrap();
        self.signal("HUP");
    }

    /// The next line of the log that has `text` in its message.
    fn logged(&self, text: &str) -> serde_json::Value {
        loop {
            let line = self
                .log
                .recv_timeout(PATIENCE)
                .unwrap_or_else(|_| panic!("never logged: {text}"));
            let entry: serde_json::Value = serde_json::from_str(&line).expect("the log is JSON");
            if line.contains(text) {
                return entry;
            }
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn the_example_is_ready_reloads_and_stops_in_order() {
    let mut node = Node::start();
    let answers = |of: u32| {
        let response = Node::get(node.listen, "/");
        assert!(
            response.starts_with("HTTP/1.1 200 ") && response.ends_with("\r\n\r\nok"),
            "{response}"
        );
        let limit = format!("x-ratelimit-limit-minute: {of}\r\n");
        assert!(response.to_ascii_lowercase().contains(&limit), "{response}");
    };
    node.becomes_ready();
    answers(100);

    node.reload(&node.yaml.replace("100/minute", "50/minute"));
    node.logged("configuration reloaded");
    answers(50);
    node.reload(&node.yaml.replace("rules:", "rulez:"));
    node.logged("configuration reload failed");
    answers(50);
    let metrics = Node::get(node.admin, "/metrics");
    for outcome in ["applied", "refused"] {
        let line = format!("weir_config_reloads_total{{outcome=\"{outcome}\"}} 1\n");
        assert!(metrics.contains(&line), "no {line} in {metrics}");
    }

    node.signal("TERM");
    node.logged("stopped");
    assert_eq!(node.process.wait().unwrap().code(), Some(0));
}

#[test]
fn a_log_that_nobody_reads_any_more_costs_lines_and_nothing_else() {
    let mut node = Node::start();
    node.becomes_ready();
    node.log = channel().1;
    let reloads = |count: u32| {
        let line = format!("weir_config_reloads_total{{outcome=\"applied\"}} {count}\n");
        let deadline = Instant::now() + PATIENCE;
        while !Node::get(node.admin, "/metrics").contains(&line) {
            assert!(Instant::now() < deadline, "never: {line}");
            thread::sleep(Duration::from_millis(10));
        }
    };
    for count in 1..=4 {
        node.reload(&node.yaml);
        reloads(count);
    }
    assert!(Node::get(node.listen, "/").starts_with("HTTP/1.1 200 "));
    assert!(Node::get(node.admin, "/readyz").starts_with("HTTP/1.1 200 "));
}

#[test]
fn log_level_trace_logs_json_at_debug_level() {
    let target = format!("http://{}", upstream(|stream| stream));
    let mut node = Node::before(&target, &[("WEIR_LOG", Path::new("trace"))]);
    node.becomes_ready();
    assert!(Node::get(node.listen, "/").starts_with("HTTP/1.1 200 "));
    node.signal("TERM");
    assert_eq!(node.process.wait().unwrap().code(), Some(0));
    let levels: Vec<_> = node
        .log
        .iter()
        .map(|line| {
            let entry: serde_json::Value =
                serde_json::from_str(&line).unwrap_or_else(|_| panic!("not JSON: {line}"));
            entry["level"].as_str().unwrap().to_owned()
        })
        .collect();
    assert!(levels.iter().any(|level| level == "DEBUG"), "{levels:?}");
    assert!(levels.iter().all(|level| level != "TRACE"), "{levels:?}");
}

/// The example has no `ca_file`, so the node trusts the system's CAs, which it reads from the file in `SSL_CERT_FILE`.
#[test]
fn a_secure_upstream_has_to_prove_itself_to_whom_the_system_trusts() {
    let (known, stranger) = (authority(), authority());
    let target = format!("https://{}", secure_upstream(&known));
    for (trusted, status) in [(&known, 200), (&stranger, 502)] {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, trusted.pem()).unwrap();
        let node = Node::before(&target, &[("SSL_CERT_FILE", file.path())]);
        node.becomes_ready();
        let response = Node::get(node.listen, "/");
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
    }
}
