//! Kubernetes Service targets, whose addresses change with their pods.

use tokio::sync::Notify;
use weir_config::{HostInfo, Layer};

use super::load_balancing::NamedUpstream;
use crate::tests::*;
use crate::upstream::discovery::services::ServiceAddresses;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
const SERVICE: &str = "service:shop/cart:80";

/// Returns a configuration for the service, with `more` settings of its upstream.
fn service_config(more: &str) -> Config {
    let ejection = "ejection: {base_time: 5m}";
    let yaml = format!(
        "upstreams:\n  - {{name: cart, targets: '{SERVICE}', connect_timeout: 5m, {ejection}, {more}}}\n"
    );
    let layer = Layer::from_yaml("test", &add_default_settings(&yaml)).unwrap();
    let surroundings = HostInfo {
        services: true,
        ..HostInfo::default()
    };
    Config::resolve(layer, &surroundings).unwrap_or_else(|errors| panic!("{errors}"))
}

/// Starts a gateway for the service, and returns it with the sender of the service's addresses.
fn start_service_gateway() -> (Gateway, watch::Sender<ServiceAddresses>) {
    let config = service_config("");
    let (said, addresses) = watch::channel(ServiceAddresses::new());
    let shared = proxy_shared_from_config(config, Arc::new(|| Box::pin(std::future::ready(()))));
    (Gateway::start_from_shared(shared.with_services(addresses)), said)
}

fn service_addresses(addresses: &[SocketAddr]) -> ServiceAddresses {
    ServiceAddresses::from([(SERVICE.to_owned(), addresses.to_vec())])
}

#[tokio::test]
async fn a_service_is_where_it_is_said_to_be_and_nowhere_is_a_503_at_once() {
    let (first, second) = (
        NamedUpstream::start("first").await,
        NamedUpstream::start("second").await,
    );
    let (gateway, said) = start_service_gateway();
    with_timeout(async {
        assert_eq!(gateway.send_request(GET).await.status(), 503);
        for server in [&first, &second] {
            let address = server.upstream.address;
            said.send_replace(service_addresses(&[address]));
            let name = format!("{SERVICE} ({address})");
            eventually("it is known", async || {
                let endpoints = gateway.metrics().upstreams.remove(0).endpoints;
                endpoints.len() == 1 && endpoints[0].name == name
            })
            .await;
            assert_eq!(gateway.send_request(GET).await.status(), 200);
            assert_eq!(server.request_count(), 1);
        }
        said.send_replace(ServiceAddresses::new());
        eventually("it is gone", async || {
            gateway.metrics().upstreams[0].endpoints.is_empty()
        })
        .await;
        assert_eq!(gateway.send_request(GET).await.status(), 503);
    })
    .await;
}

#[tokio::test]
async fn what_is_in_flight_to_a_pod_that_goes_finishes() {
    let (asked, released) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (tells, waits) = (Arc::clone(&asked), Arc::clone(&released));
    let pod = MockUpstream::spawn(move |mut peer, _| {
        let (tells, waits) = (Arc::clone(&tells), Arc::clone(&waits));
        async move {
            peer.read_head().await.unwrap();
            tells.notify_one();
            waits.notified().await;
            peer.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nlast")
                .await;
        }
    })
    .await;
    let (gateway, said) = start_service_gateway();
    said.send_replace(service_addresses(&[pod.address]));
    with_timeout(async {
        eventually("it is known", async || {
            !gateway.metrics().upstreams[0].endpoints.is_empty()
        })
        .await;
        let mut client = gateway.connect().await;
        client.send(GET).await;
        asked.notified().await;
        said.send_replace(ServiceAddresses::new());
        eventually("it is gone", async || {
            gateway.metrics().upstreams[0].endpoints.is_empty()
        })
        .await;
        assert_eq!(gateway.send_request(GET).await.status(), 503);
        released.notify_one();
        assert_eq!(client.read_message().await.body_text(), "last");
    })
    .await;
}

#[tokio::test]
async fn pods_keep_their_ejections_and_connections_when_their_upstream_is_edited() {
    let (good, added) = (
        NamedUpstream::start("good").await,
        NamedUpstream::start("added").await,
    );
    let mut pods = vec![good.upstream.address, closed_port_address().await];
    let (mut gateway, said) = start_service_gateway();
    let ejected = |gateway: &Gateway| {
        let endpoints = gateway.metrics().upstreams.remove(0).endpoints;
        (
            endpoints.iter().filter(|it| it.is_ejected).count(),
            endpoints.len(),
        )
    };
    said.send_replace(service_addresses(&pods));
    eventually("the stopped pod is ejected", async || {
        gateway.send_request(GET).await;
        ejected(&gateway) == (1, 2)
    })
    .await;
    with_timeout(gateway.proxy.reload(service_config("response_timeout: 2m")))
        .await
        .unwrap();
    assert_eq!(ejected(&gateway), (1, 2));
    assert_eq!(with_timeout(gateway.send_request(GET)).await.body_text(), "good");
    assert_eq!(good.upstream.connection_count(), 1);
    pods.push(added.upstream.address);
    said.send_replace(service_addresses(&pods));
    eventually("the new pod is known", async || ejected(&gateway) == (1, 3)).await;
}
