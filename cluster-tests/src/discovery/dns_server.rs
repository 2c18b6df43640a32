//! A real DNS server, Knot, with one zone whose records change at runtime, like those of a headless Service.
//!
//! It listens at the test's address in a [`Network`]. Needs knotd and knsupdate (Debian: knot, knot-dnsutils).

use std::fs;
use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::dns_cache::DnsCache;
use crate::host::network::Network;
use crate::prerequisite::Prerequisite;
use crate::{DEADLINE, wait_until};

/// The search path for tools, independent of the `PATH` of the calling shell.
const TOOL_SEARCH_PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";

/// The DNS zone, which Kubernetes calls the cluster domain.
const ZONE: &str = "cluster.local";
/// The TTL of positive and negative responses, in seconds. It outlasts any test, so a resolver that honors it sees no change.
const RECORD_TTL_SECS: u32 = 3_600;

/// The address of the DNS cache.
const CACHE_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 2);

/// A running name server. Dropping it kills the process.
#[derive(Debug)]
pub struct NameServer {
    process: Child,
    address: IpAddr,
    /// The cache that hosts query instead of the server, if one was added.
    cache: Option<DnsCache>,
    directory: TempDir,
}

impl NameServer {
    /// The namespace of the pods, for the search domains.
    pub const KUBERNETES_NAMESPACE: &str = "ns";

    /// Starts a server with an empty zone on `network`, and waits until it responds.
    ///
    /// # Panics
    /// Knot is not installed, or does not start.
    pub async fn start(network: &Network) -> Self {
        Prerequisite::DnsServer.assert_required_by_test();
        let directory = tempfile::tempdir().expect("the temporary directory is writable");
        let config = directory.path().join("knot.conf");
        fs::write(
            &config,
            knot_config(directory.path(), network.test_process_address()),
        )
        .expect("the temporary directory is writable");
        // With the root zone, the server reports that no other name exists, like the upstream servers of CoreDNS.
        for (file, origin) in [("cluster.zone", ZONE), ("root.zone", "")] {
            fs::write(directory.path().join(file), zone_file_text(origin))
                .expect("the temporary directory is writable");
        }
        let log =
            fs::File::create(directory.path().join("log")).expect("the temporary directory is writable");
        let process = Command::new("knotd")
            .arg("--config")
            .arg(&config)
            .env("PATH", TOOL_SEARCH_PATH)
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a file handle can be cloned"))
            .stderr(log)
            .spawn()
            .unwrap_or_else(|error| panic!("knotd: {error} ({INSTALL_HINT})"));
        let mut server = Self {
            process,
            address: network.test_process_address(),
            cache: None,
            directory,
        };
        fs::create_dir(server.etc_dir()).expect("the temporary directory is writable");
        server.write_resolv_conf();
        wait_until("the name server answers", DEADLINE, async || {
            if let Ok(Some(status)) = server.process.try_wait() {
                panic!("knotd ended with {status}:\n{}", server.read_log());
            }
            server
                .try_update_zone("")
                .map_err(|error| error.trim().to_owned())
        })
        .await;
        server
    }

    /// Makes the hosts query a cache that keeps every response for 30 seconds, as CoreDNS does in many clusters. The hosts must
    /// have IPv4 addresses.
    pub async fn add_cache(&mut self, network: &Network) {
        network.add_test_process_address(CACHE_ADDRESS);
        let (cache, server) = ((CACHE_ADDRESS, 53).into(), (self.address, 53).into());
        self.cache = Some(DnsCache::start(cache, server).await);
        self.write_resolv_conf();
    }

    /// Returns the directory to mount as `/etc` on the hosts. It contains only a Kubernetes-style `resolv.conf`.
    #[must_use]
    pub fn etc_dir(&self) -> PathBuf {
        self.directory.path().join("etc")
    }

    /// Writes the `resolv.conf` of a Kubernetes pod for all hosts.
    pub fn write_resolv_conf(&self) {
        let server = self.cache.as_ref().map_or(self.address, |_| CACHE_ADDRESS.into());
        let namespace = Self::KUBERNETES_NAMESPACE;
        self.replace_resolv_conf(Some(&format!(
            "search {namespace}.svc.{ZONE} svc.{ZONE} {ZONE}\nnameserver {server}\noptions ndots:5\n"
        )));
    }

    /// Replaces `resolv.conf` on all hosts with `text`, or deletes it for `None`.
    ///
    /// # Panics
    /// The temporary directory is not writable.
    pub fn replace_resolv_conf(&self, text: Option<&str>) {
        let file = self.etc_dir().join("resolv.conf");
        let replaced = match text {
            Some(text) => fs::write(&file, text),
            None => fs::remove_file(&file),
        };
        replaced.expect("the temporary directory is writable");
    }

    /// Suspends the server until [`NameServer::resume`].
    ///
    /// # Panics
    /// The server has exited.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Resumes the server, which then also answers the queries that arrived in the meantime.
    ///
    /// # Panics
    /// The server has exited.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process), signal).expect("the name server runs");
    }

    /// Sets the records of `service` to exactly `addresses`. Without addresses, the name does not exist.
    ///
    /// # Panics
    /// The server rejects the update.
    pub fn publish(&self, service: &str, addresses: &[IpAddr]) {
        let name = fqdn(service);
        let mut commands = format!("del {name}\n");
        for address in addresses {
            let kind = if address.is_ipv4() { "A" } else { "AAAA" };
            commands += &format!("add {name} {RECORD_TTL_SECS} {kind} {address}\n");
        }
        self.update_zone(&commands);
    }

    /// Publishes `targets` as SRV records of `service`, each with its own host name and one address, and also as address
    /// records. Kubernetes does this for a Service with a named port.
    ///
    /// # Panics
    /// The server rejects the update.
    pub fn publish_srv(&self, service: &str, targets: &[SocketAddr]) {
        let name = fqdn(service);
        let mut commands = format!("del {name}\n");
        for (index, target) in targets.iter().enumerate() {
            let host = format!("pod-{index}.{name}");
            let kind = if target.is_ipv4() { "A" } else { "AAAA" };
            commands += &format!(
                "del {host}\nadd {host} {RECORD_TTL_SECS} {kind} {}\n",
                target.ip()
            );
            commands += &format!(
                "add {name} {RECORD_TTL_SECS} SRV 0 100 {} {host}\n",
                target.port()
            );
            commands += &format!("add {name} {RECORD_TTL_SECS} {kind} {}\n", target.ip());
        }
        self.update_zone(&commands);
    }

    /// Makes the name of `service` exist without an address, like a Service without pods in some clusters.
    ///
    /// # Panics
    /// The server rejects the update.
    pub fn publish_empty(&self, service: &str) {
        let name = fqdn(service);
        self.update_zone(&format!("del {name}\nadd {name} {RECORD_TTL_SECS} TXT empty\n"));
    }

    fn update_zone(&self, commands: &str) {
        if let Err(error) = self.try_update_zone(commands) {
            panic!("knsupdate refused: {error}\n{commands}\n{}", self.read_log());
        }
    }

    /// Sends `commands` as one dynamic update (RFC 2136).
    fn try_update_zone(&self, commands: &str) -> Result<(), String> {
        let server = self.address;
        let send = if commands.is_empty() {
            // A dummy update, to distinguish a server that is still starting from one that rejects updates.
            format!("add alive.{ZONE}. {RECORD_TTL_SECS} TXT yes\nsend\n")
        } else {
            format!("{commands}send\n")
        };
        let mut update = Command::new("knsupdate")
            .args(["-t", "2", "-r", "0"])
            .env("PATH", TOOL_SEARCH_PATH)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("knsupdate: {error} ({INSTALL_HINT})"));
        let mut stdin = update.stdin.take().expect("a pipe was asked for");
        let written = write!(stdin, "server {server}\nzone {ZONE}.\n{send}");
        drop(stdin);
        let output = update.wait_with_output().map_err(|error| error.to_string())?;
        written.map_err(|error| error.to_string())?;
        let messages = [output.stdout, output.stderr].concat();
        let messages = String::from_utf8_lossy(&messages).into_owned();
        if output.status.success() && !messages.contains("failed") {
            Ok(())
        } else {
            Err(messages)
        }
    }

    fn read_log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap_or_default()
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

const INSTALL_HINT: &str = "on Debian: apt-get install knot knot-dnsutils";

fn fqdn(service: &str) -> String {
    format!("{service}.{}.svc.{ZONE}.", NameServer::KUBERNETES_NAMESPACE)
}

fn knot_config(directory: &Path, server: IpAddr) -> String {
    let directory = directory.display();
    format!(
        "server:\n    rundir: {directory}\n    listen: {server}@53\n    udp-workers: 1\n    tcp-workers: 1\n\
         log:\n  - target: stderr\n    any: notice\n\
         database:\n    storage: {directory}\n\
         acl:\n  - id: test\n    address: {server}\n    action: update\n\
         template:\n  - id: default\n    storage: {directory}\n    zonefile-sync: -1\n    journal-content: none\n\
         zone:\n  - domain: {ZONE}\n    file: cluster.zone\n    acl: test\n  - domain: .\n    file: root.zone\n"
    )
}

fn zone_file_text(origin: &str) -> String {
    format!(
        "$ORIGIN {origin}.\n$TTL {RECORD_TTL_SECS}\n@ SOA ns.dns hostmaster 1 7200 1800 86400 {RECORD_TTL_SECS}\n@ NS ns.dns\n\
         ns.dns A {}\n",
        Network::BRIDGE_IPV4
    )
}
