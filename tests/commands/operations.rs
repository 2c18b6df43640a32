//! Runs the example of `docs/operations.md` as a process. Tests readiness, reloads, graceful shutdown, and the effect of the
//! environment.

mod access;
mod files;
mod limits;
mod memory;
#[path = "operations/output.rs"]
mod output;

use std::fs;
use std::io::{Read, Write, pipe};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustix::process::Signal;
use tempfile::NamedTempFile;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::node::Node;

const EXAMPLE: &str = include_str!("../../docs/examples/operations.yaml");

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
    let config = ServerConfig::builder_with_provider(weir_tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key);
    let config = Arc::new(config.unwrap());
    upstream(move |stream| StreamOwned::new(ServerConnection::new(Arc::clone(&config)).unwrap(), stream))
}

/// Returns the example with free ports, and `target` as its upstream.
fn example_before(target: &str) -> String {
    EXAMPLE
        .replace("127.0.0.1:8000", "127.0.0.1:0")
        .replace("127.0.0.1:8001", "127.0.0.1:0")
        .replace("http://127.0.0.1:9000", target)
}

fn example() -> String {
    example_before(&format!("http://{}", upstream(|stream| stream)))
}

#[test]
fn the_example_is_ready_reloads_and_stops_in_order() {
    let yaml = example();
    let mut node = Node::with(&yaml, &[]);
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

    node.reload(&yaml.replace("100/minute", "50/minute"));
    node.logged("configuration reloaded");
    answers(50);
    node.reload(&yaml.replace("rules:", "rulez:"));
    node.logged("configuration reload failed");
    answers(50);
    let metrics = Node::get(node.admin, "/metrics");
    for outcome in ["applied", "refused"] {
        let line = format!("weir_config_reloads_total{{outcome=\"{outcome}\"}} 1\n");
        assert!(metrics.contains(&line), "no {line} in {metrics}");
    }

    node.stop();
    node.logged("stopped");
}

#[test]
fn a_log_that_nobody_reads_any_more_costs_lines_and_nothing_else() {
    let (yaml, (reader, writer)) = (example(), pipe().unwrap());
    let node = Node::start(&yaml, |command| command.stderr(writer));
    node.becomes_ready();
    drop(reader);
    for count in 1..=4 {
        node.reload(&yaml);
        node.await_reloads(count);
    }
    assert!(Node::get(node.listen, "/").starts_with("HTTP/1.1 200 "));
    assert!(Node::get(node.admin, "/readyz").starts_with("HTTP/1.1 200 "));
}

#[test]
fn log_level_trace_logs_json_at_debug_level() {
    let mut node = Node::with(example(), &[("WEIR_LOG", Path::new("trace"))]);
    node.becomes_ready();
    assert!(Node::get(node.listen, "/").starts_with("HTTP/1.1 200 "));
    node.stop();
    let levels: Vec<_> = node
        .log()
        .lines()
        .map(|line| {
            let entry: serde_json::Value =
                serde_json::from_str(line).unwrap_or_else(|_| panic!("not JSON: {line}"));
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
        let node = Node::with(example_before(&target), &[("SSL_CERT_FILE", file.path())]);
        node.becomes_ready();
        let response = Node::get(node.listen, "/");
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
    }
}
