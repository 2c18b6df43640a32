//! Chooses the addresses and the cluster ID that the environment of envoyproxy/ratelimit does not provide.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};

use sha2::{Digest as _, Sha256};
use weir_ratelimit::standalone::{Environment, Sockets};
use weir_settings::config::Config;

/// The longest cluster ID.
const ID_BYTES_MAX: usize = 64;

/// The settings that the operator has given. The others are chosen automatically.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Placement {
    /// `admin.listen` is set.
    pub keeps_admin: bool,
    /// `cluster.gossip` is set.
    pub keeps_gossip: bool,
    /// `cluster.id` is set.
    pub keeps_cluster_id: bool,
    /// Unencrypted gossip is explicitly allowed.
    pub accepts_unencrypted: bool,
    /// `HOST:PORT` for peer discovery, or `off`.
    pub peer_service: Option<String>,
}

impl Placement {
    /// Completes `config`, and returns the address for peer discovery, if any.
    ///
    /// The original uses neither of Weir's ports, so a port that is taken is replaced by a free one.
    pub(super) async fn apply(
        &self,
        config: &mut Config,
        environment: &Environment,
        sockets: &Sockets,
    ) -> Option<String> {
        let name = environment.service_name();
        if !self.keeps_cluster_id {
            config.cluster.id = cluster_id(
                name,
                &std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default(),
            );
        }
        if !self.keeps_admin && weir_io::sockets::probe(config.admin.listen).is_err() {
            config.admin.listen.set_port(0);
        }
        if !self.keeps_gossip {
            place_gossip(config, sockets.address().ip()).await;
        }
        let has_seeds = !config.cluster.seeds.is_empty() || !config.cluster.dns.is_empty();
        match self.peer_service.as_deref() {
            Some("off") => None,
            Some(address) => Some(address.to_owned()),
            // No Service leads to a sidecar, so one of that name belongs to another deployment.
            None => sockets
                .grpc_address()
                .filter(|address| !address.ip().is_loopback() && !has_seeds)
                .map(|address| format!("{name}:{}", address.port())),
        }
    }
}

/// Gossips on the same interfaces as the service listens on.
async fn place_gossip(config: &mut Config, ip: IpAddr) {
    config.cluster.gossip.set_ip(ip);
    if UdpSocket::bind(config.cluster.gossip).is_err() {
        config.cluster.gossip.set_port(0);
    }
    if !ip.is_unspecified() || config.cluster.advertise.is_some() {
        return;
    }
    let mut own = std::env::var("POD_IP").ok().and_then(|text| text.parse().ok());
    if own.is_none() {
        // The port only selects a route, and cannot be 0.
        let mut probe = config.clone();
        probe.cluster.gossip.set_port(1);
        own = weir_cluster::find_advertise(&probe)
            .await
            .map(|address| address.ip());
    }
    let own: IpAddr = own.unwrap_or(Ipv4Addr::LOCALHOST.into());
    if own.is_ipv4() {
        config.cluster.gossip.set_ip(Ipv4Addr::UNSPECIFIED.into());
    }
    config.cluster.advertise = Some(SocketAddr::new(own, config.cluster.gossip.port()));
}

/// Includes the Kubernetes namespace, which is the first DNS search domain. Pod addresses are reused, and deployments in
/// different namespaces must not merge.
fn cluster_id(service: &str, resolv_conf: &str) -> String {
    let search = resolv_conf.lines().find_map(|line| line.strip_prefix("search"));
    let namespace =
        search.and_then(|domains| Some(domains.split_whitespace().next()?.split_once(".svc.")?.0));
    let id = namespace.map_or_else(
        || service.to_owned(),
        |namespace| format!("{service}.{namespace}"),
    );
    if id.len() <= ID_BYTES_MAX {
        return id;
    }
    let digits: Vec<_> = Sha256::digest(id)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    digits.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_id_differs_between_namespaces_and_fits_its_bound() {
        let pod = |namespace: &str| {
            format!("nameserver 10.96.0.10\nsearch {namespace}.svc.cluster.local svc.cluster.local\n")
        };
        assert_eq!(cluster_id("ratelimit", &pod("staging")), "ratelimit.staging");
        assert_eq!(cluster_id("ratelimit", "search example.com\n"), "ratelimit");
        let [one, other] = ["a", "b"].map(|last| cluster_id("ratelimit", &pod(&("n".repeat(62) + last))));
        assert!(one != other && one.len() == ID_BYTES_MAX, "{one}");
    }
}
