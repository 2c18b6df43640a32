//! Tests certificates created by OpenSSL's commands as server and client certificates, in handshakes without I/O.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};
use x509_cert::certificate::Version;
use x509_cert::der::asn1::{AnyRef, BitStringRef};
use x509_cert::der::{Decode as _, Encode as _};

use crate::x509_fields::CertFields;
use crate::*;

const P256_KEY_OPTION: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
const SAN_OPTION: &str = "-addext subjectAltName=DNS:app.test";
const LEAF_OPTION: &str = "-addext basicConstraints=CA:FALSE";

struct CertAndKey {
    cert: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
    /// The certificate and the key.
    pem: String,
}

/// Runs `openssl req -x509`, which marks its certificates as CAs.
fn openssl_req(name: &str, options: &str, issuer: Option<&CertAndKey>) -> CertAndKey {
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new("openssl");
    command.current_dir(&directory).args([
        "req",
        "-x509",
        "-nodes",
        "-keyout",
        "-",
        "-subj",
        &format!("/CN={name}"),
    ]);
    command
        .args(
            if options.contains("-newkey") {
                ""
            } else {
                P256_KEY_OPTION
            }
            .split_whitespace(),
        )
        .args(options.split_whitespace());
    if let Some(issuer) = issuer {
        std::fs::write(directory.path().join("ca"), &issuer.pem).unwrap();
        command.args(["-CA", "ca", "-CAkey", "ca"]);
    }
    let output = command.output().expect("openssl is installed");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    CertAndKey {
        cert: CertificateDer::from_pem_slice(&output.stdout).unwrap(),
        key: PrivateKeyDer::from_pem_slice(&output.stdout).unwrap(),
        pem: String::from_utf8(output.stdout).unwrap(),
    }
}

/// Removes the version and extensions from a certificate, and signs it again. OpenSSL 3.2 and later do not reliably create
/// version 1.
fn version_1_cert(name: &str, issuer: Option<&CertAndKey>) -> CertAndKey {
    let mut issued = openssl_req(name, "", issuer);
    let parts = Vec::<AnyRef<'_>>::from_der(&issued.cert).unwrap();
    let (content, algorithm) = (parts[0], parts[1]);
    let content = content.decode_as::<Vec<AnyRef<'_>>>().unwrap()[1..7]
        .to_vec()
        .to_der()
        .unwrap();
    let signer = to_certified_key(issuer.unwrap_or(&issued))
        .key
        .choose_scheme(&[rustls::SignatureScheme::ECDSA_NISTP256_SHA256]);
    let signature = BitStringRef::from_bytes(&signer.unwrap().sign(&content).unwrap())
        .unwrap()
        .to_der()
        .unwrap();
    let parts = vec![
        AnyRef::from_der(&content).unwrap(),
        algorithm,
        AnyRef::from_der(&signature).unwrap(),
    ];
    issued.cert = parts.to_der().unwrap().into();
    assert_eq!(
        crate::public_key::parse_certificate(&issued.cert)
            .unwrap()
            .tbs_certificate()
            .version(),
        Version::V1
    );
    issued
}

fn to_certified_key(issued: &CertAndKey) -> Arc<CertifiedKey> {
    certified_key(vec![issued.cert.clone()], issued.key.clone_key()).unwrap()
}

/// Returns the outcome of a handshake for `app.test`, which must be the same in TLS 1.2 and 1.3.
fn handshake_outcome(
    server: &Arc<CertifiedKey>,
    verifier: ServerVerifier,
    client: Option<(Arc<CertifiedKey>, &CertAndKey)>,
) -> String {
    let (verifier, client) = (Arc::new(verifier), client.map(|(key, ca)| (key, ca.cert.clone())));
    let [old, new] = [&rustls::version::TLS12, &rustls::version::TLS13].map(|version| {
        let near = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[version])
            .unwrap();
        let near = near
            .dangerous()
            .with_custom_certificate_verifier(Arc::clone(&verifier) as _);
        let far = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[version])
            .unwrap();
        let (near, far) = match &client {
            None => (near.with_no_client_auth(), far.with_no_client_auth()),
            Some((key, ca)) => (
                near.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(key)))),
                far.with_client_cert_verifier(Arc::new(
                    ClientVerifier::new(std::slice::from_ref(ca)).unwrap(),
                )),
            ),
        };
        let far = far.with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(server))));
        run_handshake(near, far).map_or_else(|error| explain(&error), |_| "ok".to_owned())
    });
    assert_eq!(old, new);
    new
}

/// Runs a handshake, and returns one of its ends.
fn run_handshake(client: ClientConfig, server: ServerConfig) -> Result<Connection, rustls::Error> {
    let mut from: Connection = ClientConnection::new(client.into(), "app.test".try_into().unwrap())?.into();
    let mut to: Connection = ServerConnection::new(server.into())?.into();
    while from.is_handshaking() || to.is_handshaking() {
        let mut bytes = Vec::new();
        from.write_tls(&mut bytes).unwrap();
        to.read_tls(&mut &*bytes).unwrap();
        to.process_new_packets()?;
        std::mem::swap(&mut from, &mut to);
    }
    Ok(to)
}

#[test]
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
fn the_post_quantum_key_exchange_is_used_when_the_peer_prefers_it() {
    use rustls::NamedGroup::{X25519, X25519MLKEM768};
    use rustls::crypto::CryptoProvider;

    if !graviola::util::is_cpu_supported() {
        return assert!(
            provider()
                .kx_groups
                .iter()
                .all(|group| group.name() != X25519MLKEM768)
        );
    }
    let issued = openssl_req("app.test", SAN_OPTION, None);
    let key = certified_key(vec![issued.cert.clone()], issued.key.clone_key()).unwrap();
    let with = |kx_groups| {
        Arc::new(CryptoProvider {
            kx_groups,
            ..CryptoProvider::clone(&provider())
        })
    };
    let browser = with(rustls_graviola::kx::ALL_KX_GROUPS.to_vec());
    let strict = with(vec![rustls_graviola::kx::X25519MLKEM768]);
    let classical = with(vec![rustls::crypto::ring::kx_group::X25519]);
    for (client, server, expected) in [
        (browser, provider(), X25519MLKEM768),
        (provider(), strict, X25519MLKEM768),
        (Arc::clone(&classical), provider(), X25519),
        (provider(), classical, X25519),
    ] {
        let client = ClientConfig::builder_with_provider(client).with_safe_default_protocol_versions();
        let client = client
            .unwrap()
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier_for(&issued)));
        let server = ServerConfig::builder_with_provider(server).with_safe_default_protocol_versions();
        let server = server
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&key))));
        let mut client = client.with_no_client_auth();
        client.kx_selector = &OneKeyShare;
        let connection = run_handshake(client, server).unwrap();
        assert_eq!(
            connection.negotiated_key_exchange_group().unwrap().name(),
            expected
        );
    }
}

fn verifier_for(ca: &CertAndKey) -> ServerVerifier {
    ServerVerifier::from_ca_file(std::slice::from_ref(&ca.cert)).unwrap()
}

#[test]
fn servers_and_clients_are_verified_against_a_ca_file() {
    let (ca, impostor) = (openssl_req("ca", "", None), openssl_req("ca", "", None));
    let constrained = openssl_req(
        "ca",
        "-addext nameConstraints=critical,permitted;DNS:other.test",
        None,
    );
    let signed = |options: &str| openssl_req("app.test", options, Some(&ca));
    let own = |options: &str| openssl_req("app.test", options, None);
    let (no_name, untrusted, purpose) = (
        "no subjectAltName",
        "the configured CA file must contain",
        "InvalidPurpose",
    );
    // The certificate; the CA file, if that is not the certificate itself; the results as a server and as a client.
    let cases = [
        (own(""), None, "ok", "ok"),
        (own(SAN_OPTION), None, "ok", "ok"),
        (own(LEAF_OPTION), None, "ok", "ok"),
        (own("-newkey rsa:2048"), None, "ok", "ok"),
        (openssl_req("*.test", "", None), None, "ok", "ok"),
        (version_1_cert("app.test", None), None, "ok", "ok"),
        (signed(SAN_OPTION), Some(&ca), "ok", "ok"),
        (
            signed(&format!("{SAN_OPTION} {LEAF_OPTION}")),
            Some(&ca),
            "ok",
            "ok",
        ),
        (signed(""), Some(&ca), no_name, "ok"),
        (version_1_cert("app.test", Some(&ca)), Some(&ca), no_name, "ok"),
        (
            openssl_req("other.test", "", None),
            None,
            "common name \"other.test\"",
            "ok",
        ),
        (
            own("-addext subjectAltName=DNS:other.test"),
            None,
            "not valid for name",
            "ok",
        ),
        (own("-addext extendedKeyUsage=serverAuth"), None, "ok", purpose),
        (own("-addext extendedKeyUsage=clientAuth"), None, purpose, "ok"),
        (own("-addext keyUsage=keyCertSign"), None, purpose, purpose),
        (
            own("-addext 1.2.3.4=critical,ASN1:NULL"),
            None,
            "Critical",
            "Critical",
        ),
        (own(SAN_OPTION), Some(&ca), untrusted, untrusted),
        (signed(SAN_OPTION), None, untrusted, untrusted),
        (signed(SAN_OPTION), Some(&impostor), untrusted, untrusted),
        (
            signed(&format!("{SAN_OPTION} -sha1")),
            Some(&ca),
            untrusted,
            untrusted,
        ),
        (
            version_1_cert("app.test", Some(&ca)),
            Some(&impostor),
            untrusted,
            untrusted,
        ),
        (
            openssl_req("app.test", SAN_OPTION, Some(&constrained)),
            Some(&constrained),
            untrusted,
            untrusted,
        ),
    ];
    for (index, (issued, ca, as_server, as_client)) in cases.iter().enumerate() {
        let (key, ca) = (to_certified_key(issued), ca.unwrap_or(issued));
        let server = handshake_outcome(&key, verifier_for(ca), None);
        let client = handshake_outcome(&key, ServerVerifier::insecure(), Some((Arc::clone(&key), ca)));
        for (found, expected) in [(server, as_server), (client, as_client)] {
            assert!(
                found.contains(expected) && (found == "ok") == (*expected == "ok"),
                "case {index}: {found}"
            );
        }
    }
}

#[test]
fn a_peer_with_a_version_1_certificate_must_have_its_key() {
    let (issued, other) = (
        version_1_cert("app.test", None),
        to_certified_key(&openssl_req("other", "", None)),
    );
    let stolen = Arc::new(CertifiedKey::new(
        vec![issued.cert.clone()],
        Arc::clone(&other.key),
    ));
    assert!(handshake_outcome(&stolen, ServerVerifier::insecure(), None).contains("BadSignature"));
    assert!(
        handshake_outcome(&other, ServerVerifier::insecure(), Some((stolen, &issued)))
            .contains("BadSignature")
    );
    let mismatch = certified_key(other.cert.clone(), issued.key).unwrap_err();
    assert_eq!(explain(&mismatch), "the key belongs to another certificate");
}

#[test]
fn a_pinned_certificate_is_valid_only_within_its_dates_and_only_from_a_ca_file() {
    let issued = openssl_req("app.test", SAN_OPTION, None);
    let validity = *crate::public_key::parse_certificate(&issued.cert)
        .unwrap()
        .tbs_certificate()
        .validity();
    let (start, end, second) = (
        validity.not_before.to_unix_duration(),
        validity.not_after.to_unix_duration(),
        Duration::from_secs(1),
    );
    let is_valid = |verifier: &ServerVerifier, time| {
        let (name, time) = ("app.test".try_into().unwrap(), UnixTime::since_unix_epoch(time));
        verifier
            .verify_server_cert(&issued.cert, &[], &name, &[], time)
            .is_ok()
    };
    let results =
        [start - second, start, end, end + second].map(|time| is_valid(&verifier_for(&issued), time));
    assert_eq!(results, [false, true, true, false]);
    assert!(!is_valid(
        &ServerVerifier::from_system_cas(std::slice::from_ref(&issued.cert)).unwrap(),
        start
    ));
}

#[test]
fn a_pinned_certificate_issues_no_other() {
    let pinned = openssl_req("free", LEAF_OPTION, None);
    for issued in [
        openssl_req("paid", LEAF_OPTION, Some(&pinned)),
        openssl_req("free", &format!("{SAN_OPTION} {LEAF_OPTION}"), Some(&pinned)),
        openssl_req("paid", "", Some(&pinned)),
        version_1_cert("paid", Some(&pinned)),
    ] {
        let key = to_certified_key(&issued);
        let client = handshake_outcome(
            &key,
            ServerVerifier::insecure(),
            Some((Arc::clone(&key), &pinned)),
        );
        for found in [handshake_outcome(&key, verifier_for(&pinned), None), client] {
            assert!(
                found.contains("`CN=free` cannot issue") && found.contains("CA:TRUE"),
                "{found}"
            );
        }
    }
}

#[test]
fn the_review_of_a_ca_file_names_unusable_and_overlapping_issuers() {
    let (ca, other, pinned) = (
        openssl_req("ca", "", None),
        openssl_req("other", "", None),
        openssl_req("pinned", LEAF_OPTION, None),
    );
    let (intermediate, leaf) = (
        openssl_req("sub", "", Some(&ca)),
        openssl_req("leaf", LEAF_OPTION, Some(&ca)),
    );
    let (second, renewed) = (
        openssl_req("second", LEAF_OPTION, None),
        openssl_req("ca", "-days 90", None),
    );
    let for_servers = openssl_req("servers", "-addext extendedKeyUsage=serverAuth", None);
    let signing = openssl_req("signing", "-addext keyUsage=digitalSignature", None);
    let start = CertFields::parse(&signing.cert)
        .unwrap()
        .validity
        .start()
        .as_secs();
    // Each case has the certificates of the CA file, their age in days, the expected unusable certificate, and the expected
    // overlapping issuers.
    let cases: [(&[&CertAndKey], u64, &str, &str); 12] = [
        (&[&ca, &ca, &intermediate, &leaf], 0, "", ""),
        (&[&pinned, &second], 0, "", ""),
        (&[&ca, &other], 0, "", "CN=ca CN=other"),
        (&[&pinned, &ca], 0, "", "CN=ca CN=pinned"),
        (&[&intermediate, &other], 0, "", "CN=sub CN=other"),
        (&[&ca, &renewed], 0, "", "CN=ca CN=ca"),
        (&[&ca, &renewed], 31, "", ""),
        (&[&ca], 31, "`CN=ca` verifies no peer: its validity ends on", ""),
        (&[&pinned], 31, "`CN=pinned` verifies no peer: its dates", ""),
        (&[&leaf], 0, "`CN=leaf` verifies no peer: it is not marked", ""),
        (
            &[&ca, &for_servers],
            0,
            "`CN=servers` verifies no peer: its extendedKeyUsage",
            "",
        ),
        (
            &[&signing],
            0,
            "`CN=signing` verifies only itself: its keyUsage",
            "",
        ),
    ];
    for (index, (file, days, unusable, overlap)) in cases.into_iter().enumerate() {
        let file: Vec<_> = file.iter().map(|issued| issued.cert.clone()).collect();
        let now = UnixTime::since_unix_epoch(Duration::from_secs(start + days * 86_400));
        let found = unusable_issuers(&file, Purpose::Client, now).concat();
        assert!(
            found.starts_with(unusable) && found.is_empty() == unusable.is_empty(),
            "case {index}: {found}"
        );
        let found = overlapping_issuer(&file, now).map(|names| names.join(" "));
        assert_eq!(found.unwrap_or_default(), overlap, "case {index}");
    }
}

#[test]
fn unsupported_keys_are_named() {
    for (options, kind) in [
        ("-newkey ec -pkeyopt ec_paramgen_curve:P-521", "ECDSA P-521"),
        ("-newkey rsa:1024", "1024-bit RSA"),
        ("-newkey ed448", "Ed448"),
    ] {
        let issued = openssl_req("app.test", options, None);
        assert_eq!(unsupported_key(&issued.cert).as_deref(), Some(kind));
        let message = explain(&certified_key(vec![issued.cert], issued.key).unwrap_err());
        assert!(
            message.starts_with(&format!("{kind} keys are not supported")),
            "{message}"
        );
    }
}

#[test]
fn a_serial_number_of_more_than_20_bytes_is_accepted() {
    let issued = openssl_req(
        "app.test",
        &format!("{SAN_OPTION} -set_serial 0x{}", "ab".repeat(24)),
        None,
    );
    let key = certified_key(vec![issued.cert.clone()], issued.key.clone_key()).unwrap();
    assert_eq!(
        handshake_outcome(&key, verifier_for(&issued), Some((Arc::clone(&key), &issued))),
        "ok"
    );
}

#[test]
fn a_valid_key_that_ring_cannot_load_is_not_blamed_on_the_certificate() {
    let issued = openssl_req("app.test", "-newkey rsa:2112", None);
    let error = explain(&certified_key(vec![issued.cert], issued.key).unwrap_err());
    assert!(error.contains("2048, 3072 or 4096 bits"), "{error}");
}

#[test]
fn byte_order_marks_hide_no_certificate_of_a_bundle() {
    let bundle = format!("\u{feff}{}", openssl_req("ca", "", None).pem).repeat(2);
    let bundle = without_byte_order_marks(bundle.as_bytes());
    assert_eq!(CertificateDer::pem_slice_iter(&bundle).flatten().count(), 2);
    PrivateKeyDer::from_pem_slice(&bundle).unwrap();
}
