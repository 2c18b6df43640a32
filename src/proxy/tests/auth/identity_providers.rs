//! JWTs and key documents as identity providers issue them.

use std::sync::Mutex;

use base64::Engine as _;
use base64::engine::general_purpose::{URL_SAFE, URL_SAFE_NO_PAD};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::jwt::{first_non_503_status, send_get};
use crate::tests::access_log::{next_log_line, start_with_access_log};
use crate::tests::downstream::tls::{CertAndKey, TestCa};
use crate::tests::*;

const ISSUER: &str = "https://id.test/";

/// A signing key, derived from its key ID.
#[derive(Clone, Copy)]
struct TestSigningKey(u8);

impl TestSigningKey {
    fn key_pair(self) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[self.0; 32]).unwrap()
    }

    fn jwk(self) -> Value {
        let x = URL_SAFE_NO_PAD.encode(self.key_pair().public_key());
        json!({ "kty": "OKP", "crv": "Ed25519", "kid": self.0.to_string(), "x": x })
    }

    /// A token with padding, as AWS load balancers issue them. `claims` are added to a valid `iss` and `aud`.
    fn sign_jwt(self, claims: &Value) -> String {
        let mut all = json!({ "iss": ISSUER, "aud": "api" });
        for (name, value) in claims.as_object().unwrap() {
            all[name] = value.clone();
        }
        let header = json!({ "alg": "EdDSA", "kid": self.0.to_string() });
        let message = [header, all]
            .map(|part| URL_SAFE.encode(part.to_string()))
            .join(".");
        format!(
            "{message}.{}",
            URL_SAFE.encode(self.key_pair().sign(message.as_bytes()))
        )
    }

    fn bearer_header(self, claims: &Value) -> String {
        format!("Authorization: Bearer {}", self.sign_jwt(claims))
    }
}

async fn send_json_response<S: AsyncRead + AsyncWrite + Unpin>(
    peer: &mut RawConnection<S>,
    status: u16,
    document: &Value,
) {
    let body = document.to_string();
    peer.send(&format!(
        "HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    ))
    .await;
}

/// Publishes `keys` at `/keys`, and a discovery document for `issuer` at any other path.
async fn start_identity_provider(issuer: &'static str, keys: &Arc<Mutex<Vec<Value>>>) -> MockUpstream {
    let keys = Arc::clone(keys);
    MockUpstream::spawn(move |mut peer, _| {
        let keys = Arc::clone(&keys);
        async move {
            let Some(request) = peer.read_head().await else { return };
            let document = match request.head.starts_with("GET /keys ") {
                true => json!({ "keys": *keys.lock().unwrap() }),
                false => json!({ "issuer": issuer, "jwks_uri": format!("http://{}/keys", request.header("host").unwrap()) }),
            };
            send_json_response(&mut peer, 200, &document).await;
        }
    })
    .await
}

fn auth_config_yaml(auth: &str, issuer: &str) -> String {
    format!(
        "all_routes: {{auth: {{{auth}}}}}\nconsumers: [{{name: app, tokens: [{{{issuer}}}]}}, {{name: guest}}]\n"
    )
}

#[tokio::test]
async fn a_new_key_never_gets_401_and_unknown_keys_do_not_flood_the_issuer() {
    let keys = Arc::new(Mutex::new(vec![TestSigningKey(1).jwk()]));
    let (upstream, provider) = (
        MockUpstream::spawn_echo().await,
        start_identity_provider(ISSUER, &keys).await,
    );
    let issuer = format!(
        "issuer: '{ISSUER}', discovery: 'http://{}/oidc'",
        provider.address
    );
    let gateway = Gateway::start(upstream.address, &auth_config_yaml("from: jwt", &issuer));
    with_timeout(async {
        assert_eq!(
            first_non_503_status(&gateway, "/", &TestSigningKey(1).bearer_header(&json!({}))).await,
            200
        );
        keys.lock().unwrap().push(TestSigningKey(2).jwk());
        assert_eq!(
            first_non_503_status(&gateway, "/", &TestSigningKey(2).bearer_header(&json!({}))).await,
            200
        );
        assert_eq!(provider.connection_count(), 4, "two fetches of two documents");
        let expired = TestSigningKey(3).bearer_header(&json!({ "exp": 1 }));
        assert_eq!(send_get(&gateway, "/", &expired).await.status(), 401);
        for id in 4..12 {
            assert_eq!(
                send_get(&gateway, "/", &TestSigningKey(id).bearer_header(&json!({})))
                    .await
                    .status(),
                401
            );
        }
        // On a slow machine, the minimum interval between fetches may elapse and allow another fetch.
        assert!(provider.connection_count() <= 6);
    })
    .await;
}

#[tokio::test]
async fn each_rejection_has_its_reason_in_the_access_log() {
    let keys = Arc::new(Mutex::new(vec![TestSigningKey(1).jwk()]));
    let (upstream, provider) = (
        MockUpstream::spawn_echo().await,
        start_identity_provider(ISSUER, &keys).await,
    );
    let issuer = format!(
        "issuer: '{ISSUER}', jwks: 'http://{}/keys', audience: api, claims: {{org.id: [7, 8]}}",
        provider.address
    );
    let routes = "routes:\n- {name: all, upstream: up}\n\
        - {name: admin, path: /admin, upstream: up, auth: {from: jwt, tokens: {claims: {scope: admin}}}}\n\
        - {name: short, path: /short, upstream: up, auth: {from: jwt, tokens: {lifetime_max: 1h}}}\n\
        - {name: open, path: /open, upstream: up, auth: {from: jwt, anonymous: guest}}\n";
    let auth = "from: [jwt, 'jwt:header:x-assertion']";
    let (gateway, lines) =
        start_with_access_log(upstream.address, &(auth_config_yaml(auth, &issuer) + routes));
    let with = |name: &str, value: Value| {
        TestSigningKey(1).bearer_header(&json!({ "org": { "id": 7 }, name: value }))
    };
    let valid = with("scope", "read admin".into());
    let bare = format!(
        "X-Assertion: {}",
        TestSigningKey(1).sign_jwt(&json!({ "org": { "id": 8 } }))
    );
    let forged = format!("{}.AAAA", valid.rsplit_once('.').unwrap().0);
    let future = json!(99_999_999_999_u64);
    for (path, fields, status, reason) in [
        ("/", bare.clone(), 200, None),
        ("/admin", valid.clone(), 200, None),
        ("/", String::new(), 401, None),
        (
            "/",
            "Authorization: Bearer x".to_owned(),
            401,
            Some("jwt_malformed"),
        ),
        ("/", format!("{valid}|{bare}"), 401, Some("jwt_multiple")),
        (
            "/",
            with("iss", "https://id.test".into()),
            401,
            Some("jwt_issuer"),
        ),
        (
            "/",
            TestSigningKey(2).bearer_header(&json!({})),
            401,
            Some("jwt_unknown_key"),
        ),
        ("/", forged.clone(), 401, Some("jwt_signature")),
        ("/", with("exp", 1.into()), 401, Some("jwt_expired")),
        ("/", with("nbf", future.clone()), 401, Some("jwt_not_yet_valid")),
        ("/", with("exp", "soon".into()), 401, Some("jwt_invalid_time")),
        ("/short", with("exp", future), 401, Some("jwt_lifetime")),
        ("/", with("aud", "web".into()), 401, Some("jwt_audience")),
        ("/", with("org", json!({ "id": 9 })), 401, Some("jwt_claim")),
        (
            "/admin",
            with("scope", "read".into()),
            403,
            Some("jwt_route_claim"),
        ),
        ("/open", forged, 200, Some("jwt_signature")),
    ] {
        assert_eq!(
            with_timeout(first_non_503_status(&gateway, path, &fields)).await,
            status,
            "{reason:?}"
        );
        let line = std::iter::repeat_with(|| next_log_line(&lines)).find(|line| line["status"] != 503);
        assert_eq!(line.unwrap()["reason"].as_str(), reason);
    }
}

#[tokio::test]
async fn a_multi_tenant_issuer_ties_tokens_and_keys_to_their_tenant_and_limits_each() {
    const TEMPLATE: &str = "https://login.test/{tenantid}/v2.0";
    let [a, b] = ["a", "b"].map(|digit| format!("{digit}1111111-2222-3333-4444-555555555555"));
    let name = |tenant: &str| TEMPLATE.replace("{tenantid}", tenant);
    let [mut shared, mut of_a] = [TestSigningKey(1).jwk(), TestSigningKey(2).jwk()];
    (shared["issuer"], of_a["issuer"]) = (TEMPLATE.into(), name(&a).into());
    let keys = Arc::new(Mutex::new(vec![shared, of_a]));
    let (upstream, provider) = (
        MockUpstream::spawn_echo().await,
        start_identity_provider(TEMPLATE, &keys).await,
    );
    let issuer = format!(
        "issuer: '{TEMPLATE}', discovery: 'http://{}/common', audience: api",
        provider.address
    );
    let rules = "rules: [{name: tenant, by: 'claim:org.id', windows: 2/year}]\n";
    let gateway = Gateway::start(
        upstream.address,
        &(auth_config_yaml("from: jwt", &issuer) + rules),
    );
    for (key, issuer, tenant, status) in [
        (TestSigningKey(1), name(&a), &*a, 200),
        (TestSigningKey(2), name(&a), &a, 200),
        (TestSigningKey(1), name(&a), &a, 429),
        (TestSigningKey(1), name(&b), &b, 200),
        (TestSigningKey(2), name(&b), &b, 401),
        (TestSigningKey(1), name(&a), &b, 401),
        (TestSigningKey(1), name("common"), "common", 401),
        (TestSigningKey(1), TEMPLATE.to_owned(), &b, 401),
    ] {
        let fields = key.bearer_header(&json!({ "iss": issuer, "tid": tenant, "org": { "id": tenant } }));
        assert_eq!(
            with_timeout(first_non_503_status(&gateway, "/", &fields)).await,
            status,
            "{issuer} {tenant}"
        );
    }
}

#[tokio::test]
async fn keys_are_fetched_from_a_kubernetes_api_server_with_its_ca_and_a_token() {
    let authority = TestCa::new();
    let CertAndKey {
        cert_pem: cert,
        key_pem: key,
    } = authority.issue(&["127.0.0.1"]);
    let chain = vec![CertificateDer::from_pem_slice(cert.as_bytes()).unwrap()];
    let tls = ServerConfig::builder_with_provider(weir_tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap())
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(tls));
    let api_server = MockUpstream::spawn(move |peer, _| {
        let accepting = acceptor.accept(peer.stream);
        async move {
            let mut peer = RawConnection::new(accepting.await.unwrap());
            let request = peer.read_head().await.unwrap();
            let is_authorized = request.header("authorization").as_deref() == Some("Bearer own-token");
            let status = match request
                .header("accept")
                .unwrap()
                .contains("application/jwk-set+json")
            {
                true if is_authorized => 200,
                true => 403,
                false => 406,
            };
            send_json_response(&mut peer, status, &json!({ "keys": [TestSigningKey(1).jwk()] })).await;
        }
    })
    .await;
    let folder = authority.folder.path();
    std::fs::write(folder.join("token"), "own-token\n").unwrap();
    let issuer = format!(
        "issuer: '{ISSUER}', jwks: 'https://{0}/openid/v1/jwks', ca: {1}/ca.pem, bearer_token_file: {1}/token, \
         claims: {{kubernetes.io.namespace: shop}}",
        api_server.address,
        folder.display()
    );
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, &auth_config_yaml("from: jwt", &issuer));
    for (namespace, status) in [("shop", 200), ("other", 401)] {
        let fields = TestSigningKey(1).bearer_header(&json!({ "kubernetes.io": { "namespace": namespace } }));
        assert_eq!(
            with_timeout(first_non_503_status(&gateway, "/", &fields)).await,
            status
        );
    }
}

#[tokio::test]
async fn client_id_replaces_aud_only_as_a_required_claim() {
    let keys = Arc::new(Mutex::new(vec![TestSigningKey(1).jwk()]));
    let (upstream, provider) = (
        MockUpstream::spawn_echo().await,
        start_identity_provider(ISSUER, &keys).await,
    );
    let issuer = format!(
        "issuer: '{ISSUER}', jwks: 'http://{}/keys', claims: {{client_id: shop, token_use: access}}",
        provider.address
    );
    let gateway = Gateway::start(upstream.address, &auth_config_yaml("from: jwt", &issuer));
    for (client, status) in [("shop", 200), ("other", 401)] {
        let fields = TestSigningKey(1)
            .bearer_header(&json!({ "aud": null, "token_use": "access", "client_id": client }));
        assert_eq!(
            with_timeout(first_non_503_status(&gateway, "/", &fields)).await,
            status
        );
    }
}
