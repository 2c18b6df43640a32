//! An object cache that a released version wrote still serves and protects its routes. The file never changes.

use std::fs;

use cluster_tests::api_server::kubeconfig;
use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::{Cluster, Network};

/// Written by 0.6.0. It has a Gateway, a route that redirects, a RoutePolicy with `auth`, and a LimitPolicy of 2 per year.
const OBJECTS_OF_0_6_0: &[u8] = include_bytes!("../../../snapshots/v0.6.0-objects/objects");

#[tokio::test]
async fn the_object_cache_of_0_6_0_keeps_routes_authentication_and_limits() {
    cluster_tests::require!(Namespaces);
    let folder = tempfile::tempdir().expect("the temporary directory is writable");
    let [cache, client_config] = ["objects", "kubeconfig"].map(|name| folder.path().join(name));
    fs::write(&cache, OBJECTS_OF_0_6_0).expect("the folder is writable");
    // No API server listens there.
    let api_server = kubeconfig((Network::BRIDGE_IPV4, 6443).into());
    fs::write(&client_config, api_server.to_string()).expect("the folder is writable");
    let environment = [("KUBECONFIG", client_config), ("WEIR_KUBERNETES_COPY", cache)]
        .map(|(name, path)| (name.to_owned(), path.display().to_string()));
    let cluster = Cluster::with_limit(1)
        .without_rate_limit()
        .node_count(1)
        .on_hosts(1)
        .config_yaml("consumers: [{name: acme, keys: 'sha256:afacab3575137afa4e00d9cbcafcb14c9ae25f779d964eb0ea5b2c4eb5dfd163'}]")
        .args(&["--kubernetes"])
        .environment(0, environment.to_vec())
        .start()
        .await;

    let gateway = (cluster.network().host(0).address(), 10_000).into();
    let mut connection = RawConnection::open(gateway).await.expect("the Gateway listens");
    let key = "x-api-key: acme-key\r\n";
    let mut statuses = Vec::new();
    for headers in ["", key, key, key] {
        statuses.push(
            connection
                .get("", "ann", headers)
                .await
                .expect("the node answers"),
        );
    }
    assert_eq!(statuses, [401, 302, 302, 429]);
}
