//! Nodes take their routes from the resources of a fake API server.

use std::net::{IpAddr, SocketAddr};

use cluster_tests::admin::fetch_finding_codes;
use cluster_tests::api_server::{Fault, Name, Server, kubeconfig};
use cluster_tests::clients::load_balancer::Endpoints;
use cluster_tests::clients::traffic::Traffic;
use cluster_tests::host::clock;
use cluster_tests::http_client::fetch;
use cluster_tests::{Client, Cluster, DEADLINE, Network, Node, Upstream, wait_until};
use hyper::StatusCode;
use serde_json::{Value, json};

/// The first port that is assigned to a Gateway on the pods.
const FIRST_GATEWAY_PORT: u16 = 10_000;

/// Returns the address of the fake API server.
fn api_server_address() -> SocketAddr {
    (Network::BRIDGE_IPV4, 6443).into()
}

/// Starts two nodes that are configured from the API server. Each node stores its own copy of the objects in `folder`.
async fn launch_cluster(folder: &std::path::Path) -> Cluster {
    let path = folder.join("kubeconfig");
    std::fs::write(&path, kubeconfig(api_server_address()).to_string()).expect("the folder is writable");
    let mut builder = Cluster::with_limit(1)
        .without_rate_limit()
        .node_count(2)
        .on_hosts(2);
    builder = builder.args(&["--kubernetes"]);
    for node in 0..2 {
        let copy = folder.join(format!("copy-{node}")).display().to_string();
        let variables = [
            ("KUBECONFIG", path.display().to_string()),
            ("WEIR_KUBERNETES_COPY", copy),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value));
        builder = builder.environment(node, variables.to_vec());
    }
    builder.start_without_waiting().await
}

/// Creates a Gateway and a route to `upstream` with a rate limit of five requests.
fn put_gateway_and_route(server: &Server, upstream: SocketAddr) {
    server.put_gateway();
    put_service_endpoints(server, &[upstream]);
    server.put_object("HTTPRoute", "shop", "app", http_route_spec("/"));
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "app"});
    let rule = json!({"by": "header:x-client", "windows": "5/year"});
    let limits = json!({"spec": {"targetRefs": [target], "rules": [rule]}});
    server.put_object("LimitPolicy", "shop", "five", limits);
}

/// Sets the endpoints of the Service to `pods`, each with its own port.
fn put_service_endpoints(server: &Server, pods: &[SocketAddr]) {
    for place in 0..3 {
        let endpoints: Vec<_> = pods.get(place).into_iter().collect();
        let port = endpoints.first().map(|pod| json!({"port": pod.port()}));
        let endpoint =
            |pod: &&SocketAddr| json!({"addresses": [pod.ip().to_string()], "conditions": {"ready": true}});
        let slice = json!({
            "metadata": {"labels": {"kubernetes.io/service-name": "app"}},
            "addressType": "IPv4",
            "ports": port.into_iter().collect::<Vec<_>>(),
            "endpoints": endpoints.iter().map(endpoint).collect::<Vec<_>>(),
        });
        server.put_object("EndpointSlice", "shop", &format!("app-{place}"), slice);
    }
}

fn http_route_spec(path: &str) -> Value {
    let rule = json!({"matches": [{"path": {"value": path}}], "backendRefs": [{"name": "app", "port": 80}]});
    json!({"spec": {"parentRefs": [{"name": "web"}], "rules": [rule]}})
}

async fn fetch_status_code(host: IpAddr, path: &str) -> Option<StatusCode> {
    let answer = fetch((host, FIRST_GATEWAY_PORT).into(), path).await;
    answer.ok().map(|answer| answer.status)
}

#[tokio::test]
async fn one_limit_of_an_object_holds_over_all_nodes_and_outlives_the_api_server() {
    cluster_tests::require!(Namespaces);
    let folder = tempfile::tempdir().expect("the temporary directory is writable");
    let mut cluster = launch_cluster(folder.path()).await;
    let server = Server::start_at(api_server_address(), None).await;
    put_gateway_and_route(&server, cluster.upstream.address());
    cluster.await_formed().await;
    let hosts = [0, 1].map(|node| cluster.network().host(node).address());

    // Requests go to the two nodes in turn.
    let mut client = Client::new("client");
    let mut statuses = Vec::new();
    for number in 0..10 {
        let answer = client
            .try_get((hosts[number % 2], FIRST_GATEWAY_PORT).into())
            .await;
        statuses.push(answer.expect("it is answered").status.as_u16());
    }
    assert_eq!(statuses, [200, 200, 200, 200, 200, 429, 429, 429, 429, 429]);
    let policy = |server: &Server| {
        server
            .objects("limitpolicies")
            .values()
            .next()
            .cloned()
            .unwrap_or_default()
    };
    wait_until("the policy says that it is in force", DEADLINE, async || {
        let policy = policy(&server);
        let enforced = &policy["status"]["ancestors"][0]["conditions"][1]["status"];
        if enforced == "True" {
            Ok(())
        } else {
            Err(policy.to_string())
        }
    })
    .await;

    // A node that starts during an API server outage uses the objects that its previous process saved.
    server.set_down(true);
    cluster.nodes[1].kill();
    cluster.nodes[1].start();
    cluster.await_formed().await;
    let answer = client.try_get((hosts[1], FIRST_GATEWAY_PORT).into()).await;
    assert_eq!(
        answer.expect("it is answered").status,
        StatusCode::TOO_MANY_REQUESTS
    );

    server.put_object("HTTPRoute", "shop", "app", http_route_spec("/moved"));
    server.set_down(false);
    for host in hosts {
        wait_until("the change is in force", DEADLINE, async || {
            // Polling can exceed the rate limit, so check only whether the status is 404.
            let found = [
                fetch_status_code(host, "/").await,
                fetch_status_code(host, "/moved").await,
            ];
            let is_missing = found.map(|status| status == Some(StatusCode::NOT_FOUND));
            if is_missing == [true, false] {
                Ok(())
            } else {
                Err(format!("{found:?}"))
            }
        })
        .await;
    }
}

#[tokio::test]
async fn pods_are_replaced_behind_a_route_without_a_request_that_fails() {
    cluster_tests::require!(Namespaces);
    let folder = tempfile::tempdir().expect("the temporary directory is writable");
    let mut cluster = launch_cluster(folder.path()).await;
    let server = Server::start_at(api_server_address(), None).await;
    let mut pods = Vec::new();
    for _ in 0..3 {
        pods.push(Upstream::start_at(Network::BRIDGE_IPV4.into()).await);
    }
    let addresses = |pods: &[Upstream]| pods.iter().map(Upstream::address).collect::<Vec<_>>();
    put_gateway_and_route(&server, pods[0].address());
    put_service_endpoints(&server, &addresses(&pods));
    server.delete("LimitPolicy", &Name::new("shop", "five"));
    cluster.await_formed().await;
    let gateways = [0, 1].map(|node| (cluster.network().host(node).address(), FIRST_GATEWAY_PORT).into());
    let mut traffic = Traffic::start(2, &Endpoints::always_ready(&gateways));
    traffic.await_more_responses(100).await;
    for _ in 0..3 {
        // Stop the pod before its endpoint is removed, as happens when the API server is busy.
        drop(pods.remove(0));
        traffic.await_more_responses(20).await;
        pods.push(Upstream::start_at(Network::BRIDGE_IPV4.into()).await);
        put_service_endpoints(&server, &addresses(&pods));
        traffic.await_more_responses(100).await;
    }
    traffic.stop().await;
    let last = pods.iter().map(|pod| pod.request_count(Traffic::CLIENT_IDENTITY));
    assert!(last.min() > Some(0), "one got no request");
}

#[tokio::test]
async fn a_route_switches_between_services_without_a_failed_request() {
    cluster_tests::require!(Namespaces);
    let folder = tempfile::tempdir().expect("the temporary directory is writable");
    let mut cluster = launch_cluster(folder.path()).await;
    let server = Server::start_at(api_server_address(), None).await;
    let (blue, green) = (
        Upstream::start_at(Network::BRIDGE_IPV4.into()).await,
        Upstream::start_at(Network::BRIDGE_IPV4.into()).await,
    );
    put_gateway_and_route(&server, blue.address());
    server.delete("LimitPolicy", &Name::new("shop", "five"));
    server.put_object(
        "Service",
        "shop",
        "green",
        json!({"spec": {"ports": [{"port": 80}]}}),
    );
    let slice = json!({
        "metadata": {"labels": {"kubernetes.io/service-name": "green"}},
        "ports": [{"port": green.address().port()}],
        "endpoints": [{"addresses": [green.address().ip().to_string()]}],
    });
    server.put_object("EndpointSlice", "shop", "green", slice);
    cluster.await_formed().await;
    let gateway = (cluster.network().host(0).address(), FIRST_GATEWAY_PORT).into();
    let mut traffic = Traffic::start(2, &Endpoints::always_ready(&[gateway]));
    for (service, pod) in [("green", &green), ("app", &blue)].repeat(3) {
        let mut switched = http_route_spec("/");
        switched["spec"]["rules"][0]["backendRefs"][0]["name"] = json!(service);
        let before = pod.request_count(Traffic::CLIENT_IDENTITY);
        server.put_object("HTTPRoute", "shop", "app", switched);
        wait_until("the switch takes effect", DEADLINE, async || {
            let received = pod.request_count(Traffic::CLIENT_IDENTITY) - before;
            if received > 10 {
                Ok(())
            } else {
                Err(format!("{received} requests"))
            }
        })
        .await;
    }
    traffic.await_more_responses(20).await;
    traffic.stop().await;
}

#[tokio::test]
async fn an_invalid_file_blocks_no_change_and_an_invalid_window_is_reported() {
    cluster_tests::require!(Namespaces);
    let folder = tempfile::tempdir().expect("the temporary directory is writable");
    let path = folder.path().join("kubeconfig");
    std::fs::write(&path, kubeconfig(api_server_address()).to_string()).expect("the folder is writable");
    let builder = Cluster::with_limit(1)
        .without_rate_limit()
        .node_count(1)
        .on_hosts(1);
    let builder = builder
        .config_yaml("limits: {hide_headers: false}\n")
        .args(&["--kubernetes"]);
    let variables = vec![("KUBECONFIG".to_owned(), path.display().to_string())];
    let mut cluster = builder.environment(0, variables).start_without_waiting().await;
    let server = Server::start_at(api_server_address(), None).await;
    put_gateway_and_route(&server, cluster.upstream.address());
    cluster.await_formed().await;
    let node = &cluster.nodes[0];
    let reports = async |code: &str| {
        let status = node.fetch_admin_json("/v1/status").await?.to_string();
        if status.contains(code) {
            Ok(())
        } else {
            Err(status)
        }
    };
    cluster.write_config("limits: {typo: true}\n");
    node.reload();
    wait_until("the file is refused", DEADLINE, async || {
        reports("reload-refused").await
    })
    .await;

    let rule = json!({"windows": ["1/year", "9/fortnight"]});
    let limits = json!({"spec": {"targetRefs": [{"kind": "Service", "name": "app"}], "rules": [rule]}});
    server.put_object("LimitPolicy", "shop", "five", limits);
    let host = cluster.network().host(0).address();
    wait_until("the valid window is enforced", DEADLINE, async || {
        let limit = fetch((host, FIRST_GATEWAY_PORT).into(), "/")
            .await
            .map_err(|error| error.to_string())?
            .headers;
        if limit
            .get("x-ratelimit-limit-year")
            .is_some_and(|hits| hits == "1")
        {
            Ok(())
        } else {
            Err(format!("{limit:?}"))
        }
    })
    .await;
    for code in ["policy-not-enforced", "reload-refused"] {
        wait_until(code, DEADLINE, async || reports(code).await).await;
    }
    assert_eq!(
        node.fetch_metric("weir_kubernetes_unenforced", "limitpolicies")
            .await,
        Ok(1.0)
    );

    let rule = json!({"windows": ["1/year"]});
    let limits = json!({"spec": {"targetRefs": [{"kind": "Service", "name": "app"}], "rules": [rule]}});
    server.put_object("LimitPolicy", "shop", "five", limits);
    await_finding(node, "policy-not-enforced", false).await;
}

#[tokio::test]
async fn a_missing_permission_is_reported_until_it_is_granted() {
    cluster_tests::require!(Namespaces);
    let folder = tempfile::tempdir().expect("the temporary directory is writable");
    let mut cluster = launch_cluster(folder.path()).await;
    let server = Server::start_at(api_server_address(), None).await;
    server.set_fault("Service", Fault::Status(403));
    put_gateway_and_route(&server, cluster.upstream.address());
    await_finding(&cluster.nodes[0], "kubernetes-forbidden", true).await;
    server.set_fault("Service", None);
    cluster.await_formed().await;
    await_finding(&cluster.nodes[0], "kubernetes-forbidden", false).await;
}

async fn await_finding(node: &Node, code: &str, is_expected: bool) {
    wait_until(code, DEADLINE, async || {
        let codes = fetch_finding_codes(node.admin_address()).await?;
        (codes.iter().any(|it| it == code) == is_expected)
            .then_some(())
            .ok_or(format!("{codes:?}"))
    })
    .await;
}

#[tokio::test]
async fn the_previous_report_of_a_policy_outlives_a_stop_of_all_nodes() {
    cluster_tests::require!(Namespaces, FakeTime);
    let folder = tempfile::tempdir().expect("the temporary directory is writable");
    let mut cluster = launch_cluster(folder.path()).await;
    let server = Server::start_at(api_server_address(), None).await;
    put_gateway_and_route(&server, cluster.upstream.address());
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "app"});
    let rule = json!({"by": "header:x-client", "windows": "5/day", "report": true});
    server.put_object(
        "LimitPolicy",
        "shop",
        "five",
        json!({"spec": {"targetRefs": [target], "rules": [rule]}}),
    );
    cluster.nodes.iter_mut().for_each(Node::kill);
    let until_noon = 43_200.0 - (clock::now_unix_ms() / 1_000 % 86_400) as f64;
    for (day, window) in [(1.0, "current"), (2.0, "previous")] {
        for node in &mut cluster.nodes {
            let snapshot = (
                "WEIR_SNAPSHOT".to_owned(),
                folder.path().join(node.id()).display().to_string(),
            );
            for (name, value) in clock::skewed_clock_env(day * 86_400.0 + until_noon)
                .into_iter()
                .chain([snapshot])
            {
                node.set_env_var(&name, Some(value));
            }
            node.start();
        }
        cluster.await_formed().await;
        for host in [0, 1, 0].map(|node| cluster.network().host(node).address()) {
            if window == "current" {
                Client::new("client")
                    .try_get((host, FIRST_GATEWAY_PORT).into())
                    .await
                    .expect("it is answered");
            }
        }
        for node in &cluster.nodes {
            let limits = node.fetch_admin_json("/v1/limits").await.unwrap();
            let rule = limits["rules"][0]["name"].as_str().unwrap();
            let page = node
                .fetch_admin_json(&format!("/v1/usage?rule={rule}&window={window}"))
                .await
                .unwrap();
            assert_eq!(page["usage"][0]["used"], 3, "{window}: {page}");
        }
        cluster.nodes.iter().for_each(Node::terminate);
        for node in &mut cluster.nodes {
            node.await_exit().await;
        }
    }
}
