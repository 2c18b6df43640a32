//! Three Debian hosts that run the manual's `three-nodes.yaml`. Each has its own network, host name and `/etc`. The test acts as
//! their load balancer.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use http_body_util::Empty;
use hyper::header::HOST;
use hyper::{Request, StatusCode};
use tempfile::TempDir;

use super::dns_server::NameServer;
use super::pods::generate_gossip_key;
use crate::http_client::{ADMIN_TOKEN, CLIENT_IDENTITY_HEADER, connect, read_response};
use crate::{DEADLINE, Network, Node, Upstream, binary, wait_until};

const EXAMPLE: &str = include_str!("../../../docs/examples/three-nodes.yaml");
/// The longest wait for a finding. A node takes up to 20 s to report a silent seed.
const FINDING_DEADLINE: Duration = Duration::from_secs(60);
/// The pause between two runs of `weir status`, which are too expensive for the usual polling interval.
const STATUS_INTERVAL: Duration = Duration::from_millis(250);

/// The hosts `weir-1` to `weir-3`, at 10.77.0.11 to 10.77.0.13.
#[derive(Debug)]
pub struct Hosts {
    /// The node of each host.
    pub nodes: Vec<Node>,
    /// The DNS server, which lists each host by its name.
    pub dns: NameServer,
    upstream: Upstream,
    directory: TempDir,
    /// The network of the hosts. It is dropped last, because the other fields use it.
    pub network: Network,
}

impl Hosts {
    /// The indices of all hosts.
    pub const ALL: &[usize] = &[0, 1, 2];
    /// The requests that each client may send in a year.
    pub const LIMIT: u64 = 10;
    /// The value of `WEIR_IDENTITY_SECRET`.
    pub const IDENTITY_SECRET: &str = "the-same-long-random-text-on-every-host";

    /// Sets up the hosts as the manual describes, without starting their nodes. The caller's runtime must be single-threaded.
    ///
    /// # Panics
    /// The network, the name server or the files cannot be created.
    pub async fn install() -> Self {
        let network = Network::with_hosts(Self::ALL.len());
        let mut hosts = Self {
            nodes: Vec::new(),
            dns: NameServer::start(&network).await,
            upstream: Upstream::start_at(network.test_process_address()).await,
            directory: tempfile::tempdir().expect("the temporary directory is writable"),
            network,
        };
        let key = generate_gossip_key();
        Self::ALL
            .iter()
            .for_each(|index| hosts.install_node(*index, &key));
        let targets = "10.0.1.1:9000\n      - http://10.0.1.2:9000";
        hosts.edit_config(Self::ALL, targets, &hosts.upstream.address().to_string());
        hosts.edit_config(
            Self::ALL,
            "100/minute, 2000/hour",
            &format!("{}/year", Self::LIMIT),
        );
        hosts.edit_config(Self::ALL, "10.0.2.0/24", &format!("{}/32", Network::BRIDGE_IPV4));
        hosts.set_variable(Self::ALL, "WEIR_IDENTITY_SECRET", Some(Self::IDENTITY_SECRET));
        hosts.set_variable(Self::ALL, "WEIR_ADMIN", Some("0.0.0.0:8001"));
        hosts.set_variable(Self::ALL, "WEIR_ADMIN_TOKEN", Some(ADMIN_TOKEN));
        hosts.set_variable(Self::ALL, "WEIR_DRAIN_DELAY", Some("0s"));
        hosts
    }

    fn install_node(&mut self, index: usize, key: &str) {
        let name = format!("weir-{}", index + 1);
        let resolver = fs::read_to_string(self.dns.etc_dir().join("resolv.conf"))
            .expect("the name server has written it");
        fs::create_dir_all(self.etc_path(index, "weir")).expect("the temporary directory is writable");
        for (file, text) in [
            (
                "hosts",
                &*format!("127.0.0.1 localhost\n127.0.1.1 {name}\n::1 localhost ip6-localhost\n"),
            ),
            ("resolv.conf", &resolver),
            ("weir/gossip.key", key),
            ("weir/other.key", &generate_gossip_key()),
            ("weir/weir.yaml", EXAMPLE),
        ] {
            fs::write(self.etc_path(index, file), text).expect("the temporary directory is writable");
        }
        let etc_dir = self.etc_path(index, "");
        self.network.set_identity(index, &name, &etc_dir);
        let host = self.network.host(index);
        self.dns.publish(&name, &[host.address()]);
        let node = Node::new(&name, self.directory.path()).in_pod(host);
        self.nodes
            .push(node.with_args(["--config", "/etc/weir/weir.yaml"].map(str::to_owned)));
    }

    /// Returns the path of the file that the host at `index` sees as `/etc/FILE`.
    #[must_use]
    pub fn etc_path(&self, index: usize, file: &str) -> PathBuf {
        self.directory.path().join(format!("etc-{index}/{file}"))
    }

    /// Replaces every `text` in the configuration of `hosts`.
    ///
    /// # Panics
    /// A file lacks the text.
    pub fn edit_config(&self, hosts: &[usize], text: &str, replacement: &str) {
        for index in hosts {
            let path = self.etc_path(*index, "weir/weir.yaml");
            let yaml = fs::read_to_string(&path).expect("the file was installed");
            assert!(yaml.contains(text), "no `{text}` in:\n{yaml}");
            fs::write(path, yaml.replace(text, replacement)).expect("the temporary directory is writable");
        }
    }

    /// Sets or removes an environment variable for the next start on `hosts`.
    pub fn set_variable(&mut self, hosts: &[usize], name: &str, value: Option<&str>) {
        for index in hosts {
            self.nodes[*index].set_env_var(name, value.map(str::to_owned));
        }
    }

    /// Runs a shell `script` that changes the network of `hosts`. `$N` is the last number of each host's address.
    pub fn configure_network(&self, hosts: &[usize], script: &str) {
        for index in hosts {
            self.network
                .host(*index)
                .configure_network(&format!("N={}; {script}", index + 11));
        }
    }

    /// Starts all nodes together.
    pub fn start(&mut self) {
        self.nodes.iter_mut().for_each(Node::start);
    }

    /// Restarts the nodes of `hosts`, one after the other.
    pub async fn restart(&mut self, hosts: &[usize]) {
        for index in hosts {
            self.nodes[*index].restart_gracefully().await;
        }
    }

    /// Runs a `weir` command against the node at `index`, and returns its exit code and everything that it prints.
    pub async fn run(&self, index: usize, command: &str) -> (Option<i32>, String) {
        let args = Vec::from_iter(command.split(' ').chain(["--token", ADMIN_TOKEN]));
        let output = binary::run_weir_with_admin(self.nodes[index].admin_address(), &args).await;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.code(), text)
    }

    /// Waits until `weir status` on each of `hosts` exits with `code`, and prints all `texts`. Returns the outputs.
    pub async fn await_status(&self, hosts: &[usize], code: i32, texts: &[&str]) -> String {
        let mut outputs = String::new();
        for index in hosts {
            let what = format!(
                "the status of {} has exit code {code} and {texts:?}",
                self.nodes[*index].id()
            );
            outputs += &wait_until(&what, FINDING_DEADLINE, async || {
                let (found, output) = self.run(*index, "status").await;
                if found == Some(code) && texts.iter().all(|text| output.contains(text)) {
                    return Ok(output);
                }
                tokio::time::sleep(STATUS_INTERVAL).await;
                Err(output)
            })
            .await;
        }
        println!("{outputs}");
        outputs
    }

    /// Forwards one request of the client with the address `client` to the node at `index`.
    ///
    /// # Errors
    /// No response arrives.
    pub async fn forward(&self, index: usize, client: &str) -> anyhow::Result<StatusCode> {
        let request = Request::get("/").header(HOST, "app.example");
        let request = request
            .header("x-forwarded-for", client)
            .header(CLIENT_IDENTITY_HEADER, client);
        let mut connection = connect(self.nodes[index].proxy_address()).await?;
        let response = connection.send_request(request.body(Empty::new())?).await?;
        Ok(read_response(response).await?.status)
    }

    /// Forwards `count` requests of `client` to the nodes in turn. Returns the upstream's total count of that client.
    ///
    /// # Panics
    /// A request gets no response.
    pub async fn send(&self, client: &str, count: u64) -> u64 {
        for (_, index) in (0..count).zip(Self::ALL.iter().cycle()) {
            self.forward(*index, client).await.expect("the node responds");
        }
        self.upstream.request_count(client)
    }

    /// Waits until no node has an urgent finding, and checks that the upstream gets exactly one limit from `client`, including its
    /// earlier requests.
    ///
    /// # Panics
    /// The client is denied early, or exceeds its limit.
    pub async fn assert_one_limit(&self, client: &str) {
        self.await_status(Self::ALL, 0, &["3 nodes, all ready"]).await;
        let rest = Self::LIMIT - self.upstream.request_count(client);
        assert_eq!(self.send(client, rest).await, Self::LIMIT);
        // On a busy machine, a lease can time out.
        for node in &self.nodes {
            wait_until("the counts arrive", DEADLINE, async || {
                let ranking = node.fetch_admin_json("/v1/limits").await?;
                let mut rows = ranking["limits"].as_array().into_iter().flatten();
                let is_known = rows.any(|row| row["name"] == client && row["total"] == Self::LIMIT);
                is_known.then_some(()).ok_or(ranking.to_string())
            })
            .await;
        }
        assert_eq!(self.send(client, 35).await, Self::LIMIT);
    }
}
