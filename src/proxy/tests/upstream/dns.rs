//! DNS resolution of upstream targets, and the addresses that are retained when it fails.

#![expect(
    clippy::disallowed_methods,
    reason = "the name server of these tests notes when it was asked"
)]

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Instant;

use tokio::net::UdpSocket;

use super::load_balancing::{NamedUpstream, start_gateway_from_yaml};
use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

/// The IPv4 and the IPv6 records of one name. `None` makes the query fail.
type AddressRecords = [Option<Vec<IpAddr>>; 2];

/// The time of each A query, by query ID. A retransmitted query has the same ID.
type QueryTimesById = Arc<Mutex<HashMap<[u8; 2], Instant>>>;

/// The IDs of the A queries for each name.
type QueryIdsByName = Arc<Mutex<HashMap<Vec<u8>, HashSet<[u8; 2]>>>>;

/// Starts a name server that replies with the result of `answer`, or not at all if that is `None`.
async fn start_scripted_dns_server(answer: impl Fn(&[u8]) -> Option<Vec<u8>> + Send + 'static) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut query = [0; 1500];
        while let Ok((length, client)) = socket.recv_from(&mut query).await {
            if let Some(answer) = answer(&query[..length]) {
                socket.send_to(&answer, client).await.unwrap();
            }
        }
    });
    address
}

/// Starts a name server that serves `records` for one name, with a TTL of `ttl` seconds. Without records it does not reply.
async fn start_address_dns_server(
    records: Arc<Mutex<Option<AddressRecords>>>,
    ttl: u8,
    queries: QueryTimesById,
) -> SocketAddr {
    start_scripted_dns_server(move |query| {
        if record_type(query) == A {
            let id = [query[0], query[1]];
            queries.lock().unwrap().entry(id).or_insert_with(Instant::now);
        }
        let records = records.lock().unwrap();
        records
            .as_ref()
            .map(|records| encode_dns_answer(query, records, ttl))
    })
    .await
}

const A: u8 = 1;
const AAAA: u8 = 28;

/// Returns the offset of the question's type, after the 12-byte header and the labels (RFC 1035 §4.1).
fn question_type_offset(query: &[u8]) -> usize {
    12 + query[12..].iter().position(|&b| b == 0).unwrap() + 2
}

fn record_type(query: &[u8]) -> u8 {
    query[question_type_offset(query)]
}

fn encode_dns_answer(query: &[u8], records: &AddressRecords, ttl: u8) -> Vec<u8> {
    let found = match record_type(query) {
        A => records[0].clone(),
        AAAA => records[1].clone(),
        _ => Some(Vec::new()),
    };
    let failed = u8::from(found.is_none()) * 2;
    let is_nothing = found.as_ref().is_some_and(Vec::is_empty);
    let found = found.unwrap_or_default();
    let mut answer = query[..2].to_vec();
    answer.extend([
        0x81,
        0x80 | failed,
        0,
        1,
        0,
        u8::try_from(found.len()).unwrap(),
        0,
        u8::from(is_nothing),
        0,
        0,
    ]);
    answer.extend(&query[12..question_type_offset(query) + 3]);
    for ip in found {
        // The name and the type as in the question; IN, the TTL.
        answer.extend([0xc0, 12, 0, record_type(query), 0, 1, 0, 0, 0, ttl, 0]);
        match ip {
            IpAddr::V4(ip) => answer.extend([&[4], &ip.octets()[..]].concat()),
            IpAddr::V6(ip) => answer.extend([&[16], &ip.octets()[..]].concat()),
        }
    }
    if is_nothing {
        answer.extend(encode_soa_record(ttl));
    }
    answer
}

/// Returns an SOA record whose TTL and MINIMUM field set the negative caching time (RFC 2308 §5).
fn encode_soa_record(ttl: u8) -> Vec<u8> {
    const SOA: u8 = 6;
    let names_and_numbers = [0; 2 + 4 * 4];
    let data = [&names_and_numbers[..], &[0, 0, 0, ttl]].concat();
    let length = u8::try_from(data.len()).unwrap();
    [&[0xc0, 12, 0, SOA, 0, 1, 0, 0, 0, ttl, 0, length], &data[..]].concat()
}

fn parse_ips(texts: &[&str]) -> Option<Vec<IpAddr>> {
    Some(texts.iter().map(|text| text.parse().unwrap()).collect())
}

/// Starts a gateway whose only target is a name with `records`, at `port`. It resolves the name frequently, regardless of
/// `ttl`.
async fn dns_gateway(records: &Arc<Mutex<Option<AddressRecords>>>, ttl: u8, port: u16) -> Gateway {
    let dns = start_address_dns_server(Arc::clone(records), ttl, QueryTimesById::default()).await;
    start_gateway_from_yaml(&format!(
        "dns: {{servers: ['{dns}'], ttl_min: 100ms, ttl_max: 200ms}}\nupstreams:\n  - name: up\n    \
         targets: ['http://app.weir-test.net:{port}']\n    connect_timeout: 10s\n"
    ))
}

/// The addresses that are in use.
fn endpoint_addresses(gateway: &Gateway) -> Vec<String> {
    let endpoints = gateway.metrics().upstreams.remove(0).endpoints;
    let address = |name: &str| name.split(['(', ')']).nth(1).unwrap().to_owned();
    endpoints.iter().map(|endpoint| address(&endpoint.name)).collect()
}

#[tokio::test]
async fn a_name_is_followed_to_all_of_its_addresses_and_kept_when_its_name_server_fails() {
    let first = NamedUpstream::start("first").await;
    let port = first.upstream.address.port();
    // Both servers use the same port, because a target has only one port.
    let second = NamedUpstream::start_at(&format!("127.0.0.2:{port}"), "second").await;
    let records = Arc::new(Mutex::new(Some([parse_ips(&["127.0.0.1"]), parse_ips(&[])])));
    let gateway = dns_gateway(&records, 0, port).await;
    let says = |texts: &[&str]| *records.lock().unwrap() = Some([parse_ips(texts), parse_ips(&[])]);
    with_timeout(async {
        // The first request waits for the lookup.
        assert_eq!(gateway.send_request(GET).await.body_text(), "first");
        says(&["127.0.0.2", "127.0.0.1"]);
        eventually("both are asked", async || {
            gateway.send_request(GET).await;
            second.request_count() > 0
        })
        .await;
        says(&["127.0.0.2"]);
        eventually("the first is gone", async || {
            gateway.metrics().upstreams[0].endpoints.len() == 1
        })
        .await;
        let name = format!("app.weir-test.net:{port} (127.0.0.2)");
        assert_eq!(gateway.metrics().upstreams[0].endpoints[0].name, name);
        *records.lock().unwrap() = None;
        for _ in 0..4 {
            assert_eq!(gateway.send_request(GET).await.body_text(), "second");
        }
    })
    .await;
}

#[tokio::test]
async fn addresses_of_a_family_that_cannot_be_looked_up_stay_and_go_when_there_are_none() {
    let records = Arc::new(Mutex::new(None));
    let gateway = dns_gateway(&records, 0, 80).await;
    let steps = [
        (
            parse_ips(&["127.0.0.1"]),
            parse_ips(&["::1"]),
            &["127.0.0.1", "::1"][..],
        ),
        // The new IPv6 address shows that the name was looked up again.
        (None, parse_ips(&["::2"]), &["127.0.0.1", "::2"]),
        (parse_ips(&[]), parse_ips(&["::3"]), &["::3"]),
        (parse_ips(&["127.0.0.2"]), None, &["127.0.0.2", "::3"]),
        (parse_ips(&["127.0.0.3"]), parse_ips(&[]), &["127.0.0.3"]),
        // A failed lookup changes nothing if its address family had no known addresses.
        (parse_ips(&["127.0.0.4"]), None, &["127.0.0.4"]),
    ];
    for (v4, v6, expected) in steps {
        let what = format!("{v4:?} and {v6:?} make {expected:?}");
        *records.lock().unwrap() = Some([v4, v6]);
        eventually(&what, async || endpoint_addresses(&gateway) == expected).await;
    }
}

/// A cached answer must not be reused for the next lookup. If it were, `dns.ttl_max` would have no effect, and a name that did
/// not exist at first would stay unresolved for the whole negative TTL.
#[tokio::test]
async fn no_answer_outlives_the_next_lookup_however_long_it_holds() {
    let records = Arc::new(Mutex::new(Some([parse_ips(&[]), parse_ips(&[])])));
    let gateway = dns_gateway(&records, u8::MAX, 80).await;
    // The response arrives after the first lookup has ended.
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 503);
    for address in ["127.0.0.1", "127.0.0.2"] {
        *records.lock().unwrap() = Some([parse_ips(&[address]), parse_ips(&[])]);
        eventually(address, async || endpoint_addresses(&gateway) == [address]).await;
    }
}

#[tokio::test]
async fn a_name_is_looked_up_again_when_its_ttl_is_over_and_not_before() {
    let records = Arc::new(Mutex::new(Some([parse_ips(&["127.0.0.1"]), parse_ips(&[])])));
    let queries = QueryTimesById::default();
    let dns = start_address_dns_server(records, 1, Arc::clone(&queries)).await;
    let _gateway = start_gateway_from_yaml(&format!(
        "dns: {{servers: ['{dns}'], ttl_min: 100ms}}\nupstreams:\n  - name: up\n    \
         targets: ['http://app.weir-test.net']\n"
    ));
    eventually("it is looked up three times", async || {
        queries.lock().unwrap().len() >= 3
    })
    .await;
    let mut times: Vec<Instant> = queries.lock().unwrap().values().copied().collect();
    times.sort_unstable();
    for pair in times.windows(2) {
        let apart = pair[1] - pair[0];
        assert!(apart >= Duration::from_secs(1), "{apart:?}");
    }
}

#[tokio::test]
async fn servers_are_found_by_names_with_underscores_as_containers_have_them() {
    let server = NamedUpstream::start("app").await;
    let port = server.upstream.address.port();
    let records = Arc::new(Mutex::new(Some([parse_ips(&["127.0.0.1"]), parse_ips(&[])])));
    let dns = start_address_dns_server(records, 1, QueryTimesById::default()).await;
    let gateway = start_gateway_from_yaml(&format!(
        "dns: {{servers: ['{dns}']}}\nupstreams:\n  - name: up\n    targets: ['http://my_app.weir-test.net:{port}']\n"
    ));
    assert_eq!(with_timeout(gateway.send_request(GET)).await.body_text(), "app");
}

/// Starts a name server with one SRV record, which points to 127.0.0.1 and `port`.
async fn start_srv_dns_server(port: Arc<Mutex<Option<u16>>>) -> SocketAddr {
    const SRV: u8 = 33;
    start_scripted_dns_server(move |query| {
        let port = *port.lock().unwrap();
        let Some(port) = port.filter(|_| record_type(query) == SRV) else {
            return Some(encode_dns_answer(
                query,
                &[parse_ips(&["127.0.0.1"]), parse_ips(&[])],
                0,
            ));
        };
        let mut answer = query[..2].to_vec();
        answer.extend([0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0]);
        answer.extend(&query[12..question_type_offset(query) + 3]);
        // Priority, weight, port, and the name of the question (RFC 2782).
        answer.extend([0xc0, 12, 0, SRV, 0, 1, 0, 0, 0, 0, 0, 8, 0, 0, 0, 0]);
        answer.extend(port.to_be_bytes());
        answer.extend([0xc0, 12]);
        Some(answer)
    })
    .await
}

#[tokio::test]
async fn where_that_is_wished_the_records_of_a_service_say_at_which_port_its_servers_are() {
    let (first, second) = (
        NamedUpstream::start("first").await,
        NamedUpstream::start("second").await,
    );
    let port = Arc::new(Mutex::new(Some(first.upstream.address.port())));
    let dns = start_srv_dns_server(Arc::clone(&port)).await;
    let gateway = start_gateway_from_yaml(&format!(
        "dns: {{servers: ['{dns}'], ttl_min: 100ms, ttl_max: 200ms, srv: true}}\nupstreams:\n  - name: up\n    \
         targets: ['http://app.weir-test.net:{}']\n    connect_timeout: 10s\n",
        second.upstream.address.port()
    ));
    with_timeout(async {
        assert_eq!(gateway.send_request(GET).await.body_text(), "first");
        *port.lock().unwrap() = None;
        eventually("the target's port counts without", async || {
            gateway.send_request(GET).await.body_text() == "second"
        })
        .await;
    })
    .await;
}

/// The SRV records of `app.test` as port and target, and the addresses of the targets `a` and `b`. `None` is SERVFAIL.
type SrvZone = (Option<Vec<(u16, &'static str)>>, [AddressRecords; 2]);

/// Returns the name server, and its number of SRV queries. `app.test` itself has the address 127.0.0.9.
async fn start_zone_dns_server(zone: Arc<Mutex<SrvZone>>) -> (SocketAddr, Arc<AtomicUsize>) {
    const SRV: u8 = 33;
    let queries = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&queries);
    let server = start_scripted_dns_server(move |query| {
        let (records, targets) = zone.lock().unwrap().clone();
        if record_type(query) != SRV {
            let addresses = match &query[12..14] {
                b"\x01a" => targets[0].clone(),
                b"\x01b" => targets[1].clone(),
                _ => [parse_ips(&["127.0.0.9"]), parse_ips(&[])],
            };
            return Some(encode_dns_answer(query, &addresses, 0));
        }
        counter.fetch_add(1, SeqCst);
        let (code, records) = (
            if records.is_some() { 0x80 } else { 0x82 },
            records.unwrap_or_default(),
        );
        let mut answer = query[..2].to_vec();
        answer.extend([0x81, code, 0, 1, 0, records.len() as u8, 0, 0, 0, 0]);
        answer.extend(&query[12..question_type_offset(query) + 3]);
        for (port, target) in records {
            let name = if target == "." {
                "\0".to_owned()
            } else {
                format!("\x01{target}\x04test\0")
            };
            answer.extend([
                0xc0,
                12,
                0,
                SRV,
                0,
                1,
                0,
                0,
                0,
                0,
                0,
                6 + name.len() as u8,
                0,
                0,
                0,
                1,
            ]);
            answer.extend(port.to_be_bytes());
            answer.extend(name.bytes());
        }
        Some(answer)
    });
    (server.await, queries)
}

#[tokio::test]
async fn srv_targets_keep_their_addresses_while_their_lookups_fail() {
    let v4 = |address| [parse_ips(&[address]), parse_ips(&[])];
    let (failing, empty) = (|| [None, None], || [parse_ips(&[]), parse_ips(&[])]);
    let both = || Some(vec![(81, "a"), (82, "b")]);
    let steps: [(SrvZone, &[&str]); 14] = [
        ((both(), [failing(), failing()]), &[]),
        ((None, [failing(), failing()]), &[]),
        (
            (both(), [v4("127.0.0.1"), v4("127.0.0.2")]),
            &["127.0.0.1", "127.0.0.2"],
        ),
        (
            (both(), [failing(), v4("127.0.0.3")]),
            &["127.0.0.1", "127.0.0.3"],
        ),
        ((both(), [empty(), failing()]), &["127.0.0.3"]),
        (
            (both(), [v4("127.0.0.1"), failing()]),
            &["127.0.0.1", "127.0.0.3"],
        ),
        ((None, [empty(), empty()]), &["127.0.0.1", "127.0.0.3"]),
        (
            (both(), [[None, parse_ips(&["::1"])], failing()]),
            &["127.0.0.1", "127.0.0.3", "::1"],
        ),
        ((Some(vec![(82, "b")]), [failing(), failing()]), &["127.0.0.3"]),
        ((Some(vec![(81, "a")]), [failing(), failing()]), &["127.0.0.3"]),
        (
            (both(), [v4("127.0.0.1"), v4("127.0.0.1")]),
            &["127.0.0.1:81", "127.0.0.1:82"],
        ),
        ((Some(vec![(0, ".")]), [empty(), empty()]), &[]),
        ((both(), [v4("127.0.0.1"), empty()]), &["127.0.0.1"]),
        ((Some(Vec::new()), [empty(), empty()]), &["127.0.0.9"]),
    ];
    let zone = Arc::new(Mutex::new(steps[0].0.clone()));
    let (dns, queries) = start_zone_dns_server(Arc::clone(&zone)).await;
    let config = |timeout: usize| {
        format!(
            "dns: {{servers: ['{dns}'], ttl_min: 100ms, ttl_max: 100ms, srv: true}}\n\
             upstreams: [{{name: up, targets: ['http://app.test'], response_timeout: {timeout}s}}]\n"
        )
    };
    let mut gateway = start_gateway_from_yaml(&config(9));
    for (index, (next, expected)) in steps.into_iter().enumerate() {
        *zone.lock().unwrap() = next;
        eventually("the answer applies", async || {
            endpoint_addresses(&gateway) == expected
        })
        .await;
        // Without a reload, after one that changes nothing, and after one that replaces the upstream.
        for timeout in [None, Some(9 + index), Some(10 + index)] {
            if let Some(timeout) = timeout {
                gateway
                    .reload_without_defaults(&add_default_settings(&config(timeout)))
                    .await
                    .unwrap();
            }
            // Six queries ensure one complete new lookup: each lookup sends up to two SRV queries, including a lookup that a
            // reload cancels.
            let before = queries.load(SeqCst);
            eventually("it is looked up", async || queries.load(SeqCst) >= before + 6).await;
            assert_eq!(
                endpoint_addresses(&gateway),
                expected,
                "step {index}, timeout {timeout:?}"
            );
        }
    }
}

#[tokio::test]
async fn a_name_that_no_longer_exists_loses_its_addresses_and_is_reported_until_it_returns() {
    let server = NamedUpstream::start("app").await;
    let records = Arc::new(Mutex::new(Some([parse_ips(&["127.0.0.1"]), parse_ips(&[])])));
    let gateway = dns_gateway(&records, u8::MAX, server.upstream.address.port()).await;
    let says = |texts: &[&str]| *records.lock().unwrap() = Some([parse_ips(texts), parse_ips(&[])]);
    let failing = || gateway.shared.metrics().failing_upstreams();
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 200);
    says(&[]);
    eventually("it is reported without any request", async || {
        !failing().is_empty()
    })
    .await;
    let reason = "the host name `app.weir-test.net` no longer exists";
    assert_eq!(failing(), [("up".to_owned(), reason.to_owned())]);
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 503);
    assert_eq!(server.request_count(), 1);
    says(&["127.0.0.1"]);
    eventually("the address is back", async || {
        !endpoint_addresses(&gateway).is_empty()
    })
    .await;
    assert_eq!(failing(), []);
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 200);
}

#[tokio::test]
async fn a_lost_name_is_not_reported_while_its_upstream_has_another_endpoint() {
    let records = Arc::new(Mutex::new(Some([parse_ips(&["127.0.0.2"]), parse_ips(&[])])));
    let dns = start_address_dns_server(Arc::clone(&records), 0, QueryTimesById::default()).await;
    let gateway = start_gateway_from_yaml(&format!(
        "dns: {{servers: ['{dns}'], ttl_min: 100ms, ttl_max: 100ms}}\n\
         upstreams: [{{name: up, targets: ['http://app.test', 'http://127.0.0.1:9']}}]\n"
    ));
    let endpoint_count = || gateway.metrics().upstreams[0].endpoints.len();
    eventually("the name is resolved", async || endpoint_count() == 2).await;
    *records.lock().unwrap() = Some([parse_ips(&[]), parse_ips(&[])]);
    eventually("the name is lost", async || endpoint_count() == 1).await;
    assert_eq!(gateway.shared.metrics().failing_upstreams(), []);
}

#[tokio::test]
async fn a_reload_looks_up_a_name_without_addresses_at_once() {
    let records = Arc::new(Mutex::new(Some([parse_ips(&[]), parse_ips(&[])])));
    let dns = start_address_dns_server(Arc::clone(&records), 0, QueryTimesById::default()).await;
    let config = format!(
        "dns: {{servers: ['{dns}'], ttl_min: 1day}}\nupstreams: [{{name: up, targets: ['http://app.test']}}]\n"
    );
    let mut gateway = start_gateway_from_yaml(&config);
    // A request waits for the first lookup.
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 503);
    *records.lock().unwrap() = Some([parse_ips(&["127.0.0.1"]), parse_ips(&[])]);
    let yaml = add_default_settings(&config);
    gateway.reload_without_defaults(&yaml).await.unwrap();
    eventually("the name is resolved", async || {
        endpoint_addresses(&gateway) == ["127.0.0.1"]
    })
    .await;
}

/// Starts a name server that has an address for every name.
async fn start_counting_dns_server() -> (SocketAddr, QueryIdsByName) {
    let queries = QueryIdsByName::default();
    let seen = Arc::clone(&queries);
    let server = start_scripted_dns_server(move |query| {
        if record_type(query) == A {
            let name = query[12..question_type_offset(query)].to_ascii_lowercase();
            seen.lock()
                .unwrap()
                .entry(name)
                .or_default()
                .insert([query[0], query[1]]);
        }
        Some(encode_dns_answer(
            query,
            &[parse_ips(&["127.0.0.1"]), parse_ips(&[])],
            0,
        ))
    });
    (server.await, queries)
}

#[tokio::test]
async fn the_refreshes_of_names_are_spread_over_the_interval() {
    let (dns, queries) = start_counting_dns_server().await;
    // One name is due every 0.4 s. Without spreading, none would be due before the test times out.
    let targets = Vec::from_iter((0..100).map(|number| format!("http://app-{number}.test")));
    let _gateway = start_gateway_from_yaml(&format!(
        "dns: {{servers: ['{dns}'], ttl_min: 40s}}\nupstreams: [{{name: up, targets: {targets:?}}}]\n"
    ));
    let refreshed = || {
        queries
            .lock()
            .unwrap()
            .values()
            .filter(|ids| ids.len() > 1)
            .count()
    };
    eventually("some are refreshed", async || refreshed() >= 2).await;
    assert!(refreshed() <= 60, "{}", refreshed());
}

#[tokio::test]
async fn a_reload_looks_up_only_new_names_unless_it_changes_the_name_server() {
    let (first, second) = (
        start_counting_dns_server().await,
        start_counting_dns_server().await,
    );
    let config = |dns: SocketAddr, names: usize| {
        let targets = Vec::from_iter((0..names).map(|number| format!("http://app-{number}.test")));
        format!(
            "dns: {{servers: ['{dns}'], ttl_min: 1day}}\nupstreams: [{{name: up, targets: {targets:?}}}]\n"
        )
    };
    let mut gateway = start_gateway_from_yaml(&config(first.0, 1));
    for names in [1, 1, 2, 2, 3] {
        let yaml = add_default_settings(&config(first.0, names));
        eventually("a name is resolved", async || {
            !endpoint_addresses(&gateway).is_empty()
        })
        .await;
        gateway.reload_without_defaults(&yaml).await.unwrap();
        eventually("all are resolved", async || {
            endpoint_addresses(&gateway).len() == names
        })
        .await;
    }
    assert_eq!(
        first.1.lock().unwrap().values().map(HashSet::len).sum::<usize>(),
        3
    );
    let yaml = add_default_settings(&config(second.0, 3));
    gateway.reload_without_defaults(&yaml).await.unwrap();
    eventually("the new server is asked", async || {
        second.1.lock().unwrap().len() == 3
    })
    .await;
}
