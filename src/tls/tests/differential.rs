//! Compares the verifiers with `openssl verify -partial_chain -purpose` on generated chains.

use std::collections::HashSet;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use x509_cert::der::asn1::{AnyRef, ObjectIdentifier};
use x509_cert::der::{Decode as _, Encode as _, Length};

use crate::*;

const CHAIN_COUNT: u64 = 1500;
/// The time of verification: 2030-01-01.
const VERIFICATION_TIME: Duration = Duration::from_secs(1_893_456_000);
const HOST: &str = "app.a.test";

/// A generated certificate.
struct TestCert {
    der: CertificateDer<'static>,
    subject: Vec<u8>,
    /// Its position in the chain, which selects its key.
    depth: usize,
    is_version_1: bool,
    is_marked_as_ca: bool,
    has_name_constraints: bool,
}

struct Chain {
    leaf: CertificateDer<'static>,
    presented_issuers: Vec<CertificateDer<'static>>,
    trust_anchors: Vec<CertificateDer<'static>>,
    /// Whether docs/tls.md promises to accept this client certificate even if rustls does not.
    is_directly_trusted: bool,
}

fn der_value(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    [
        vec![tag],
        Length::try_from(content.len()).unwrap().to_der().unwrap(),
        content,
    ]
    .concat()
}

fn der_sequence(parts: &[&[u8]]) -> Vec<u8> {
    der_value(0x30, parts)
}

fn oid(text: &str) -> Vec<u8> {
    ObjectIdentifier::new(text).unwrap().to_der().unwrap()
}

fn extension(id: &[u8], is_critical: bool, content: &[u8]) -> Vec<u8> {
    der_sequence(&[
        id,
        if is_critical { &[1, 1, 0xff] } else { &[] },
        &der_value(4, &[content]),
    ])
}

fn bit_string(byte: u8) -> Vec<u8> {
    vec![3, 2, byte.trailing_zeros() as u8, byte]
}

fn pick<T: Copy>(rng: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(rng).unwrap()
}

/// Generates a subject. Its organization is unique, so that one CA file can hold all chains.
fn random_subject(rng: &mut StdRng, organization: &str) -> Vec<u8> {
    let attribute =
        |id, tag, text: &[u8]| der_value(0x31, &[&der_sequence(&[&oid(id), &der_value(tag, &[text])])]);
    let common = pick(
        rng,
        &[
            "paid",
            "a b.test",
            HOST,
            "A.test",
            "b.test",
            "xa.test",
            "-x.b.test",
        ],
    );
    let common = match rng.random_bool(0.1) {
        true => attribute(
            "2.5.4.3",
            0x1e,
            &common.bytes().flat_map(|byte| [0, byte]).collect::<Vec<_>>(),
        ),
        false => attribute("2.5.4.3", 0x0c, common.as_bytes()),
    };
    let email = match pick(
        rng,
        &[
            "",
            "",
            "",
            "ann@a.test",
            "bob@A.test",
            "ann@x.a.test",
            "ann@b.test",
        ],
    ) {
        "" => Vec::new(),
        address => attribute("1.2.840.113549.1.9.1", 0x16, address.as_bytes()),
    };
    der_sequence(&[
        &attribute("2.5.4.10", 0x0c, organization.as_bytes()),
        &common,
        &email,
    ])
}

fn random_name_constraints(rng: &mut StdRng) -> Vec<u8> {
    let (form, base) = match rng.random_bool(0.5) {
        true => (0x82, pick(rng, &["a.test", ".a.test", "b.test", "test"])),
        false => (0x81, pick(rng, &["a.test", ".a.test", "ann@a.test"])),
    };
    let subtree = der_sequence(&[&der_value(form, &[base.as_bytes()])]);
    der_sequence(&[&der_value(pick(rng, &[0xa0, 0xa0, 0xa1]), &[&subtree])])
}

/// Extensions other than basic constraints, name constraints and key identifiers.
fn random_usage_extensions(rng: &mut StdRng, is_leaf: bool) -> Vec<u8> {
    let mut all = Vec::new();
    if rng.random_bool(0.3) {
        let usages: &[u8] = if is_leaf {
            &[0x80, 0x80, 0x20, 0x08, 0x04]
        } else {
            &[0x04, 0x06, 0x86, 0x80]
        };
        all.extend(extension(&oid("2.5.29.15"), true, &bit_string(pick(rng, usages))));
    }
    if rng.random_bool(0.15) {
        let (server, client) = ("1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2");
        let usages = [
            server,
            server,
            client,
            client,
            "2.5.29.37.0",
            "2.16.840.1.113730.4.1",
        ];
        let usages = der_sequence(&[&oid(pick(rng, &usages)), &oid(pick(rng, &usages))]);
        all.extend(extension(&oid("2.5.29.37"), rng.random(), &usages));
    }
    if rng.random_bool(0.15) {
        let kind = bit_string(pick(rng, &[0x80, 0x40, 0xc4, 0x04, 0x02]));
        all.extend(extension(&oid("2.16.840.1.113730.1.1"), false, &kind));
    }
    if rng.random_bool(0.1) {
        let policy = der_sequence(&[&der_sequence(&[&oid("1.2.3.5")])]);
        let proxy = der_sequence(&[&der_sequence(&[&oid("1.3.6.1.5.5.7.21.1")])]);
        let (id, content) = match rng.random_range(0..5) {
            0 => (oid("2.5.29.32"), policy),
            1 => (oid("2.5.29.36"), der_sequence(&[&[0x80, 1, 0]])),
            2 => (oid("2.5.29.54"), vec![2, 1, 0]),
            3 => (oid("1.3.6.1.5.5.7.1.14"), proxy),
            _ => (oid("1.2.3.4"), vec![5, 0]),
        };
        all.extend(extension(&id, rng.random(), &content));
    }
    if is_leaf && rng.random_bool(0.6) {
        all.extend(extension(
            &oid("2.5.29.17"),
            false,
            &der_sequence(&[&der_value(0x82, &[HOST.as_bytes()])]),
        ));
    }
    all
}

fn random_certificate(
    rng: &mut StdRng,
    keys: &[KeyPair],
    subject: Vec<u8>,
    issuer: Option<&TestCert>,
    is_leaf: bool,
) -> TestCert {
    let (depth, signer) = issuer.map_or((0, 0), |issuer| (issuer.depth + 1, issuer.depth));
    let issuer_name = issuer.map_or(&subject, |issuer| &issuer.subject);
    // Without key identifiers, OpenSSL takes a self-issued certificate for a self-signed one.
    let is_version_1 = rng.random_bool(0.1) && (issuer.is_none() || *issuer_name != subject);
    let is_ca = match is_leaf {
        true => pick(rng, &[None, Some(false), Some(false), Some(true)]),
        false if rng.random_bool(0.75) => Some(true),
        false => pick(rng, &[None, None, Some(false)]),
    };
    let has_name_constraints = !is_version_1 && !is_leaf && rng.random_bool(0.3);
    let mut extensions = [
        extension(&oid("2.5.29.14"), false, &[4, 1, depth as u8]),
        extension(
            &oid("2.5.29.35"),
            false,
            &der_sequence(&[&[0x80, 1, signer as u8]]),
        ),
        random_usage_extensions(rng, is_leaf),
    ]
    .concat();
    if let Some(is_ca) = is_ca {
        let length: &[u8] = pick(rng, &[&[][..], &[], &[2, 1, 0], &[2, 1, 1]]);
        let content = if is_ca {
            der_sequence(&[&[1, 1, 0xff], length])
        } else {
            der_sequence(&[])
        };
        extensions.extend(extension(&oid("2.5.29.19"), true, &content));
    }
    if has_name_constraints {
        extensions.extend(extension(&oid("2.5.29.30"), true, &random_name_constraints(rng)));
    }
    let dates = match rng.random_range(0..40) {
        0 => ["200101000000Z", "291231235959Z"],
        1 => ["300101000001Z", "400101000000Z"],
        _ => ["300101000000Z", "400101000000Z"],
    };
    let [start, end] = dates.map(|date| der_value(0x17, &[date.as_bytes()]));
    let algorithm = der_sequence(&[&oid("1.2.840.10045.4.3.2")]);
    let content = der_sequence(&[
        if is_version_1 { &[] } else { &[0xa0, 3, 2, 1, 2] },
        &[2, 1, 1 + depth as u8],
        &algorithm,
        issuer_name,
        &der_sequence(&[&start, &end]),
        &subject,
        &keys[depth].subject_public_key_info(),
        &if is_version_1 {
            Vec::new()
        } else {
            der_value(0xa3, &[&der_sequence(&[&extensions])])
        },
    ]);
    TestCert {
        der: sign_certificate(&content, &keys[signer]),
        subject,
        depth,
        is_version_1,
        is_marked_as_ca: is_ca == Some(true),
        has_name_constraints,
    }
}

fn sign_certificate(content: &[u8], key: &KeyPair) -> CertificateDer<'static> {
    let signature = der_value(3, &[&[0], &key.sign(content).unwrap()]);
    der_sequence(&[content, &der_sequence(&[&oid("1.2.840.10045.4.3.2")]), &signature]).into()
}

fn random_chain(seed: u64, keys: &[KeyPair]) -> Chain {
    let rng = &mut StdRng::seed_from_u64(seed);
    let length: usize = pick(rng, &[1, 2, 2, 2, 3, 3, 4]);
    // The root, or an intermediate CA.
    let listed = if length > 2 { pick(rng, &[0, 0, 1]) } else { 0 };
    let mut all: Vec<TestCert> = Vec::new();
    for depth in 0..length {
        let subject = match all.last() {
            Some(issuer) if depth > listed && !issuer.is_version_1 && rng.random_bool(0.1) => {
                issuer.subject.clone()
            }
            _ => random_subject(rng, &format!("{seed}-{depth}")),
        };
        let next = random_certificate(rng, keys, subject, all.last(), depth + 1 == length);
        all.push(next);
    }
    let (leaf, anchor) = (&all[length - 1], &all[listed]);
    let has_direct_form = leaf.is_version_1 || leaf.is_marked_as_ca;
    Chain {
        leaf: leaf.der.clone(),
        presented_issuers: all[..length - 1]
            .iter()
            .skip(listed + 1)
            .map(|ca| ca.der.clone())
            .collect(),
        trust_anchors: vec![anchor.der.clone()],
        is_directly_trusted: length == 1
            || length == listed + 2 && has_direct_form && !anchor.has_name_constraints,
    }
}

fn write_pem<'c>(path: &Path, certificates: impl IntoIterator<Item = &'c CertificateDer<'static>>) {
    let sections = certificates.into_iter().map(|der| {
        let lines = der
            .chunks(48)
            .map(|line| base64::prelude::BASE64_STANDARD.encode(line) + "\n");
        let text: String = lines.collect();
        [
            "-----BEGIN CERTIFICATE-----\n",
            &text,
            "-----END CERTIFICATE-----\n",
        ]
        .concat()
    });
    std::fs::write(path, sections.collect::<String>()).unwrap();
}

/// Returns whether OpenSSL accepts each of `chains`.
fn openssl_accepts(chains: &[Chain], purpose: Purpose) -> Vec<bool> {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    write_pem(
        &path("listed"),
        chains.iter().flat_map(|chain| &chain.trust_anchors),
    );
    let mut command = Command::new("openssl");
    command.current_dir(&directory);
    command.args([
        "verify",
        "-partial_chain",
        "-no-CApath",
        "-no-CAstore",
        "-CAfile",
        "listed",
    ]);
    command.args(["-attime", &VERIFICATION_TIME.as_secs().to_string()]);
    match purpose {
        Purpose::Server => command.args(["-purpose", "sslserver", "-verify_hostname", HOST]),
        Purpose::Client => command.args(["-purpose", "sslclient"]),
    };
    if chains.iter().any(|chain| !chain.presented_issuers.is_empty()) {
        write_pem(
            &path("presented"),
            chains.iter().flat_map(|chain| &chain.presented_issuers),
        );
        command.args(["-untrusted", "presented"]);
    }
    for (index, chain) in chains.iter().enumerate() {
        write_pem(&path(&index.to_string()), [&chain.leaf]);
        command.arg(index.to_string());
    }
    let output = String::from_utf8(command.output().expect("openssl is installed").stdout).unwrap();
    let lines: HashSet<_> = output.lines().collect();
    (0..chains.len())
        .map(|index| lines.contains(&*format!("{index}: OK")))
        .collect()
}

/// Returns the results of Weir and of rustls.
fn verify_with_weir_and_rustls(
    chain: &Chain,
    purpose: Purpose,
    source: crate::trust_anchors::AnchorSource,
) -> [Result<(), rustls::Error>; 2] {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(chain.trust_anchors.iter().cloned());
    let (store, now) = (Arc::new(store), UnixTime::since_unix_epoch(VERIFICATION_TIME));
    if purpose == Purpose::Client {
        let verifiers: [Arc<dyn ClientCertVerifier>; 2] = [
            Arc::new(ClientVerifier::new(&chain.trust_anchors).unwrap()),
            WebPkiClientVerifier::builder_with_provider(store, provider())
                .build()
                .unwrap(),
        ];
        return verifiers.map(|verifier| {
            verifier
                .verify_client_cert(&chain.leaf, &chain.presented_issuers, now)
                .map(drop)
        });
    }
    let own = match source {
        crate::trust_anchors::AnchorSource::CaFile => ServerVerifier::from_ca_file(&chain.trust_anchors),
        crate::trust_anchors::AnchorSource::System => ServerVerifier::from_system_cas(&chain.trust_anchors),
    };
    let verifiers: [Arc<dyn ServerCertVerifier>; 2] = [
        Arc::new(own.unwrap()),
        WebPkiServerVerifier::builder_with_provider(store, provider())
            .build()
            .unwrap(),
    ];
    let host = HOST.try_into().unwrap();
    verifiers.map(|verifier| {
        verifier
            .verify_server_cert(&chain.leaf, &chain.presented_issuers, &host, &[], now)
            .map(drop)
    })
}

fn generate_key_pairs() -> [KeyPair; 4] {
    std::array::from_fn(|_| KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
}

#[test]
fn a_chain_is_accepted_only_if_openssl_accepts_it_and_always_if_rustls_does_too() {
    let keys = generate_key_pairs();
    let chains: Vec<_> = (0..CHAIN_COUNT).map(|seed| random_chain(seed, &keys)).collect();
    for purpose in [Purpose::Client, Purpose::Server] {
        let (mut accepted, mut stricter) = (0, 0);
        for (seed, (chain, is_valid)) in chains.iter().zip(openssl_accepts(&chains, purpose)).enumerate() {
            let source = [
                crate::trust_anchors::AnchorSource::CaFile,
                crate::trust_anchors::AnchorSource::System,
            ][seed % 2];
            let [own, standard] = verify_with_weir_and_rustls(chain, purpose, source);
            let context =
                format!("seed {seed}, {purpose:?}: OpenSSL {is_valid}, Weir {own:?}, rustls {standard:?}");
            let is_supported = standard.is_ok() || chain.is_directly_trusted && purpose == Purpose::Client;
            assert!(own.is_ok() == is_valid || is_valid && !is_supported, "{context}");
            accepted += u64::from(own.is_ok());
            stricter += u64::from(own.is_err() && standard.is_ok());
        }
        println!("{purpose:?}: {accepted} accepted, {stricter} accepted only by rustls");
        assert!(accepted > CHAIN_COUNT / 10 && stricter > CHAIN_COUNT / 20);
    }
}

#[test]
fn a_ca_with_unusual_values_is_usable_next_to_its_expired_predecessor() {
    let keys = generate_key_pairs();
    let generated = (0..CHAIN_COUNT).map(|seed| random_chain(seed, &keys));
    let mut plain = generated.filter(|chain| {
        let is_root = crate::x509_fields::CertFields::parse(&chain.trust_anchors[0])
            .unwrap()
            .is_self_issued();
        is_root
            && !chain.is_directly_trusted
            && verify_with_weir_and_rustls(chain, Purpose::Client, crate::trust_anchors::AnchorSource::CaFile)
                [0]
            .is_ok()
    });
    let mut chain = plain.next().unwrap();
    let parts = Vec::<AnyRef<'_>>::from_der(&chain.trust_anchors[0]).unwrap();
    let parts = parts[0].decode_as::<Vec<AnyRef<'_>>>().unwrap();
    let mut parts: Vec<_> = parts.iter().map(|part| part.to_der().unwrap()).collect();
    if parts.len() == 6 {
        parts.splice(0..0, [vec![0xa0, 3, 2, 1, 2]]);
    }
    parts.truncate(7);
    let uuid = der_value(6, &[&[0x69], &[0x81; 18], &[1]]);
    let extensions = [
        extension(
            &oid("2.5.29.19"),
            true,
            &der_sequence(&[&[1, 1, 0xff, 2, 2, 3, 0xe8]]),
        ),
        extension(&uuid, false, &[5, 0]),
    ];
    parts.push(der_value(0xa3, &[&der_sequence(&[&extensions.concat()])]));
    let [expired, valid] = [b"20200101000000Z", b"99991231235959Z"].map(|end| {
        parts[4] = der_sequence(&[&der_value(0x18, &[b"00010101000000Z"]), &der_value(0x18, &[end])]);
        sign_certificate(&der_sequence(&[&parts.concat()]), &keys[0])
    });
    for (listed, is_valid) in [
        (vec![expired.clone()], false),
        (vec![expired.clone(), valid.clone()], true),
        (vec![valid, expired], true),
    ] {
        chain.trust_anchors = listed;
        assert_eq!(
            openssl_accepts(std::slice::from_ref(&chain), Purpose::Client),
            [is_valid]
        );
        assert_eq!(
            verify_with_weir_and_rustls(
                &chain,
                Purpose::Client,
                crate::trust_anchors::AnchorSource::CaFile
            )[0]
            .is_ok(),
            is_valid
        );
    }
}
