//! Tests that an Ingress keeps its access restrictions when the ConfigMap of ingress-nginx is deleted, as happens on uninstall.

use serde_json::json;

use super::nginx::{HTTP_LISTENER, config_map_yaml, ingress_yaml, nginx_cluster_with};
use crate::NginxConfigMap;
use crate::gateway_api::services;
use crate::resources::Kind;
use crate::tests::Cluster;
use crate::translate::pipeline::translate;

/// Returns a cluster in which the ConfigMap of ingress-nginx had `data` and was then deleted.
fn cluster_after_nginx_uninstall(data: &str) -> Cluster {
    let mut cluster =
        nginx_cluster_with(&[config_map_yaml(data), ingress_yaml("web", "", "a.test/ one", "")]);
    cluster
        .objects
        .remove(Kind::ConfigMap, &NginxConfigMap::Standard.name());
    cluster.reconcile();
    cluster
}

#[test]
fn the_last_settings_stay_in_force_until_there_is_a_new_config_map() {
    let mut cluster =
        cluster_after_nginx_uninstall("whitelist-source-range: 10.0.0.0/8, proxy-body-size: 2k");
    let route = cluster.proxy_route_named("ingress_infra_web_0-0");
    assert_eq!(
        [&route["ip_restriction"]["allow"][0], &route["body_bytes_max"]],
        [&json!("10.0.0.0/8"), &json!(2048)]
    );
    assert_eq!(
        cluster.unenforced(),
        ["ConfigMap ingress-nginx/ingress-nginx-controller"]
    );
    for step in ["created", "deleted again"] {
        cluster.upsert_objects(&config_map_yaml(""));
        cluster.reconcile();
        if step != "created" {
            cluster
                .objects
                .remove(Kind::ConfigMap, &NginxConfigMap::Standard.name());
            cluster.reconcile();
        }
        assert!(
            cluster.proxy_route_named("ingress_infra_web_0-0")["ip_restriction"].is_null(),
            "{step}"
        );
        assert_eq!(cluster.unenforced(), [""; 0], "{step}");
    }
}

#[test]
fn a_pod_that_cannot_write_the_copy_remembers_the_settings() {
    let mut cluster = nginx_cluster_with(&[
        config_map_yaml("block-user-agents: bot"),
        ingress_yaml("web", "", "a.test/ one", ""),
    ]);
    cluster.options.last_nginx_settings = translate(&cluster.objects, &cluster.options).nginx_settings_backup;
    cluster
        .objects
        .remove(Kind::ConfigMap, &NginxConfigMap::Standard.name());
    cluster
        .objects
        .remove(Kind::Service, &services::ingress_service_name(&cluster.options));
    cluster.reconcile();
    assert_eq!(cluster.simulate_request(HTTP_LISTENER, "a.test/"), "503");
}

#[test]
fn settings_that_are_too_large_to_copy_close_the_ingresses() {
    let cluster =
        cluster_after_nginx_uninstall(&format!("location-snippet: '{}'", "gzip on;".repeat(20_000)));
    assert_eq!(cluster.simulate_request(HTTP_LISTENER, "a.test/"), "503");
}
