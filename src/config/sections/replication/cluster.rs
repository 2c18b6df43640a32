//! The section `cluster`: membership and the gossip transport.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::json;

use crate::diagnostics::error::{ErrorCollector, Origin};
use crate::model::replication::ClusterConfig;
use crate::model::surroundings::HostInfo;
use crate::schema::forms::{
    ADDRESS, CLUSTER_ID, DISCOVERY_DNS_NAME, FILE_PATH, PEER_ADDRESS, SECRET, SEED_ADDRESS,
};
use crate::schema::section_reader::{Section, Spanned};
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{Boolean, Duration as Between, List, Text};
use crate::sections::syntax::{
    parse_cluster_id, parse_discovery_name, parse_file_path, parse_multiline_secret, parse_peer_addr,
    parse_seed,
};
use crate::text::format::text;
use crate::text::scalars::{parse_secret, parse_socket_addr};

static ID: Setting<String> = key("id", Text(&CLUSTER_ID))
    .doc("Cluster ID. Nodes with another ID are rejected. Changing it resets all counters.")
    // A fixed default is enough until a second cluster shares the network.
    .default("weir")
    .flag("--cluster-id", "ID")
    .help("Cluster ID, 1 to 64 bytes; nodes with a different ID are rejected")
    .to_json(|config| json!(config.cluster.id))
    .parse_with(parse_cluster_id);

static GOSSIP_ADDRESS: Setting<SocketAddr> = key("gossip", Text(&ADDRESS))
    .doc(
        "UDP address for membership and counters. Requires a gossip key or `insecure_gossip` unless \
         loopback.",
    )
    // 7946 is the conventional gossip port (Serf, memberlist). Loopback, because unencrypted gossip trusts any sender.
    .default("127.0.0.1:7946")
    .flag("--gossip", "ADDR:PORT")
    .help("UDP address for gossip; requires a gossip key unless it is a loopback address")
    .to_json(|config| json!(config.cluster.gossip))
    .parse_with(parse_socket_addr);

static ADVERTISE_ADDRESS: Setting<SocketAddr> = key("advertise", Text(&PEER_ADDRESS))
    .doc(
        "Gossip address announced to peers. Required if `gossip` is `0.0.0.0` or `[::]` without `POD_IP`, \
         `seeds` or `dns`.",
    )
    .default_doc("`gossip`; for a wildcard address, `POD_IP` or the interface that routes to peers")
    .flag("--advertise", "ADDR:PORT")
    .help(
        "Gossip address announced to peers [default: --gossip; for a wildcard address, POD_IP or the \
         address of the interface that routes to peers]",
    )
    .to_json(|config| json!(config.cluster.advertise))
    .parse_with(parse_peer_addr);

static SEEDS: Setting<String> = key("seeds", List(&Text(&SEED_ADDRESS)))
    .doc(
        "Static peer discovery; one reachable seed is enough. List all nodes on every node, so that each \
         can rejoin after a restart.",
    )
    .flag("--seed", "HOST:PORT")
    .help(
        "Gossip address of a node to join; repeatable. One reachable seed is enough, but list all nodes \
         on every node (its own address is allowed)",
    )
    .to_json(|config| json!(config.cluster.seeds))
    .parse_with(parse_seed);

static DNS_DISCOVERY_NAMES: Setting<String> = key("dns", List(&Text(&DISCOVERY_DNS_NAME)))
    .doc(
        "DNS names for [peer discovery](operations.md#peer-discovery), such as a headless Service; \
         combinable with `seeds`. Uses SRV records, otherwise A and AAAA with `PORT`.",
    )
    .flag("--dns", "NAME:PORT")
    .help(
        "DNS name for peer discovery, such as a Kubernetes headless Service; repeatable. Ports in SRV \
         records override PORT",
    )
    .to_json(|config| json!(config.cluster.dns))
    .parse_with(parse_discovery_name);

static GOSSIP_KEY_FILE: Setting<PathBuf> = key("key_file", Text(&FILE_PATH))
    .doc("Gossip keys from `weir keygen`. Without keys, gossip is unencrypted.")
    .flag("--gossip-key-file", "FILE")
    .help(
        "File with gossip keys from `weir keygen`; alternatively, put the keys in \
         WEIR_GOSSIP_KEY [default: none, gossip is unencrypted]",
    )
    .to_json(|config| json!(config.cluster.key_file))
    .parse_with(parse_file_path);

static GOSSIP_KEY: Setting<String> = key("key", Text(&SECRET))
    .doc("Gossip keys, in the key file format.")
    .env_var("WEIR_GOSSIP_KEY")
    .env_only()
    .to_json(|config| json!(config.cluster.key))
    .parse_with(parse_multiline_secret);

static INSECURE_GOSSIP: Setting<bool> = key("insecure_gossip", Boolean)
    .doc("Allow unencrypted gossip beyond loopback. Anyone who reaches the port can change limits and counters.")
    .default("false")
    .flag("--insecure-gossip", "BOOL")
    .help("Allow unencrypted gossip on a non-loopback address")
    .to_json(|config| json!(config.cluster.insecure_gossip))
    .into_typed_setting();

static IDENTITY_HASH_SECRET: Setting<String> = key("identity_secret", Text(&SECRET))
    .doc(
        "Long random secret for hashing client identities; independent of gossip key rotation. Without \
         it, anyone who knows `cluster.id` can compute the hashes.",
    )
    .env_var("WEIR_IDENTITY_SECRET")
    .to_json(|config| json!(config.cluster.identity_secret))
    .parse_with(parse_secret);

static GOSSIP_INTERVAL: Setting<Duration> = key("gossip_interval", Between("10ms", "1m"))
    .doc("Membership gossip interval. Does not affect counters.")
    // The default is a fifth of the delay that people notice. At this interval, three nodes spend well under 1% of a core on
    // membership.
    .default("100ms")
    .flag("--gossip-interval", "DURATION")
    .help("Interval between membership gossip rounds")
    .to_json(|config| text(config.cluster.gossip_interval).into())
    .into_typed_setting();

static JOIN_GRACE: Setting<Duration> = key("join_grace", Between("0s", "5m"))
    .doc(
        "Startup wait for a peer before counting alone; quadrupled while DNS does not list this node. \
         Without seeds, or if DNS twice lists only this node, only bounded rules wait.",
    )
    // The default is thirty gossip rounds. Pods that start together find each other in that time, and the first node of a
    // cluster does not wait long.
    .default("3s")
    .flag("--join-grace", "DURATION")
    .help("Time to wait for a peer at startup before counting alone")
    .to_json(|config| text(config.cluster.join_grace).into())
    .into_typed_setting();

pub(crate) static CLUSTER: Settings = section(
    "cluster",
    &[
        ID.key,
        GOSSIP_ADDRESS.key,
        ADVERTISE_ADDRESS.key,
        SEEDS.key,
        DNS_DISCOVERY_NAMES.key,
        GOSSIP_KEY_FILE.key,
        GOSSIP_KEY.key,
        INSECURE_GOSSIP.key,
        IDENTITY_HASH_SECRET.key,
        GOSSIP_INTERVAL.key,
        JOIN_GRACE.key,
    ],
);

/// Reads the section `cluster`.
pub(crate) fn read(root: &mut Section<'_>, host: &HostInfo, report: &ErrorCollector) -> ClusterConfig {
    let mut section = root.section("cluster");
    let id = section.read(&ID);
    let gossip = section.read_optional_spanned(&GOSSIP_ADDRESS);
    let advertise = section.read_optional_spanned(&ADVERTISE_ADDRESS);
    let seeds = section.read_list(&SEEDS);
    let dns = section.read_list(&DNS_DISCOVERY_NAMES);
    let key_file = section.read_optional_spanned(&GOSSIP_KEY_FILE);
    let key = section.read_optional_spanned(&GOSSIP_KEY);
    let insecure_gossip = section.read(&INSECURE_GOSSIP);
    let identity_secret = section.read_optional_spanned(&IDENTITY_HASH_SECRET);
    let gossip_interval = section.read(&GOSSIP_INTERVAL);
    let join_grace = section.read(&JOIN_GRACE);
    if let Some(key) = &key {
        check_gossip_key(key, key_file.as_ref(), report);
    }
    if let Some(gossip) = &gossip
        && !gossip.value.ip().is_loopback()
        && key.is_none()
        && key_file.is_none()
        && !insecure_gossip
    {
        let address = gossip.value;
        report.error(
            &gossip.at,
            format!("gossip listens on non-loopback address `{address}` without a gossip key"),
            "set `cluster.key_file` to a file created by `weir keygen`, or `insecure_gossip: true` on a \
             trusted network",
        );
    }
    let configured = gossip.as_ref().map(|found| found.value);
    let address = configured.unwrap_or_else(|| GOSSIP_ADDRESS.default());
    let pod = host.pod_ip.map(|ip| SocketAddr::new(ip, address.port()));
    let advertise = advertise.map(|found| found.value);
    let advertise = advertise.or(pod.filter(|_| address.ip().is_unspecified()));
    if let (Some(gossip), None) = (&gossip, advertise)
        && address.ip().is_unspecified()
        // With seeds or DNS, the node advertises the address of the interface that routes to its peers.
        && seeds.is_empty()
        && dns.is_empty()
    {
        let problem = format!("peers cannot reach this node at `{address}`");
        let remedy = "set `cluster.advertise` (--advertise) or POD_IP to an address that they can reach";
        report.error(&gossip.at, problem, remedy);
    }
    let takes_ipv6 = advertise.is_none_or(|peers| peers.is_ipv4() || address.is_ipv6());
    if let Some(gossip) = gossip.as_ref().filter(|_| !takes_ipv6) {
        let problem = format!("`{address}` does not accept IPv6, but this node advertises an IPv6 address");
        let remedy = format!("listen on `[::]:{}`, which accepts IPv4 and IPv6", address.port());
        report.error(&gossip.at, problem, remedy);
    }
    section.finish();
    ClusterConfig {
        id,
        gossip: address,
        advertise,
        seeds,
        dns,
        key_file: key_file.map(|found| found.value),
        key: key.map(|found| found.value),
        insecure_gossip,
        identity_secret: identity_secret.map(|found| found.value),
        gossip_interval,
        join_grace,
    }
}

fn check_gossip_key(key: &Spanned<String>, key_file: Option<&Spanned<PathBuf>>, report: &ErrorCollector) {
    if matches!(key.at.origin, Origin::File { .. }) {
        let problem = "gossip keys are not allowed in the configuration file";
        report.error(&key.at, problem, "use `cluster.key_file` or WEIR_GOSSIP_KEY");
    }
    if let Some(file) = key_file {
        let problem = format!("gossip keys are set both here and in {}", file.at.origin);
        report.error(&key.at, problem, "remove one of them");
    }
}
