//! The order of hosts file, search domains and name servers, against scripted servers.

use std::sync::Mutex;

use hickory_resolver::proto::op::{Message, ResponseCode};
use hickory_resolver::proto::rr::{RData, Record};
use tokio::net::UdpSocket;

use super::*;
use Reply::{Address, Code, Malformed, Silence};

/// A server's reaction to a query.
#[derive(Clone, Copy)]
enum Reply {
    /// Responds with this IP address if the query type (A or AAAA) matches its family.
    Address(&'static str),
    Code(ResponseCode),
    /// Responds without the last byte of the message.
    Malformed,
    Silence,
}

const PRIVATE_IP: &str = "10.0.0.1";
const PUBLIC_IP: &str = "192.0.2.1";

/// Starts a server. Returns its address, and the names of its A queries without repetitions.
async fn start_dns_server(
    reply: impl Fn(&str, RecordType) -> Reply + Send + 'static,
) -> (SocketAddr, Arc<Mutex<Vec<String>>>) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let (address, names) = (socket.local_addr().unwrap(), Arc::<Mutex<Vec<String>>>::default());
    let log = Arc::clone(&names);
    tokio::spawn(async move {
        let mut buffer = [0; 1500];
        while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
            let request = Message::from_vec(&buffer[..length]).unwrap();
            let query = request.queries[0].clone();
            let (name, kind) = (query.name().to_string(), query.query_type());
            if kind == RecordType::A && !log.lock().unwrap().contains(&name) {
                log.lock().unwrap().push(name.clone());
            }
            let response = match reply(&name, kind) {
                Silence => continue,
                Code(code) => encode_response(&request, code, &[]),
                Address(ip) => encode_response(&request, ResponseCode::NoError, &[ip.parse().unwrap()]),
                Malformed => malformed_response(&request),
            };
            socket.send_to(&response, client).await.unwrap();
        }
    });
    (address, names)
}

/// Returns a response with those of `addresses` whose family matches the query type.
fn encode_response(request: &Message, code: ResponseCode, addresses: &[IpAddr]) -> Vec<u8> {
    let query = &request.queries[0];
    let mut response = Message::error_msg(request.metadata.id, request.metadata.op_code, code);
    let records = addresses
        .iter()
        .map(|&ip| Record::from_rdata(query.name().clone(), 9, RData::from(ip)));
    response.add_answers(records.filter(|record| record.record_type() == query.query_type()));
    response.add_query(query.clone()).to_vec().unwrap()
}

fn malformed_response(request: &Message) -> Vec<u8> {
    let mut response = encode_response(request, ResponseCode::NoError, &[]);
    response.pop();
    response
}

fn build_resolver(hosts: &str, options: &str, servers: &[SocketAddr]) -> Resolver {
    let mut system = SystemConfig::parse(
        hosts,
        &format!("nameserver 127.0.0.1\noptions timeout:1 attempts:1\n{options}\n"),
    );
    system.resolv_conf.as_mut().unwrap().servers = servers.to_vec();
    Resolver::new(&Arc::new(system), &[], None, CacheBypassFlags::default())
}

async fn resolve_to_text(resolver: &Resolver, name: &str) -> String {
    let found = look_up(resolver, name, &[]).await;
    let texts = |found: ResolvedAddresses| {
        found
            .addresses
            .iter()
            .map(IpAddr::to_string)
            .collect::<Vec<_>>()
            .join(" ")
    };
    found.map_or_else(|error| error.to_string(), texts)
}

#[tokio::test]
async fn the_hosts_file_is_first_and_final() {
    let (dns, asked) = start_dns_server(|_, _| Address("2001:db8::1")).await;
    let hosts = "# 10.9.9.9 billing\nbad line\n10.0.0.1 API.test my_app billing # other\n::2 billing\n";
    let resolver = build_resolver(hosts, "search corp.test", &[dns]);
    for name in ["api.test", "api.test.", "my_app"] {
        assert_eq!(resolve_to_text(&resolver, name).await, PRIVATE_IP, "{name}");
    }
    assert_eq!(resolve_to_text(&resolver, "billing").await, "10.0.0.1 ::2");
    assert!(asked.lock().unwrap().is_empty());
    assert_eq!(resolve_to_text(&resolver, "other").await, "2001:db8::1");
    let without_dns = Resolver::new(
        &Arc::new(SystemConfig::parse(hosts, "nameserver none")),
        &[],
        None,
        CacheBypassFlags::default(),
    );
    assert_eq!(resolve_to_text(&without_dns, "my_app").await, PRIVATE_IP);
    assert!(
        resolve_to_text(&without_dns, "other")
            .await
            .contains("/etc/resolv.conf")
    );
}

#[tokio::test]
async fn the_next_server_is_asked_only_if_the_first_is_silent_fails_or_refuses() {
    let nothing = ResolveError::NoRecords.to_string();
    for (v4, v6, expected) in [
        (Address(PRIVATE_IP), Address(PRIVATE_IP), PRIVATE_IP),
        (Address(PRIVATE_IP), Code(ResponseCode::ServFail), PRIVATE_IP),
        (
            Code(ResponseCode::NXDomain),
            Code(ResponseCode::NXDomain),
            &nothing,
        ),
        (
            Code(ResponseCode::ServFail),
            Code(ResponseCode::ServFail),
            PUBLIC_IP,
        ),
        (
            Code(ResponseCode::Refused),
            Code(ResponseCode::Refused),
            PUBLIC_IP,
        ),
        (Silence, Silence, PUBLIC_IP),
    ] {
        let (first, _) = start_dns_server(move |_, kind| if kind == RecordType::A { v4 } else { v6 }).await;
        let (second, asked) = start_dns_server(|_, _| Address(PUBLIC_IP)).await;
        assert_eq!(
            resolve_to_text(&build_resolver("", "", &[first, second]), "app.test.").await,
            expected
        );
        assert_eq!(asked.lock().unwrap().is_empty(), expected != PUBLIC_IP);
    }
}

/// Resolves a name with a timeout that is longer than the test waits.
async fn resolve_before_any_timeout(servers: &[SocketAddr]) -> String {
    let resolver = build_resolver("", "options timeout:30", servers);
    let found = tokio::time::timeout(Duration::from_secs(20), resolve_to_text(&resolver, "app.test."));
    found.await.expect("the lookup waits for its timeout")
}

#[tokio::test]
async fn a_malformed_response_ends_its_query_at_once() {
    let (healthy, _) = start_dns_server(|_, _| Address(PUBLIC_IP)).await;
    let (broken, _) = start_dns_server(|_, _| Malformed).await;
    let (ipv4_only, _) = start_dns_server(|_, kind| match kind {
        RecordType::A => Address(PRIVATE_IP),
        _ => Malformed,
    })
    .await;
    assert_eq!(
        resolve_before_any_timeout(&[ipv4_only, healthy]).await,
        PRIVATE_IP
    );
    assert_eq!(resolve_before_any_timeout(&[broken, healthy]).await, PUBLIC_IP);
    let error = resolve_before_any_timeout(&[broken]).await;
    assert!(error.contains("malformed DNS response"), "{error}");
}

#[tokio::test]
async fn a_malformed_datagram_with_another_source_or_id_is_ignored() {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let stranger = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let server = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut buffer = [0; 1500];
        while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
            let request = Message::from_vec(&buffer[..length]).unwrap();
            let mut forged = malformed_response(&request);
            stranger.send_to(&forged, client).await.unwrap();
            forged[1] ^= 1;
            let genuine = encode_response(&request, ResponseCode::NoError, &[PRIVATE_IP.parse().unwrap()]);
            for datagram in [&forged[..], &[], &buffer[..1], &genuine] {
                socket.send_to(datagram, client).await.unwrap();
            }
        }
    });
    assert_eq!(resolve_before_any_timeout(&[server]).await, PRIVATE_IP);
}

#[tokio::test]
async fn only_the_first_server_can_prove_that_a_name_has_no_address() {
    let (missing, empty) = (Code(ResponseCode::NXDomain), Code(ResponseCode::NoError));
    for (reply, is_proven) in [
        (missing, true),
        (empty, false),
        (Code(ResponseCode::ServFail), false),
        (Code(ResponseCode::Refused), false),
        (Silence, false),
        (Malformed, false),
    ] {
        let (first, _) = start_dns_server(move |_, _| reply).await;
        let (second, _) = start_dns_server(move |_, _| missing).await;
        let resolver = build_resolver("", "search a.test", &[first, second]);
        let is_absent =
            async |resolver| look_up(&resolver, "app", &[]).await.unwrap_err() == ResolveError::NoRecords;
        assert!(is_absent(resolver.clone()).await);
        assert_eq!(is_absent(resolver.with_proof_of_absence()).await, is_proven);
    }
}

#[tokio::test]
async fn search_domains_are_tried_in_order_before_or_after_the_name_itself() {
    for (name, ndots, expected) in [
        ("app", 1, "app.a.test. app.b.test. app."),
        ("app.ns", 1, "app.ns. app.ns.a.test. app.ns.b.test."),
        ("app.ns", 5, "app.ns.a.test. app.ns.b.test. app.ns."),
        ("app.ns.", 5, "app.ns."),
    ] {
        let (dns, asked) = start_dns_server(|_, _| Code(ResponseCode::NXDomain)).await;
        let options = format!("domain old.test\nsearch a.test b.test\noptions ndots:{ndots}");
        let found = look_up(&build_resolver("", &options, &[dns]), name, &[]).await;
        assert_eq!(found.err(), Some(ResolveError::NoRecords));
        assert_eq!(asked.lock().unwrap().join(" "), expected);
    }
}

#[tokio::test]
async fn a_silent_server_delays_a_search_once() {
    let (silent, asked) = start_dns_server(|_, _| Silence).await;
    let (working, _) = start_dns_server(|name, _| match name {
        "app.c.test." => Address(PRIVATE_IP),
        _ => Code(ResponseCode::NXDomain),
    })
    .await;
    let resolver = build_resolver("", "search a.test b.test c.test", &[silent, working]);
    assert_eq!(resolve_to_text(&resolver, "app").await, PRIVATE_IP);
    assert_eq!(*asked.lock().unwrap(), ["app.a.test."]);
}

#[test]
fn without_a_name_server_the_local_host_is_asked() {
    for resolv_conf in ["", "search corp.test", "# nameserver 192.0.2.1"] {
        let servers = super::system::SystemConfig::parse("", resolv_conf)
            .resolv_conf
            .unwrap()
            .servers;
        assert_eq!(servers, [([127, 0, 0, 1], 53).into()]);
    }
}

#[test]
fn a_scoped_address_or_an_unknown_line_does_not_hide_the_other_settings() {
    let text = "# macOS Notice\nsearch lan --\nport 53\nnameserver fe80::1%en0\nnameserver 192.0.2.1\n\
                options ndots:5 timeout:3 attempts:4 edns0\n";
    let parsed = SystemConfig::parse("", text).resolv_conf.unwrap();
    assert!(parsed.servers.contains(&([192, 0, 2, 1], 53).into()));
    assert_eq!(parsed.search_domains, ["lan".parse().unwrap()]);
    let options = parsed.options;
    assert_eq!(
        (
            options.ndots,
            options.timeout.as_secs(),
            options.attempts,
            options.edns0
        ),
        (5, 3, 4, true)
    );
}
