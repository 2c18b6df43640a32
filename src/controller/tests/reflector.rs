//! Tests that the store converges to the API server's objects after any fault.

use std::fs;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use kube::api::ListParams;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use rcgen::{CertificateParams, KeyPair};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use super::*;
use crate::client::ClientError;
use crate::client::request::{ApiClient, requests};

#[tokio::test]
async fn lists_come_in_pages_and_changes_after_them() {
    let server = Server::start().await;
    put_sample_objects(&server);
    for route in 0..600 {
        server.put_object(
            "HTTPRoute",
            "shop",
            &format!("route-{route}"),
            json!({"spec": {"change": 0}}),
        );
    }
    let node = Node::start(controller_options(&server).await);
    node.wait_for_sync(&server).await;
    let pages = server.recorded_calls();
    let pages = pages
        .iter()
        .filter(|call| call.resource_plural == "httproutes" && call.query.contains_key("continue"));
    assert_eq!(pages.count(), 2);
    server.put_object("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    server.delete("HTTPRoute", &ApiName::new("shop", "b"));
    server.put_object("HTTPRoute", "shop", "new", json!({"spec": {"change": 1}}));
    node.wait_for_sync(&server).await;
    let lists = server.recorded_calls();
    let lists = lists
        .iter()
        .filter(|call| call.resource_plural == "httproutes" && call.query.contains_key("limit"));
    assert_eq!(lists.count(), 3, "changes come by the watch");
}

#[tokio::test]
async fn an_expired_paginated_list_is_repeated_without_pages() {
    let server = Server::start().await;
    for route in 0..300 {
        server.put_object("HTTPRoute", "shop", &format!("route-{route}"), json!({}));
    }
    server.set_fault("HTTPRoute", Fault::ExpiredContinueToken);
    let node = Node::start(controller_options(&server).await);
    node.wait_for_sync(&server).await;
    assert!(server.triggered_fault_count("HTTPRoute") > 0);
}

#[tokio::test]
async fn no_change_is_missed_by_a_watch_that_ends_breaks_or_falls_silent() {
    for fault in [Fault::TruncatedWatch, Fault::SingleEventWatch, Fault::SilentWatch] {
        let server = Server::start().await;
        put_sample_objects(&server);
        let node = Node::start(controller_options(&server).await);
        node.wait_for_sync(&server).await;
        server.set_fault("HTTPRoute", fault);
        for change in 1..4 {
            server.put_object("HTTPRoute", "shop", "a", json!({"spec": {"change": change}}));
            server.put_object("HTTPRoute", "shop", &format!("new-{change}"), json!({}));
            let fired = server.triggered_fault_count("HTTPRoute");
            wait_until("the fault does something", || {
                server.triggered_fault_count("HTTPRoute") > fired
            })
            .await;
        }
        if fault != Fault::SilentWatch {
            server.set_fault("HTTPRoute", None);
        }
        node.wait_for_sync(&server).await;
    }
}

#[tokio::test]
async fn versions_that_are_forgotten_lead_to_another_list() {
    let server = Server::start().await;
    put_sample_objects(&server);
    let node = Node::start(controller_options(&server).await);
    node.wait_for_sync(&server).await;
    server.set_down(true);
    server.delete("HTTPRoute", &ApiName::new("shop", "a"));
    server.put_object("HTTPRoute", "shop", "new", json!({}));
    server.compact_event_history();
    server.set_down(false);
    node.wait_for_sync(&server).await;
    assert!(server.triggered_fault_count("HTTPRoute") > 0);
}

#[tokio::test]
async fn a_node_waits_for_required_kinds_and_does_without_the_others() {
    let server = Server::start().await;
    put_sample_objects(&server);
    server.set_fault("Secret", Fault::Status(403));
    server.set_fault("Ingress", Fault::Status(403));
    server.set_fault("KongPlugin", Fault::Forbidden);
    let mut options = controller_options(&server).await;
    options.timing.initial_sync_timeout = Duration::from_millis(100);
    let node = Node::start(options);
    wait_until("Secrets are refused for longer than the node's patience", || {
        server.triggered_fault_count("Secret") > 10 && node.handle.metrics().forbidden_kinds() == ["secrets"]
    })
    .await;
    assert_eq!(node.sync_state(), SyncState::AwaitingInitialLists);
    server.set_fault("Secret", None);
    node.wait_for_sync(&server).await;
    // Losing the permission again removes no objects from the store.
    server.set_fault("Secret", Fault::Status(403));
    server.set_down(true);
    server.set_down(false);
    let fired = server.triggered_fault_count("Secret");
    wait_until("Secrets are refused again", || {
        server.triggered_fault_count("Secret") > fired + 2
    })
    .await;
    assert_eq!(node.object_names(Kind::Secret), ["shop/tls"]);
}

#[tokio::test]
async fn a_kind_that_the_cluster_does_not_know_is_looked_for_until_it_does() {
    let server = Server::start().await;
    put_sample_objects(&server);
    server.set_fault("GRPCRoute", Fault::CrdNotInstalled);
    let node = Node::start(controller_options(&server).await);
    node.wait_for_sync(&server).await;
    server.put_object("GRPCRoute", "shop", "calls", json!({}));
    server.set_fault("GRPCRoute", None);
    node.wait_for_sync(&server).await;
}

#[tokio::test]
async fn a_404_from_a_proxy_removes_nothing() {
    assert_fault_removes_nothing(Fault::Status(404)).await;
}

#[tokio::test]
async fn an_api_server_that_has_not_loaded_rbac_and_discovery_removes_nothing() {
    assert_fault_removes_nothing(Fault::Forbidden).await;
}

async fn assert_fault_removes_nothing(fault: Fault) {
    let server = Server::start().await;
    put_sample_objects(&server);
    let node = Node::start(controller_options(&server).await);
    node.wait_for_sync(&server).await;
    server.set_fault("HTTPRoute", fault);
    server.set_down(true);
    server.set_down(false);
    wait_until("routes are asked for", || {
        server.triggered_fault_count("HTTPRoute") > 3
    })
    .await;
    assert_eq!(node.object_names(Kind::HttpRoute), ["shop/a", "shop/b"]);
    server.delete("HTTPRoute", &ApiName::new("shop", "a"));
    server.set_fault("HTTPRoute", None);
    node.wait_for_sync(&server).await;
}

#[tokio::test]
async fn throttled_requests_are_retried() {
    let server = Server::start().await;
    put_sample_objects(&server);
    server.set_fault("HTTPRoute", Fault::Throttled);
    let options = controller_options(&server).await;
    let request = requests(Kind::HttpRoute, None)
        .list(&ListParams::default())
        .unwrap();
    let answer = ApiClient(options.access.client().unwrap())
        .call::<Value>(request)
        .await;
    assert_eq!(answer.unwrap_err().retry_after(), Duration::from_secs(1));
    let node = Node::start(options);
    wait_until("it is asked", || server.triggered_fault_count("HTTPRoute") > 0).await;
    server.set_fault("HTTPRoute", None);
    node.wait_for_sync(&server).await;
}

#[tokio::test]
async fn an_api_server_that_is_away_empties_nothing() {
    let server = Server::start().await;
    put_sample_objects(&server);
    let node = Node::start(controller_options(&server).await);
    node.wait_for_sync(&server).await;
    let before = node.objects.borrow().clone();
    server.set_down(true);
    let errors = || {
        let mut errors = 0;
        for metric in crate::ApiserverMetrics::METRICS
            .iter()
            .filter(|metric| metric.name == "kubernetes_errors")
        {
            metric.read(node.handle.metrics(), |_, _| errors += 1);
        }
        errors
    };
    wait_until("every kind is missed", || errors() >= Kind::ALL.len()).await;
    server.delete("HTTPRoute", &ApiName::new("shop", "a"));
    assert_eq!(*node.objects.borrow(), before);
    assert_eq!(node.sync_state(), SyncState::Synced);
    server.set_down(false);
    node.wait_for_sync(&server).await;
}

#[tokio::test]
async fn a_start_without_the_api_server_uses_the_cache() {
    let server = Server::start().await;
    put_sample_objects(&server);
    let folder = tempfile::tempdir().unwrap();
    let mut options = controller_options(&server).await;
    options.cache_file = Some(folder.path().join("objects"));
    let node = Node::start(options.clone());
    node.wait_for_sync(&server).await;
    let before = node.objects.borrow().clone();
    let copy = crate::reflector::object_cache::ObjectCache(folder.path().join("objects"));
    wait_until("all of it is copied", || {
        copy.read().ok().flatten().as_ref() == Some(&before)
    })
    .await;
    node.handle.stop().await;

    server.set_down(true);
    options.timing.initial_sync_timeout = Duration::from_millis(100);
    let node = Node::start(options.clone());
    wait_until("the copy is in use", || {
        node.sync_state() == SyncState::UsingCachedObjects
    })
    .await;
    let mut cached = before;
    cached.may_lack_route_policies = true;
    assert_eq!(*node.objects.borrow(), cached);
    server.delete("HTTPRoute", &ApiName::new("shop", "a"));
    server.set_down(false);
    node.wait_for_sync(&server).await;
    node.handle.stop().await;

    // A damaged cache file does not prevent startup. The node reads the cache before it skips the forbidden kinds.
    fs::write(folder.path().join("objects"), "weir").unwrap();
    server.set_fault("Ingress", Fault::Status(403));
    let node = Node::start(options);
    wait_until("the API server is believed", || {
        node.sync_state() == SyncState::Synced
    })
    .await;
    assert_eq!(node.object_names(Kind::HttpRoute), ["shop/b"]);
}

#[tokio::test]
async fn only_what_may_be_needed_is_asked_for() {
    let server = Server::start().await;
    put_sample_objects(&server);
    server.put_object("Secret", "shop", "release", json!({"type": "helm.sh/release.v1"}));
    server.put_object("HTTPRoute", "other", "c", json!({}));
    server.put_object("Service", "weir", "own", json!({}));
    server.put_object("Service", "other", "theirs", json!({}));
    let mut options = controller_options(&server).await;
    options.watched_namespaces = vec!["shop".to_owned()];
    let node = Node::start(options);
    wait_until("the node knows all", || node.sync_state() == SyncState::Synced).await;
    assert_eq!(node.object_names(Kind::Secret), ["shop/tls"]);
    assert_eq!(node.object_names(Kind::HttpRoute), ["shop/a", "shop/b"]);
    assert_eq!(node.object_names(Kind::Service), ["shop/cart", "weir/own"]);
    assert_eq!(node.object_names(Kind::Namespace), ["shop"]);
    server.put_object(
        "Secret",
        "shop",
        "release",
        json!({"type": "helm.sh/release.v1", "data": {}}),
    );
    server.put_object("Secret", "shop", "last", json!({}));
    wait_until("the last Secret is known", || {
        node.object_names(Kind::Secret).contains(&"shop/last".to_owned())
    })
    .await;
    assert_eq!(node.object_names(Kind::Secret), ["shop/last", "shop/tls"]);
}

#[tokio::test]
async fn secrets_are_loaded_together_with_the_first_reference_and_dropped_with_the_last() {
    let server = Server::start().await;
    for kind in [Kind::Secret, Kind::ConfigMap] {
        for name in ["unrelated", "web"] {
            server.put_object(kind.resource().kind, "team", name, json!({"data": {"a": "1"}}));
        }
    }
    let name = Name::new("team", "web");
    let (torn, was_torn) = watch::channel(false);
    let node = Node::with_translation(controller_options(&server).await, move |objects| {
        if objects.iter(Kind::Gateway).count() != objects.iter(Kind::Secret).count() {
            torn.send_replace(true);
        }
        Translation::default()
    });
    wait_until("the node is synced", || node.sync_state() == SyncState::Synced).await;
    server.put_object("Gateway", "team", "web", json!({}));
    wait_until("the Secret is loaded", || {
        node.object_names(Kind::Secret) == ["team/web"]
    })
    .await;
    server.put_object("Secret", "team", "unrelated", json!({"data": {"a": "2"}}));
    server.put_object("Secret", "team", "web", json!({"data": {"a": "2"}}));
    wait_until("the Secret is updated", || {
        let seen = node.objects.borrow();
        seen.get(Kind::Secret, &name)
            .is_some_and(|secret| secret.to_value()["data"]["a"] == "2")
    })
    .await;
    server.delete("Gateway", &api_name(&name));
    wait_until("the Secret is dropped", || {
        node.object_names(Kind::Secret).is_empty()
    })
    .await;
    assert!(!*was_torn.borrow() && node.object_names(Kind::ConfigMap).is_empty());
    for call in server
        .recorded_calls()
        .iter()
        .filter(|call| ["secrets", "configmaps"].contains(&&*call.resource_plural))
    {
        let selector = call.query.get("fieldSelector").map_or("", String::as_str);
        assert!(
            call.is_metadata_only || selector.starts_with("metadata.name="),
            "{call:?}"
        );
        assert!(
            !selector.contains("unrelated") && !call.query.contains_key("continue"),
            "{call:?}"
        );
    }
}

#[tokio::test]
async fn a_node_shows_its_token_to_a_server_whose_certificate_it_trusts() {
    let key = KeyPair::generate().unwrap();
    let cert = CertificateParams::new(["127.0.0.1".to_owned()])
        .unwrap()
        .self_signed(&key)
        .unwrap();
    let private = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    let tls = ServerConfig::builder_with_provider(weir_tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![cert.der().clone()], private)
        .unwrap();
    let server = Server::start_with_tls(Some(TlsAcceptor::from(Arc::new(tls)))).await;
    put_sample_objects(&server);
    let folder = tempfile::tempdir().unwrap();
    let token = folder.path().join("token");
    fs::write(&token, "secret").unwrap();
    let cluster = json!({
        "server": format!("https://{}", server.address),
        "certificate-authority-data": BASE64_STANDARD.encode(cert.pem()),
    });
    let mut options = controller_options(&server).await;
    options.access = client_config(folder.path(), &cluster, &json!({"tokenFile": token})).await;
    let node = Node::start(options);
    node.wait_for_sync(&server).await;
    assert!(
        server
            .recorded_calls()
            .iter()
            .all(|call| call.authorization.as_deref() == Some("Bearer secret"))
    );
}

#[tokio::test]
async fn a_kubeconfig_that_cannot_be_used_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("kubeconfig");
    for text in ["", "clusters: 7", "current-context: none"] {
        fs::write(&path, text).unwrap();
        let error = ClientConfig::from_kubeconfig(&path).await.unwrap_err();
        assert!(matches!(error, ClientError::Kubeconfig { .. }), "{error}");
        assert!(error.to_string().contains("kubeconfig"), "{error}");
    }
}

#[tokio::test]
async fn after_any_faults_the_node_knows_what_a_fresh_list_would_tell() {
    // `scripts/test-slow properties` tries other seeds.
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(0, |seed| seed.parse().unwrap());
    println!("PROPTEST_RNG_SEED={seed}");
    let rng = &mut StdRng::seed_from_u64(seed);
    let server = Server::start().await;
    put_sample_objects(&server);
    let node = Node::start(controller_options(&server).await);
    let kinds = [Kind::HttpRoute, Kind::Gateway, Kind::Secret, Kind::EndpointSlice];
    let faults = [
        None,
        Some(Fault::Status(500)),
        Some(Fault::Status(403)),
        Some(Fault::Status(404)),
        Some(Fault::Status(410)),
        Some(Fault::TruncatedWatch),
        Some(Fault::SingleEventWatch),
        Some(Fault::ExpiredContinueToken),
    ];
    for _ in 0..400 {
        let kind = *kinds.choose(rng).unwrap();
        let name = format!("object-{}", rng.random_range(0..20));
        match rng.random_range(0..20) {
            0..10 => server.put_object(
                kind.resource().kind,
                "shop",
                &name,
                json!({"spec": {"change": rng.random::<u32>()}}),
            ),
            10..15 => server.delete(kind.resource().kind, &ApiName::new("shop", name)),
            15..18 => server.set_fault(kind.resource().kind, *faults.choose(rng).unwrap()),
            18 => server.compact_event_history(),
            _ => server.set_down(rng.random()),
        }
        // Sleep for a random time, so that faults occur at any point of a request.
        tokio::time::sleep(Duration::from_millis(rng.random_range(0..5))).await;
    }
    for kind in kinds {
        server.set_fault(kind.resource().kind, None);
    }
    server.set_down(false);
    node.wait_for_sync(&server).await;
}
