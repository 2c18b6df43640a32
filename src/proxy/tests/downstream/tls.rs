//! Listener TLS, tested with generated certificates and rustls clients.

use std::path::{Path, PathBuf};

use rcgen::{CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType};
use tempfile::TempDir;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use tokio_rustls::rustls::crypto::{ActiveKeyExchange, SupportedKxGroup};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{
    CertificateDer, PrivateKeyDer, ServerName, SignatureVerificationAlgorithm,
};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{
    ClientConfig, HandshakeKind, NamedGroup, ProtocolVersion, RootCertStore, SignatureScheme,
    SupportedProtocolVersion,
};

use crate::server::reload::ReloadError;
use crate::telemetry::metrics::labels::{ReloadOutcome, TransportFailure};
use crate::tests::*;

static TLS13_ONLY: &[&SupportedProtocolVersion] = &[&TLS13];
static TLS12_ONLY: &[&SupportedProtocolVersion] = &[&TLS12];
static TLS12_AND_13: &[&SupportedProtocolVersion] = &[&TLS13, &TLS12];

pub(crate) const GET: &str = "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n";

/// A CA, and the directory in which its certificates are stored.
pub(crate) struct TestCa {
    issuer: CertifiedIssuer<'static, KeyPair>,
    pub(crate) folder: TempDir,
}

/// A certificate and its key as PEM.
pub(crate) struct CertAndKey {
    pub(crate) cert_pem: String,
    pub(crate) key_pem: String,
}

impl TestCa {
    pub(crate) fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params
            .distinguished_name
            .push(DnType::CommonName, "Weir test authority");
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("ca.pem"), issuer.pem()).unwrap();
        Self { issuer, folder }
    }

    /// Issues a certificate for `names`. A name that contains `://` is a URI.
    pub(crate) fn issue(&self, names: &[&str]) -> CertAndKey {
        self.issue_for_key(names, &KeyPair::generate().unwrap())
    }

    fn issue_for_key(&self, names: &[&str], key: &KeyPair) -> CertAndKey {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, names[0]);
        let name = |name: &&str| {
            if name.contains("://") {
                SanType::URI((*name).try_into().unwrap())
            } else if let Ok(address) = name.parse() {
                SanType::IpAddress(address)
            } else {
                SanType::DnsName((*name).try_into().unwrap())
            }
        };
        params.subject_alt_names = names.iter().map(name).collect();
        let cert = params.signed_by(key, &self.issuer).unwrap();
        CertAndKey {
            cert_pem: cert.pem(),
            key_pem: key.serialize_pem(),
        }
    }

    /// Writes a certificate for `names` to the directory as `NAME.pem` and `NAME.key`, and returns it.
    pub(crate) fn issue_to_files(&self, name: &str, names: &[&str]) -> CertificateDer<'static> {
        self.write_files(name, &self.issue(names))
    }

    fn write_files(&self, name: &str, issued: &CertAndKey) -> CertificateDer<'static> {
        std::fs::write(self.file_path(&format!("{name}.pem")), &issued.cert_pem).unwrap();
        std::fs::write(self.file_path(&format!("{name}.key")), &issued.key_pem).unwrap();
        CertificateDer::from_pem_slice(issued.cert_pem.as_bytes()).unwrap()
    }

    pub(crate) fn file_path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    /// A client that trusts this authority.
    pub(crate) fn trusting_client(&self) -> TestTlsClient {
        let mut roots = RootCertStore::empty();
        roots.add(self.issuer.der().clone()).unwrap();
        TestTlsClient {
            roots,
            versions: TLS12_AND_13,
            signature_schemes: None,
            groups: weir_tls::provider().kx_groups.clone(),
            alpn: Vec::new(),
            identity: None,
        }
    }
}

/// The TLS settings of a test client.
pub(crate) struct TestTlsClient {
    roots: RootCertStore,
    versions: &'static [&'static SupportedProtocolVersion],
    signature_schemes: Option<SignatureSchemes>,
    /// The key exchange groups, of which only the first gets a key share.
    groups: Vec<&'static dyn SupportedKxGroup>,
    alpn: Vec<Vec<u8>>,
    identity: Option<CertAndKey>,
}

/// The signature schemes that a client can verify.
type SignatureSchemes = &'static [(
    SignatureScheme,
    &'static [&'static dyn SignatureVerificationAlgorithm],
)];

impl TestTlsClient {
    pub(crate) fn with_alpn(mut self, alpn: &[&str]) -> Self {
        self.alpn = alpn.iter().map(|name| name.as_bytes().to_vec()).collect();
        self
    }

    pub(crate) fn with_identity(mut self, identity: CertAndKey) -> Self {
        self.identity = Some(identity);
        self
    }

    fn with_version(mut self, version: &'static [&'static SupportedProtocolVersion]) -> Self {
        self.versions = version;
        self
    }

    /// Returns a TLS connector. Connections that share the connector can resume each other's sessions.
    pub(crate) fn connector(&self) -> TlsConnector {
        let mut provider = Arc::unwrap_or_clone(weir_tls::provider());
        provider.kx_groups.clone_from(&self.groups);
        if let Some(schemes) = self.signature_schemes {
            provider.signature_verification_algorithms.mapping = schemes;
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_protocol_versions(self.versions)
            .unwrap()
            .with_root_certificates(self.roots.clone());
        let mut config = match &self.identity {
            None => builder.with_no_client_auth(),
            Some(CertAndKey {
                cert_pem: cert,
                key_pem: key,
            }) => {
                let chain = vec![CertificateDer::from_pem_slice(cert.as_bytes()).unwrap()];
                let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
                builder.with_client_auth_cert(chain, key).unwrap()
            }
        };
        config.alpn_protocols = self.alpn.clone();
        config.kx_selector = &weir_tls::OneKeyShare;
        TlsConnector::from(Arc::new(config))
    }

    pub(crate) async fn connect(
        &self,
        gateway: &Gateway,
        host: &str,
    ) -> std::io::Result<RawConnection<TlsStream<TcpStream>>> {
        connect_tls(&self.connector(), gateway, host).await
    }
}

pub(crate) async fn connect_tls(
    connector: &TlsConnector,
    gateway: &Gateway,
    host: &str,
) -> std::io::Result<RawConnection<TlsStream<TcpStream>>> {
    connect_tls_at(connector, gateway.address(), host).await
}

pub(crate) async fn connect_tls_at(
    connector: &TlsConnector,
    address: SocketAddr,
    host: &str,
) -> std::io::Result<RawConnection<TlsStream<TcpStream>>> {
    let stream = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from(host.to_owned()).unwrap();
    connector.connect(name, stream).await.map(RawConnection::new)
}

/// Returns the certificate that the server presented.
pub(crate) fn server_cert(peer: &RawConnection<TlsStream<TcpStream>>) -> CertificateDer<'static> {
    peer.stream.get_ref().1.peer_certificates().unwrap()[0]
        .clone()
        .into_owned()
}

/// Starts a TLS gateway in front of an echo upstream. `tls` is the listener's TLS section, in which `FOLDER` stands for the
/// CA's directory.
pub(crate) async fn start_tls_gateway(authority: &TestCa, tls: &str, proxy: &str) -> (Gateway, MockUpstream) {
    let upstream = MockUpstream::spawn_echo().await;
    let tls = tls.replace("FOLDER", &authority.folder.path().display().to_string());
    let yaml = format!(
        "node_id: n1\nlisten: [{{address: '127.0.0.1:0', tls: {{{tls}}}}}]\n\
         proxy: {{workers: 2, {proxy}}}\nupstreams: [{{name: up, targets: ['http://{}']}}]\n",
        upstream.address
    );
    (
        Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(())))),
        upstream,
    )
}

pub(crate) const SINGLE_CERT_YAML: &str = "certificates: [{cert: FOLDER/a.pem, key: FOLDER/a.key}]";

#[tokio::test]
async fn a_client_gets_the_certificate_for_the_name_that_it_asks_for() {
    let authority = TestCa::new();
    let first = authority.issue_to_files("first", &["first.test", "other.test"]);
    let wildcard = authority.issue_to_files("wildcard", &["*.wild.test"]);
    let exact = authority.issue_to_files("exact", &["x.wild.test"]);
    let named = authority.issue_to_files("named", &["hidden.test"]);
    let certificate =
        |name: &str, more: &str| format!("{{cert: FOLDER/{name}.pem, key: FOLDER/{name}.key{more}}}");
    let all = [
        certificate("first", ""),
        certificate("wildcard", ""),
        certificate("exact", ""),
        certificate("named", ", hosts: [Named.test, '*.named.test']"),
    ];
    let (gateway, _upstream) =
        start_tls_gateway(&authority, &format!("certificates: [{}]", all.join(", ")), "").await;
    with_timeout(async {
        for (host, expected) in [
            ("first.test", &first),
            ("FIRST.test", &first),
            ("other.test", &first),
            ("y.wild.test", &wildcard),
            ("x.wild.test", &exact),
            ("named.test", &named),
            ("a.named.test", &named),
        ] {
            // With `hosts`, the certificate's name may differ from the host name, so the certificate is fetched without
            // verification and then compared.
            let seen = fetch_served_cert(&gateway, host).await;
            assert_eq!(&seen, expected, "{host}");
        }
        // A wildcard matches exactly one label. An unknown or missing server name gets the first certificate.
        for host in [
            "a.y.wild.test",
            "wild.test",
            "hidden.test",
            "unknown.test",
            "127.0.0.1",
        ] {
            assert_eq!(fetch_served_cert(&gateway, host).await, first, "{host}");
        }
        let mut client = authority
            .trusting_client()
            .connect(&gateway, "y.wild.test")
            .await
            .unwrap();
        client.send(GET).await;
        assert_eq!(client.read_message().await.status(), 200);
    })
    .await;
}

/// Returns the certificate that is served for `host`, without verifying it.
async fn fetch_served_cert(gateway: &Gateway, host: &str) -> CertificateDer<'static> {
    use crate::transport::socket::Socket;
    use crate::transport::tls::{ClientTls, ClientTlsOptions, ServerTrust};
    let options = ClientTlsOptions {
        subject_alt_names: &[],
        trust: ServerTrust::Insecure,
        identity: None,
        offers_http2: false,
    };
    let anyone = ClientTls::load_if_changed(&options, None).unwrap().unwrap();
    let stream = TcpStream::connect(gateway.address()).await.unwrap();
    let stream = anyone.connect(host, Socket(stream)).await.unwrap();
    stream.get_ref().1.peer_certificates().unwrap()[0]
        .clone()
        .into_owned()
}

#[tokio::test]
async fn of_two_certificates_for_a_name_a_client_gets_one_that_it_can_check() {
    let authority = TestCa::new();
    let common = authority.issue_to_files("a", &["a.test"]);
    let ed25519 = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    let other = authority.write_files("b", &authority.issue_for_key(&["a.test"], &ed25519));
    let tls =
        "certificates: [{cert: FOLDER/a.pem, key: FOLDER/a.key}, {cert: FOLDER/b.pem, key: FOLDER/b.key}]";
    let (gateway, _upstream) = start_tls_gateway(&authority, tls, "").await;
    let all = weir_tls::provider().signature_verification_algorithms.mapping;
    let only = all
        .iter()
        .position(|(scheme, _)| *scheme == SignatureScheme::ED25519)
        .unwrap();
    let mut client = authority.trusting_client();
    with_timeout(async {
        assert_eq!(
            server_cert(&client.connect(&gateway, "a.test").await.unwrap()),
            common
        );
        client.signature_schemes = Some(&all[only..=only]);
        client.versions = TLS13_ONLY;
        assert_eq!(
            server_cert(&client.connect(&gateway, "a.test").await.unwrap()),
            other
        );
    })
    .await;
}

#[tokio::test]
async fn both_versions_of_tls_are_served_unless_the_older_one_is_ruled_out() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let (both, _up) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
    let (newest, upstream) =
        start_tls_gateway(&authority, &format!("{SINGLE_CERT_YAML}, min_version: 1.3"), "").await;
    with_timeout(async {
        for version in [TLS12_ONLY, TLS13_ONLY] {
            let client = authority.trusting_client().with_version(version);
            let mut client = client.connect(&both, "a.test").await.unwrap();
            client.send(GET).await;
            let response = client.read_message().await;
            assert!(
                response.body_text().contains("\r\nx-forwarded-proto: https\r\n"),
                "{}",
                response.body_text()
            );
        }
        let refused = authority
            .trusting_client()
            .with_version(TLS12_ONLY)
            .connect(&newest, "a.test")
            .await;
        assert!(refused.is_err());
        assert!(
            authority
                .trusting_client()
                .connect(&newest, "a.test")
                .await
                .is_ok()
        );
    })
    .await;
    assert_eq!(
        (both.metrics().tls_handshakes, upstream.connection_count()),
        (2, 0)
    );
    let failed = || newest.metrics().transport_failures[TransportFailure::TlsHandshake as usize];
    eventually("the failure is counted", async || failed() == 1).await;
}

#[tokio::test]
async fn changed_certificates_are_taken_up_and_connections_go_on() {
    let authority = TestCa::new();
    let old = authority.issue_to_files("a", &["a.test"]);
    let (gateway, _upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
    let client = authority.trusting_client();
    let mut running = with_timeout(client.connect(&gateway, "a.test")).await.unwrap();
    assert_eq!(server_cert(&running), old);
    running.send(GET).await;
    running.read_message().await;
    assert_eq!(gateway.metrics().certificates.len(), 1);

    // A new certificate is not activated while the key file still holds the old key.
    let new = authority.issue(&["a.test"]);
    replace_file_atomically(&authority.file_path("a.pem"), &new.cert_pem);
    let reloads = |outcome: ReloadOutcome| gateway.metrics().certificate_reloads[outcome as usize];
    eventually("the reload is rejected", async || {
        reloads(ReloadOutcome::Refused) == 1
    })
    .await;
    assert_eq!(gateway.metrics().certificates_refused, 1);
    assert_eq!(
        server_cert(&with_timeout(client.connect(&gateway, "a.test")).await.unwrap()),
        old
    );

    replace_file_atomically(&authority.file_path("a.key"), &new.key_pem);
    eventually("the certificate is reloaded", async || {
        reloads(ReloadOutcome::Changed) == 1
    })
    .await;
    assert_eq!(gateway.metrics().certificates_refused, 0);
    let fresh = with_timeout(client.connect(&gateway, "a.test")).await.unwrap();
    assert_ne!(server_cert(&fresh), old);

    replace_file_atomically(&authority.file_path("a.pem"), "-----BEGIN CERTIFICATE-----\n");
    eventually("the reload is rejected", async || {
        reloads(ReloadOutcome::Refused) == 2
    })
    .await;
    assert_eq!(
        server_cert(&with_timeout(client.connect(&gateway, "a.test")).await.unwrap()),
        server_cert(&fresh)
    );

    with_timeout(async {
        running.send(GET).await;
        assert_eq!(running.read_message().await.status(), 200);
    })
    .await;
    assert_eq!(gateway.metrics().transport_failures, [0; 2]);
}

#[tokio::test]
async fn tls_that_comes_with_a_reload_holds_for_new_connections_and_open_ones_go_on() {
    let authority = TestCa::new();
    let a = authority.issue_to_files("a", &["a.test"]);
    let b = authority.issue_to_files("b", &["a.test"]);
    let (mut gateway, upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
    let folder = authority.folder.path().display().to_string();
    let with = |tls: &str| {
        let yaml = format!(
            "node_id: n1\nlisten: [{{address: '127.0.0.1:0'{tls}}}]\nproxy: {{workers: 2}}\n\
             upstreams: [{{name: up, targets: ['http://{}']}}]\n",
            upstream.address
        );
        let yaml = yaml.replace("FOLDER", &folder);
        Config::from_yaml("test", &yaml).unwrap_or_else(|errors| panic!("{errors}"))
    };
    let certificate = |name: &str| {
        format!(", tls: {{certificates: [{{cert: FOLDER/{name}.pem, key: FOLDER/{name}.key}}]}}")
    };
    let client = authority.trusting_client();
    with_timeout(async {
        let first = client.connect(&gateway, "a.test").await.unwrap();
        assert_eq!(server_cert(&first), a);

        gateway.proxy.reload(with(&certificate("b"))).await.unwrap();
        assert_eq!(server_cert(&client.connect(&gateway, "a.test").await.unwrap()), b);
        let error = gateway.proxy.reload(with(&certificate("missing"))).await;
        assert!(matches!(error, Err(ReloadError::Tls(_))), "{error:?}");
        let second = client.connect(&gateway, "a.test").await.unwrap();
        assert_eq!(server_cert(&second), b);

        gateway.proxy.reload(with("")).await.unwrap();
        let mut plain = gateway.connect().await;
        plain.send(GET).await;
        assert_eq!(plain.read_message().await.status(), 200);
        gateway.proxy.reload(with(&certificate("a"))).await.unwrap();
        assert_eq!(server_cert(&client.connect(&gateway, "a.test").await.unwrap()), a);

        // Existing connections keep the TLS settings that they started with.
        plain.send(GET).await;
        assert_eq!(plain.read_message().await.status(), 200);
        for mut connect_tls in [first, second] {
            connect_tls.send(GET).await;
            assert_eq!(connect_tls.read_message().await.status(), 200);
        }
    })
    .await;
}

/// Replaces a file by a rename, as happens to mounted secrets.
pub(crate) fn replace_file_atomically(path: &Path, text: &str) {
    let temporary = path.with_extension("next");
    std::fs::write(&temporary, text).unwrap();
    std::fs::rename(temporary, path).unwrap();
}

#[tokio::test]
async fn what_is_no_tls_is_answered_with_an_alert_and_closed() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let (gateway, upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
    // A handshake record that claims more than a record may hold, and one of an SSL 2 client.
    let oversized = b"\x16\x03\x01\xff\xff\x01\x00\x00\x00".to_vec();
    let ancient = b"\x80\x2e\x01\x03\x01\x00\x15\x00\x00\x00\x10".to_vec();
    let garbage = [
        GET.as_bytes().to_vec(),
        vec![0; 64],
        vec![0xff; 64],
        oversized,
        ancient,
    ];
    with_timeout(async {
        for bytes in &garbage {
            let mut client = gateway.connect().await;
            client.stream.write_all(bytes).await.unwrap();
            while client.fill_read_buffer().await {}
            // An alert record (RFC 8446 §5.1), fatal.
            assert_eq!(
                (client.read_buffer[0], client.read_buffer[5]),
                (0x15, 2),
                "{bytes:x?}"
            );
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), 0);
    let failed = || gateway.metrics().transport_failures[TransportFailure::TlsHandshake as usize];
    eventually("the failure is counted", async || {
        failed() == garbage.len() as u64
    })
    .await;
}

#[tokio::test]
async fn a_handshake_that_never_ends_is_cut_off_and_frees_its_slot() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let bounds = "header_read_timeout: 1s, connections_max: 1";
    let (gateway, _upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, bounds).await;
    with_timeout(async {
        for (turn, begun) in ["", "\x16\x03\x01\x02\x00\x01\x00"].into_iter().enumerate() {
            let mut stalled = gateway.connect().await;
            stalled.send(begun).await;
            // Workers accept independently, so waits until the stalled connection is accepted before the next client connects.
            eventually("the connection is accepted", async || {
                gateway.metrics().accepted == 2 * turn as u64 + 1
            })
            .await;
            // Waits for the only slot.
            let mut client = authority
                .trusting_client()
                .connect(&gateway, "a.test")
                .await
                .unwrap();
            client.send(GET).await;
            assert_eq!(client.read_message().await.status(), 200);
            assert!(stalled.is_at_eof().await);
        }
    })
    .await;
}

#[tokio::test]
async fn a_stop_does_not_wait_for_handshakes_that_never_end() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let (gateway, _upstream) =
        start_tls_gateway(&authority, SINGLE_CERT_YAML, "header_read_timeout: 5m").await;
    let mut stalled = gateway.connect().await;
    stalled.send("\x16\x03\x01").await;
    eventually("one connection is open", async || {
        gateway.metrics().connections == 1
    })
    .await;
    with_timeout(async {
        assert_eq!(gateway.proxy.stop(TEST_TIMEOUT * 10).await, 0);
        assert!(stalled.is_at_eof().await);
    })
    .await;
}

#[tokio::test]
async fn sessions_are_resumed() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let (gateway, _upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
    with_timeout(async {
        for version in [TLS12_ONLY, TLS13_ONLY] {
            let connector = authority.trusting_client().with_version(version).connector();
            let mut kinds = Vec::new();
            for _ in 0..4 {
                let mut client = connect_tls(&connector, &gateway, "a.test").await.unwrap();
                client.send(GET).await;
                client.read_message().await;
                kinds.push(client.stream.get_ref().1.handshake_kind().unwrap());
            }
            assert_eq!(kinds[0], HandshakeKind::Full);
            assert_eq!(
                kinds[1..],
                [HandshakeKind::Resumed; 3],
                "whichever worker takes them"
            );
        }
    })
    .await;
}

/// A group that a client also lists in a hello whose TLS version cannot use it.
#[derive(Debug)]
struct AlwaysListed(&'static dyn SupportedKxGroup);

impl SupportedKxGroup for AlwaysListed {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, tokio_rustls::rustls::Error> {
        self.0.start()
    }

    fn name(&self) -> NamedGroup {
        self.0.name()
    }

    fn usable_for_version(&self, _: ProtocolVersion) -> bool {
        true
    }
}

#[tokio::test]
async fn a_client_gets_its_first_usable_key_exchange_group_without_a_second_hello() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let (gateway, _upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
    let all = weir_tls::provider().kx_groups.clone();
    let mut orders = vec![vec![X25519, SECP256R1, SECP384R1], vec![SECP256R1, SECP384R1]];
    orders.push(all.iter().rev().copied().collect());
    orders.push([&all[3..], &[SECP256R1, X25519, SECP384R1]].concat());
    orders.extend((0..all.len()).map(|first| [&all[first..], &all[..first]].concat()));
    orders.extend(all.iter().map(|&group| vec![group]));
    for groups in orders {
        for version in [TLS12_ONLY, TLS13_ONLY] {
            let mut usable = groups
                .iter()
                .filter(|it| it.usable_for_version(version[0].version));
            let Some(expected) = usable.next() else { continue };
            let mut client = authority.trusting_client().with_version(version);
            let listed = groups
                .iter()
                .map(|&group| &*Box::leak(Box::new(AlwaysListed(group))) as _);
            client.groups = listed.collect();
            let connection = with_timeout(client.connect(&gateway, "a.test")).await.unwrap();
            let session = connection.stream.get_ref().1;
            let group = session.negotiated_key_exchange_group().unwrap();
            assert_eq!(
                (group.name(), session.handshake_kind()),
                (expected.name(), Some(HandshakeKind::Full)),
                "{groups:?} with {version:?}"
            );
        }
    }
}

#[tokio::test]
async fn a_proxy_whose_certificates_cannot_be_used_does_not_start() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    authority.issue_to_files("b", &["b.test"]);
    std::fs::write(authority.file_path("empty.pem"), "").unwrap();
    std::fs::write(authority.file_path("big.pem"), vec![b'#'; (1 << 20) + 1]).unwrap();
    for (cert, key, expected) in [
        ("none.pem", "a.key", "none.pem`: No such file"),
        ("empty.pem", "a.key", "empty.pem` contains no certificate"),
        ("a.key", "a.key", "a.key` contains no certificate"),
        ("a.pem", "a.pem", "a.pem` contains no private key"),
        ("big.pem", "a.key", "big.pem` is larger than 1048576 bytes"),
        ("a.pem", "b.key", "b.key` cannot be used with `"),
    ] {
        let folder = authority.folder.path().display();
        let yaml = format!(
            "node_id: n1\nlisten: [{{address: '127.0.0.1:0', tls: \
             {{certificates: [{{cert: {folder}/{cert}, key: {folder}/{key}}}]}}}}]\n\
             upstreams: [{{name: up, targets: ['http://127.0.0.1:1']}}]\n"
        );
        let config = Config::from_yaml("test", &yaml).unwrap();
        let limiter = Limiter::new(Vec::new(), config.sync.mode, config.sync.significance, 64);
        let on_due: GossipWaker = Arc::new(|| Box::pin(std::future::ready(())));
        let shared = ProxyShared::new(
            Arc::new(config),
            Arc::new(limiter),
            IdentityHasher::new([7; 16]),
            on_due,
        );
        let error = Proxy::start(&Arc::new(shared), &already_ready_signal())
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn a_request_for_another_gateway_listener_gets_421_unless_a_trusted_proxy_sends_it() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test", "*.b.test", "c.test", "127.0.0.1"]);
    let tls = SINGLE_CERT_YAML.replace("FOLDER", &authority.folder.path().display().to_string());
    let upstream = MockUpstream::spawn_echo().await;
    let client = authority.trusting_client();
    for (proxies, misdirected) in [("192.0.2.1", 421), ("127.0.0.1", 200)] {
        let yaml = format!(
            "node_id: n1\nlisten: [{{name: https, address: '127.0.0.1:0', tls: {{{tls}}}}}]\n\
             proxy: {{workers: 1, trusted_proxies: [{proxies}]}}\nupstreams: [{{name: up, targets: ['http://{}']}}]\n",
            upstream.address
        );
        let mut config = Config::from_yaml("test", &yaml).unwrap();
        let hostnames = ["a.test", "*.b.test", "*.c.b.test", "exact.b.test"].map(String::from);
        config.extensions.listener_hostnames = [("https".to_owned(), hostnames.into())].into();
        let shared = proxy_shared_from_config(config, Arc::new(|| Box::pin(std::future::ready(()))));
        let gateway = Gateway::start_from_shared(shared);
        for (server_name, host, status) in [
            ("a.test", "A.test.:443", 200),
            ("a.test", "X.b.test.:443", misdirected),
            ("x.b.test", "y.z.b.test", 200),
            ("x.b.test", "y.c.b.test", misdirected),
            ("x.b.test", "exact.b.test", misdirected),
            ("exact.b.test", "x.b.test", misdirected),
            // One of the two names selects no listener, or there is no SNI.
            ("a.test", "b.test", 200),
            ("c.test", "a.test", 200),
            ("127.0.0.1", "a.test", 200),
        ] {
            let mut connection = client.connect(&gateway, server_name).await.unwrap();
            connection.send(&GET.replace("a.test", host)).await;
            let response = with_timeout(connection.read_message()).await;
            assert_eq!(response.status(), status, "{server_name} {host}");
        }
    }
}
