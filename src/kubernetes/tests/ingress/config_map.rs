//! Deleting the ConfigMap of ingress-nginx, as its uninstall does, never opens an Ingress.

use serde_json::json;

use super::nginx::{HTTP, cluster, config_map, ingress};
use crate::NginxConfigMap;
use crate::gateway_api::services;
use crate::resources::Kind;
use crate::tests::Cluster;
use crate::translate::pipeline::translate;

/// Returns a cluster in which the ConfigMap of ingress-nginx had `data` and was then deleted.
fn uninstalled(data: &str) -> Cluster {
    let mut cluster = cluster(&[config_map(data), ingress("web", "", "a.test/ one", "")]);
    cluster
        .objects
        .remove(Kind::ConfigMap, &NginxConfigMap::Standard.name());
    cluster.settle();
    cluster
}

#[test]
fn the_last_settings_stay_in_force_until_there_is_a_new_config_map() {
    let mut cluster = uninstalled("whitelist-source-range: 10.0.0.0/8, proxy-body-size: 2k");
    let route = cluster.route("ingress_infra_web_0-0");
    assert_eq!(
        [&route["ip_restriction"]["allow"][0], &route["body_bytes_max"]],
        [&json!("10.0.0.0/8"), &json!(2048)]
    );
    assert_eq!(
        cluster.unenforced(),
        ["ConfigMap ingress-nginx/ingress-nginx-controller"]
    );
    for step in ["created", "deleted again"] {
        cluster.put(&config_map(""));
        cluster.settle();
        if step != "created" {
            cluster
                .objects
                .remove(Kind::ConfigMap, &NginxConfigMap::Standard.name());
            cluster.settle();
        }
        assert!(
            cluster.route("ingress_infra_web_0-0")["ip_restriction"].is_null(),
            "{step}"
        );
        assert_eq!(cluster.unenforced(), [""; 0], "{step}");
    }
}

#[test]
fn a_pod_that_cannot_write_the_copy_remembers_the_settings() {
    let mut cluster = cluster(&[
        config_map("block-user-agents: bot"),
        ingress("web", "", "a.test/ one", ""),
    ]);
    cluster.options.last_nginx_settings = translate(&cluster.objects, &cluster.options).nginx_settings;
    cluster
        .objects
        .remove(Kind::ConfigMap, &NginxConfigMap::Standard.name());
    cluster
        .objects
        .remove(Kind::Service, &services::ingress_service(&cluster.options));
    cluster.settle();
    assert_eq!(cluster.send(HTTP, "a.test/"), "503");
}

#[test]
fn settings_that_are_too_large_to_copy_close_the_ingresses() {
    let cluster = uninstalled(&format!("location-snippet: '{}'", "gzip on;".repeat(20_000)));
    assert_eq!(cluster.send(HTTP, "a.test/"), "503");
}
