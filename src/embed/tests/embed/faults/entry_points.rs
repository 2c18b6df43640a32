//! Starts a node for each entry point, sends it requests, and reads its problems.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use cluster_tests::host::ports;
use cluster_tests::{DEADLINE, GossipProxy, Upstream, admin, binary, wait_until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use weir_embed::RateLimiter;

/// A way in which requests reach the limiter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntryPoint {
    Proxy,
    FailedLoginProxy,
    /// `/v1/check` of `weir run`.
    CheckEndpoint,
    /// `/json` of `weir ratelimit`, which decides as `ShouldRateLimit` does.
    StandaloneService,
    Embedded,
}

/// The settings of a node with one rule.
pub(super) struct NodeSpec {
    pub(super) entry_point: EntryPoint,
    pub(super) id: &'static str,
    pub(super) limit: u64,
    pub(super) seed: Option<SocketAddr>,
    pub(super) gossip_key: Option<String>,
    pub(super) lease_wait: Duration,
    pub(super) frame_version: Option<u8>,
    pub(super) gossip_interval: &'static str,
}

/// A running node.
pub(super) struct RunningNode {
    entry_point: EntryPoint,
    pub(super) gossip_address: SocketAddr,
    pub(super) advertised_address: SocketAddr,
    host: NodeHost,
}

enum NodeHost {
    Embedded(RateLimiter),
    Process(Box<Process>),
}

struct Process {
    child: Child,
    listen_address: SocketAddr,
    admin_address: SocketAddr,
    directory: TempDir,
    _upstream: Upstream,
}

impl EntryPoint {
    pub(super) const ALL: [Self; 5] = [
        Self::Proxy,
        Self::FailedLoginProxy,
        Self::CheckEndpoint,
        Self::StandaloneService,
        Self::Embedded,
    ];

    pub(super) fn node_spec(self, id: &'static str) -> NodeSpec {
        NodeSpec {
            entry_point: self,
            id,
            limit: 5,
            seed: None,
            gossip_key: None,
            lease_wait: Duration::from_secs(2),
            frame_version: None,
            gossip_interval: "100ms",
        }
    }

    fn raw_http_request(self, host: SocketAddr, client: &str, is_last: bool) -> String {
        let call =
            json!({"domain": "edge", "descriptors": [{"entries": [{"key": "client", "value": client}]}]});
        let (target, body) = match self {
            Self::CheckEndpoint => (format!("GET /v1/check?rule=r&key={client}"), String::new()),
            Self::StandaloneService => ("POST /json".to_owned(), call.to_string()),
            Self::Proxy | Self::FailedLoginProxy | Self::Embedded => ("GET /".to_owned(), String::new()),
        };
        let mut headers = format!(
            "host: {host}\r\nx-client: {client}\r\ncontent-length: {}\r\n",
            body.len()
        );
        if self == Self::FailedLoginProxy {
            // `ann:wrong`
            headers += "authorization: Basic YW5uOndyb25n\r\n";
        }
        if is_last {
            headers += "connection: close\r\n";
        }
        format!("{target} HTTP/1.1\r\n{headers}\r\n{body}")
    }

    /// Returns an entry point with the same rule that runs in its own process.
    pub(super) fn out_of_process_equivalent(self) -> Self {
        if self == Self::Embedded { Self::Proxy } else { self }
    }
}

impl NodeSpec {
    pub(super) const MAX_KEYS: u32 = 1024;
    const JOIN_GRACE: &str = "500ms";

    fn lease_wait(&self) -> String {
        format!("{}ms", self.lease_wait.as_millis())
    }

    fn window_limits(&self) -> [String; 1] {
        [format!("{}/year", self.limit)]
    }

    async fn start_embedded(&self, gossip: SocketAddr, advertised: SocketAddr) -> RateLimiter {
        let mut settings = json!({
            "cluster": {"join_grace": Self::JOIN_GRACE, "gossip_interval": self.gossip_interval},
            "sync": {"confirmation_wait": self.lease_wait()},
            "limits": {"max_keys": Self::MAX_KEYS},
        });
        if let Some(version) = self.frame_version {
            settings["sync"]["frame_version"] = version.into();
        }
        let mut builder = RateLimiter::builder(self.id).config(settings.to_string());
        if let Some(key) = &self.gossip_key {
            builder = builder.key(key);
        }
        let builder = builder.gossip(gossip).advertise(advertised).seeds(self.seed);
        builder
            .rule("r", "header:x-client", self.window_limits())
            .start()
            .await
            .unwrap()
    }

    async fn spawn_process(&self, gossip: SocketAddr, advertised: SocketAddr) -> Process {
        let [listen, admin] = [(); 2].map(|()| ports::reserve_port());
        let (directory, upstream) = (tempfile::tempdir().unwrap(), Upstream::start().await);
        let mut command = Command::new(binary::weir_path());
        command.env_clear();
        match self.entry_point {
            EntryPoint::StandaloneService => {
                self.configure_standalone(&mut command, directory.path(), listen);
            }
            _ => self.configure_gateway(&mut command, directory.path(), listen, upstream.address()),
        }
        command.args([
            "--node-id",
            self.id,
            "--workers",
            "1",
            "--drain-delay",
            "0s",
            "--join-grace",
            Self::JOIN_GRACE,
            "--gossip-interval",
            self.gossip_interval,
        ]);
        command.args([
            "--confirmation-wait",
            &self.lease_wait(),
            "--max-keys",
            &Self::MAX_KEYS.to_string(),
        ]);
        for (flag, address) in [
            ("--admin", admin),
            ("--gossip", gossip),
            ("--advertise", advertised),
        ] {
            command.args([flag, &address.to_string()]);
        }
        command.args(self.seed.map(|seed| format!("--seed={seed}")));
        command.args(
            self.frame_version
                .map(|version| format!("--frame-version={version}")),
        );
        command.envs(self.gossip_key.iter().map(|key| ("WEIR_GOSSIP_KEY", key.trim())));
        let log = File::create(directory.path().join("log")).unwrap();
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log);
        let child = command.kill_on_drop(true).spawn().unwrap();
        Process {
            child,
            listen_address: listen,
            admin_address: admin,
            directory,
            _upstream: upstream,
        }
    }

    fn configure_gateway(
        &self,
        command: &mut Command,
        directory: &Path,
        listen: SocketAddr,
        upstream: SocketAddr,
    ) {
        let mut config = json!({
            "listen": [listen],
            "upstreams": [{"name": "app", "targets": [format!("http://{upstream}")]}],
            "rules": [{"name": "r", "by": "header:x-client", "windows": self.window_limits()}],
        });
        if self.entry_point == EntryPoint::CheckEndpoint {
            config["listen"] = json!([ports::reserve_port()]);
            config["ratelimit"] = json!({"listen": listen});
        }
        if self.entry_point == EntryPoint::FailedLoginProxy {
            config["consumers"] =
                json!([{"name": "ann", "basic": {"ann": format!("sha256:{}", "0".repeat(64))}}]);
            config["all_routes"] = json!({"auth": {"from": ["basic"]}});
            config["rules"][0]["hits"] = json!({"statuses": [401]});
        }
        let file = directory.join("weir.yaml");
        fs::write(&file, config.to_string()).unwrap();
        command.args(["run", "--config"]).arg(file);
    }

    fn configure_standalone(&self, command: &mut Command, directory: &Path, listen: SocketAddr) {
        let limit = json!({"unit": "year", "requests_per_unit": self.limit});
        let config = json!({"domain": "edge", "descriptors": [{"key": "client", "rate_limit": limit}]});
        fs::create_dir_all(directory.join("app/config")).unwrap();
        fs::write(directory.join("app/config/edge.yaml"), config.to_string()).unwrap();
        command.args([
            "ratelimit",
            "--peer-service",
            "off",
            "--insecure-gossip",
            "--cluster-id",
            "weir",
        ]);
        command.env("RUNTIME_ROOT", directory);
        command.envs([
            ("RUNTIME_SUBDIRECTORY", "app"),
            ("USE_STATSD", "false"),
            ("LOG_LEVEL", "info"),
        ]);
        for (prefix, address) in [
            ("", listen),
            ("GRPC_", ports::reserve_port()),
            ("DEBUG_", ports::reserve_port()),
        ] {
            command.env(format!("{prefix}HOST"), address.ip().to_string());
            command.env(format!("{prefix}PORT"), address.port().to_string());
        }
    }
}

impl RunningNode {
    /// Starts a node whose gossip passes through `wire`, and waits until it is ready.
    pub(super) async fn start(spec: NodeSpec, wire: &mut GossipProxy) -> Self {
        let gossip = ports::reserve_port();
        let advertised = wire.register_node(gossip);
        let host = match spec.entry_point {
            EntryPoint::Embedded => NodeHost::Embedded(spec.start_embedded(gossip, advertised).await),
            _ => {
                let process = spec.spawn_process(gossip, advertised).await;
                wait_until("the node is ready", DEADLINE, async || {
                    admin::fetch_json(process.admin_address, "/readyz")
                        .await
                        .map_err(|error| format!("{error}\n{}", process.read_log()))
                })
                .await;
                NodeHost::Process(Box::new(process))
            }
        };
        Self {
            entry_point: spec.entry_point,
            gossip_address: gossip,
            advertised_address: advertised,
            host,
        }
    }

    /// Sends one request for each of `clients` in turn, and returns how many the limit admitted.
    pub(super) async fn count_admitted(&self, clients: &[String]) -> usize {
        let listen = match &self.host {
            NodeHost::Embedded(limiter) => {
                let mut admitted = 0;
                for client in clients {
                    admitted += usize::from(crate::admits(limiter, "r", client).await);
                }
                return admitted;
            }
            NodeHost::Process(process) => process.listen_address,
        };
        // The requests are pipelined on one connection, which the last one closes.
        let last = clients.len() - 1;
        let requests = clients
            .iter()
            .enumerate()
            .map(|(index, client)| self.entry_point.raw_http_request(listen, client, index == last));
        let (requests, mut responses) = (requests.collect::<String>(), String::new());
        let (mut reader, mut writer) = TcpStream::connect(listen).await.unwrap().into_split();
        tokio::try_join!(
            writer.write_all(requests.as_bytes()),
            reader.read_to_string(&mut responses)
        )
        .unwrap();
        let count = |status: u16| responses.matches(&format!("HTTP/1.1 {status}")).count();
        let admitted = count(if self.entry_point == EntryPoint::FailedLoginProxy {
            401
        } else {
            200
        });
        assert_eq!(
            admitted + count(429),
            clients.len(),
            "{:?}: {responses}",
            self.entry_point
        );
        admitted
    }

    /// Returns the codes in `problems()` or in `weir status`.
    pub(super) async fn problem_codes(&self) -> Result<Vec<String>, String> {
        Ok(match &self.host {
            NodeHost::Embedded(limiter) => limiter
                .problems()
                .iter()
                .map(|problem| problem.code().to_owned())
                .collect(),
            NodeHost::Process(process) => {
                let status = admin::fetch_json(process.admin_address, "/v1/status").await?;
                let findings = status["findings"].as_array().unwrap().iter();
                findings
                    .map(|finding| finding["code"].as_str().unwrap().to_owned())
                    .collect()
            }
        })
    }

    /// Waits until the node reports a problem whose code starts with `code`. A process must also log it and export it.
    pub(super) async fn wait_for_problem(&self, code: &str) {
        wait_until(
            &format!("{:?} reports {code}", self.entry_point),
            DEADLINE,
            async || {
                if let NodeHost::Process(process) = &self.host {
                    let (log, label) = (process.read_log(), format!("code=\"{code}"));
                    if !log
                        .lines()
                        .any(|line| line.contains("problem detected") && line.contains(&label))
                    {
                        return Err(format!("it is not in the log:\n{log}"));
                    }
                    if admin::fetch_metric(process.admin_address, "weir_problems", &label).await? == 0.0 {
                        return Err("it is not in the metrics".to_owned());
                    }
                }
                let codes = self.problem_codes().await?;
                codes
                    .iter()
                    .any(|found| found.starts_with(code))
                    .then_some(())
                    .ok_or(format!("it reports {codes:?}"))
            },
        )
        .await;
    }

    /// Waits until the node has `count` live peers.
    pub(super) async fn wait_for_peers(&self, count: usize) {
        wait_until(
            &format!("{:?} has {count} peers", self.entry_point),
            DEADLINE,
            async || {
                let live = match &self.host {
                    NodeHost::Embedded(limiter) => limiter.live_peers(),
                    NodeHost::Process(process) => {
                        let view = admin::fetch_json(process.admin_address, "/v1/peers").await?;
                        view["peers"]
                            .as_array()
                            .unwrap()
                            .iter()
                            .filter(|peer| peer["state"] == "live")
                            .count()
                    }
                };
                (live == count).then_some(()).ok_or(format!("it has {live}"))
            },
        )
        .await;
    }

    /// Waits until this process considers its only peer dead, either because the peer left or because it stopped responding.
    pub(super) async fn wait_for_dead_peer(&self) {
        wait_until("the peer has stopped", DEADLINE, async || {
            let view = admin::fetch_json(self.process().admin_address, "/v1/peers").await?;
            (view["peers"][0]["state"] == "dead")
                .then_some(())
                .ok_or(view.to_string())
        })
        .await;
    }

    pub(super) async fn lease_timeout_count(&self) -> Result<u64, String> {
        match &self.host {
            NodeHost::Embedded(limiter) => Ok(limiter.lease_timeouts()),
            NodeHost::Process(process) => admin::fetch_lease_timeout_count(process.admin_address).await,
        }
    }

    pub(super) async fn metric(&self, name: &str, label: &str) -> f64 {
        admin::fetch_metric(self.process().admin_address, name, label)
            .await
            .unwrap()
    }

    /// Runs `work` while the process is stopped.
    pub(super) async fn run_while_suspended(&self, work: impl Future) {
        self.process().signal(Signal::STOP);
        work.await;
        self.process().signal(Signal::CONT);
    }

    pub(super) async fn shut_down(self) {
        match self.host {
            NodeHost::Embedded(limiter) => limiter.shutdown().await.unwrap(),
            NodeHost::Process(mut process) => {
                process.signal(Signal::TERM);
                assert!(
                    process.child.wait().await.unwrap().success(),
                    "{}",
                    process.read_log()
                );
            }
        }
    }

    fn process(&self) -> &Process {
        match &self.host {
            NodeHost::Process(process) => process,
            NodeHost::Embedded(_) => panic!("an embedded node has no process"),
        }
    }
}

impl Process {
    fn read_log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap()
    }

    fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.child.id().unwrap().try_into().unwrap()).unwrap();
        kill_process(pid, signal).unwrap();
    }
}
