//! One `weir run` process: its addresses, restarts, log and admin API.

use std::fmt::Write as _;
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use hyper::StatusCode;
use jiff::Timestamp;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::host::clock::{self, Window};
use crate::host::network::Host;
use crate::host::ports;
use crate::host::process::Process;
use crate::http_client::{ADMIN_TOKEN, fetch};
use crate::{DEADLINE, admin, binary, wait_until};

/// The client port of a node that runs on its own host.
const LISTEN_PORT: u16 = 8000;
const ADMIN_PORT: u16 = 8001;
const GOSSIP_PORT: u16 = 7946;

/// A `weir` node under test. It keeps its ID, flags and addresses across restarts. Dropping it kills the process.
#[derive(Debug)]
pub struct Node {
    id: String,
    proxy_address: SocketAddr,
    admin_address: SocketAddr,
    gossip_address: SocketAddr,
    advertised_addr: SocketAddr,
    subcommand: &'static str,
    args: Vec<String>,
    environment: Vec<(String, String)>,
    /// The command line prefix that runs the node on another host, if any.
    command_prefix: Vec<String>,
    /// Whether the node gets its ID and addresses from the environment and its configuration, like a pod.
    is_pod: bool,
    /// Whether the configuration file sets the listen address, instead of a flag.
    is_listen_address_in_config: bool,
    directory: PathBuf,
    start_count: u32,
    process: Option<Child>,
}

impl Node {
    /// Creates a node with its own loopback ports, without starting it. Its logs go to `directory`.
    pub(crate) fn new(id: &str, directory: &Path) -> Self {
        let [listen, admin, gossip] = [(); 3].map(|()| ports::reserve_port());
        Self {
            id: id.to_owned(),
            proxy_address: listen,
            admin_address: admin,
            gossip_address: gossip,
            advertised_addr: gossip,
            subcommand: "run",
            args: Vec::new(),
            environment: Vec::new(),
            command_prefix: Vec::new(),
            is_pod: false,
            is_listen_address_in_config: false,
            directory: directory.to_owned(),
            start_count: 0,
            process: None,
        }
    }

    /// Places the node on `host` as a pod, without flags for its ID and addresses.
    pub(crate) fn in_pod(mut self, host: &Host) -> Self {
        let at = |port| SocketAddr::from((host.address(), port));
        self.proxy_address = at(LISTEN_PORT);
        self.admin_address = at(ADMIN_PORT);
        self.gossip_address = at(GOSSIP_PORT);
        self.advertised_addr = self.gossip_address;
        self.command_prefix = host.command_prefix();
        self.is_pod = true;
        self
    }

    /// Places the node on `host`.
    pub(crate) fn on_host(self, host: &Host) -> Self {
        let mut node = self.in_pod(host);
        node.is_pod = false;
        let beyond_loopback = ["--admin-token", ADMIN_TOKEN, "--insecure-gossip"];
        node.with_args(beyond_loopback.map(str::to_owned))
    }

    /// Makes the node a replica of `weir ratelimit` without peer discovery. It serves gRPC at its proxy address, and reads the
    /// files in `ID/config` below its directory.
    pub(crate) fn into_ratelimit_service(mut self) -> Self {
        let port = || ports::reserve_port().port().to_string();
        let loopback = || self.proxy_address.ip().to_string();
        let variables = [
            ("WEIR_NODE_ID", self.id.clone()),
            ("WEIR_ADMIN", self.admin_address.to_string()),
            ("WEIR_GOSSIP", self.gossip_address.to_string()),
            ("WEIR_PEER_SERVICE", "off".to_owned()),
            ("GRPC_HOST", loopback()),
            ("GRPC_PORT", self.proxy_address.port().to_string()),
            ("HOST", loopback()),
            ("PORT", port()),
            ("DEBUG_HOST", loopback()),
            ("DEBUG_PORT", port()),
            ("USE_STATSD", "false".to_owned()),
            ("RUNTIME_ROOT", self.directory.display().to_string()),
            ("RUNTIME_SUBDIRECTORY", self.id.clone()),
            ("RUNTIME_WATCH_ROOT", "false".to_owned()),
        ];
        self.environment
            .extend(variables.map(|(name, value)| (name.to_owned(), value)));
        (self.subcommand, self.is_pod) = ("ratelimit", true);
        self
    }

    /// Takes the listen address from the configuration file instead of a flag.
    pub(crate) fn listen_from_config(mut self) -> Self {
        self.is_listen_address_in_config = true;
        self
    }

    /// Sets the address that the node advertises to its peers, such as that of a proxy.
    pub(crate) fn with_advertised_addr(mut self, address: SocketAddr) -> Self {
        self.advertised_addr = address;
        self
    }

    /// Adds flags for the next start.
    pub(crate) fn with_args(mut self, args: impl IntoIterator<Item = String>) -> Self {
        self.args.extend(args);
        self
    }

    /// Replaces the environment variables for the next start.
    pub fn set_environment(&mut self, variables: Vec<(String, String)>) {
        self.environment = variables;
    }

    /// Sets or removes one environment variable for the next start.
    pub fn set_env_var(&mut self, name: &str, value: Option<String>) {
        self.environment.retain(|(known, _)| known != name);
        self.environment
            .extend(value.map(|value| (name.to_owned(), value)));
    }

    /// Returns the node ID.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the address that clients connect to.
    #[must_use]
    pub fn proxy_address(&self) -> SocketAddr {
        self.proxy_address
    }

    /// Returns the address of the admin API.
    #[must_use]
    pub fn admin_address(&self) -> SocketAddr {
        self.admin_address
    }

    /// Returns the bind address for gossip. Peers send to it directly unless a proxy is between them.
    #[must_use]
    pub fn gossip_address(&self) -> SocketAddr {
        self.gossip_address
    }

    /// Returns the gossip address that the node advertises to its peers.
    pub(crate) fn advertised_addr(&self) -> SocketAddr {
        self.advertised_addr
    }

    /// Starts the process as a new incarnation, at the same addresses.
    ///
    /// # Panics
    /// The process is already running, or cannot be started.
    pub fn start(&mut self) {
        assert!(self.process.is_none(), "node {} runs already", self.id);
        self.start_count += 1;
        let log = File::create(self.log_path(self.start_count)).expect("the log directory is writable");
        let weir = binary::weir_path();
        let weir = weir.to_str().expect("a plain path");
        let mut command = self.command_prefix.iter().map(String::as_str).chain([weir]);
        let child = Command::new(command.next().expect("the binary at least"))
            .args(command)
            .arg(self.subcommand)
            .args(self.identity_flags())
            .args(&self.args)
            // The node must not inherit settings from the test's environment.
            .env_clear()
            .envs(self.environment.iter().cloned())
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a file handle can be cloned"))
            .stderr(log)
            .spawn()
            .expect("the weir binary starts");
        self.process = Some(child);
    }

    /// Sets the configured sync mode for the next start.
    ///
    /// # Panics
    /// The node has no `--sync-mode` flag.
    pub fn set_sync_mode(&mut self, mode: &str) {
        let flag = self.args.iter().position(|arg| arg == "--sync-mode");
        mode.clone_into(&mut self.args[flag.expect("the builder sets the mode") + 1]);
    }

    /// Stops the node gracefully, starts it again, and waits until it is ready.
    ///
    /// # Panics
    /// The node fails to stop or to start.
    pub async fn restart_gracefully(&mut self) {
        self.terminate();
        assert!(self.await_exit().await.success());
        self.start();
        self.await_ready().await;
    }

    /// Returns the flags that set the node's ID and addresses.
    fn identity_flags(&self) -> Vec<String> {
        if self.is_pod {
            return Vec::new();
        }
        let flags = [
            ("--node-id", self.id.clone()),
            ("--listen", self.proxy_address.to_string()),
            ("--admin", self.admin_address.to_string()),
            ("--gossip", self.gossip_address.to_string()),
            ("--advertise", self.advertised_addr.to_string()),
        ];
        let flags = flags
            .into_iter()
            .filter(|(flag, _)| !(self.is_listen_address_in_config && *flag == "--listen"))
            .flat_map(|(flag, value)| [flag.to_owned(), value]);
        flags.collect()
    }

    /// Kills the process with SIGKILL to simulate a crash, and waits until it has exited.
    ///
    /// # Panics
    /// The node is not running.
    pub fn kill(&mut self) {
        let mut child = self.process.take().expect("the node runs");
        child
            .kill()
            .expect("a child that was not waited for can be killed");
        child.wait().expect("a killed child can be waited for");
        clock::clean_up_faketime(child.id());
    }

    /// Sends SIGTERM to stop the process, and returns immediately.
    ///
    /// # Panics
    /// The node is not running.
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Sends SIGINT to stop the process, like Ctrl-C, and returns immediately.
    ///
    /// # Panics
    /// The node is not running.
    pub fn interrupt(&self) {
        self.signal(Signal::INT);
    }

    /// Sends SIGHUP to reload the configuration, and returns immediately.
    ///
    /// # Panics
    /// The node is not running.
    pub fn reload(&self) {
        self.signal(Signal::HUP);
    }

    /// Suspends the process with SIGSTOP. Its sockets stay open, but it does not respond.
    ///
    /// # Panics
    /// The node is not running.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Resumes a paused process with SIGCONT.
    ///
    /// # Panics
    /// The node is not running.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Returns a handle for the resource usage and limits of the process.
    ///
    /// # Panics
    /// The node is not running.
    #[must_use]
    pub fn process(&self) -> Process {
        Process::from_child(self.process.as_ref().expect("the node runs"))
    }

    fn signal(&self, signal: Signal) {
        let child = self.process.as_ref().expect("the node runs");
        let pid = Pid::from_child(child);
        kill_process(pid, signal).expect("a child that was not waited for can be signalled");
    }

    /// Waits until the process exits, and returns its status.
    ///
    /// # Panics
    /// The node was not started, or is still running after [`DEADLINE`].
    pub async fn await_exit(&mut self) -> ExitStatus {
        let what = format!("node {} ends", self.id);
        let mut child = self.process.take().expect("the node was started");
        let status = wait_until(&what, DEADLINE, async || match child.try_wait() {
            Ok(Some(status)) => Ok(status),
            Ok(None) => Err("it still runs".to_owned()),
            Err(error) => Err(error.to_string()),
        });
        status.await
    }

    /// Returns whether the node was started, and has been neither killed nor waited for since.
    #[must_use]
    pub fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// Returns whether the process is running.
    pub fn is_running(&mut self) -> bool {
        self.process
            .as_mut()
            .is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Waits until `/readyz` answers 200.
    ///
    /// # Panics
    /// The process ends, or is not ready after [`DEADLINE`].
    pub async fn await_ready(&mut self) {
        let what = format!("node {} is ready", self.id);
        wait_until(&what, DEADLINE, async || {
            assert!(self.is_running(), "node {} ended:\n{}", self.id, self.read_log());
            let response = fetch(self.admin_address, "/readyz")
                .await
                .map_err(|error| format!("{error:#}"))?;
            match response.status {
                StatusCode::OK => Ok(()),
                status => Err(format!("{status}: {}", String::from_utf8_lossy(&response.body))),
            }
        })
        .await;
    }

    /// Fetches a JSON document from the node's admin API.
    ///
    /// # Errors
    /// The request fails, the status is not 200, or the body is not JSON.
    pub async fn fetch_admin_json(&self, path: &str) -> Result<Value, String> {
        admin::fetch_json(self.admin_address, path).await
    }

    /// Checks that the node has a bounded mode share of the current `window`.
    ///
    /// # Errors
    /// The node has no share; the message is the reason that it reports.
    pub async fn check_has_token_share(&self, window: Window) -> Result<(), String> {
        let roster = self.fetch_admin_json("/v1/roster").await?;
        let shares = roster["shares"].as_array().ok_or("/v1/roster: no shares")?;
        let start = i64::try_from(window.start_ms).map_err(|error| error.to_string())?;
        let start = Timestamp::from_millisecond(start).map_err(|error| error.to_string())?;
        let share = shares
            .iter()
            .find(|share| share["window_start"] == start.to_string());
        let share = share.ok_or_else(|| format!("it is in other windows than {start}: {shares:?}"))?;
        if share["members"].is_u64() {
            Ok(())
        } else {
            Err(share["blocked"].to_string())
        }
    }

    /// Returns how far each live peer's clock is ahead of this node's, in milliseconds. Omits unknown offsets.
    ///
    /// # Errors
    /// See [`Node::fetch_admin_json`].
    pub async fn peer_clock_offsets_ms(&self) -> Result<Vec<(String, i64)>, String> {
        let peers = self.fetch_admin_json("/v1/peers").await?;
        let peers = peers["peers"].as_array().ok_or("/v1/peers: no list of peers")?;
        let live = peers.iter().filter(|peer| peer["state"] == "live");
        let offsets = live.filter_map(|peer| {
            Some((
                peer["node_id"].as_str()?.to_owned(),
                peer["clock_offset_ms"].as_i64()?,
            ))
        });
        Ok(offsets.collect())
    }

    /// Returns the sorted, distinct IDs of the peers that this node sees in `state`.
    ///
    /// # Errors
    /// See [`Node::fetch_admin_json`].
    pub async fn peer_ids_in_state(&self, state: &str) -> Result<Vec<String>, String> {
        let peers = self.fetch_admin_json("/v1/peers").await?;
        let peers = peers["peers"].as_array().ok_or("/v1/peers: no list of peers")?;
        let mut names: Vec<String> = peers
            .iter()
            .filter(|peer| peer["state"] == state)
            .filter_map(|peer| Some(peer["node_id"].as_str()?.to_owned()))
            .collect();
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// Returns the sum of all samples of the metric `name` whose labels contain `label` (such as `reason="cluster"`; empty for
    /// all). Returns zero if there are none.
    ///
    /// # Errors
    /// The request to `/metrics` fails.
    pub async fn fetch_metric(&self, name: &str, label: &str) -> Result<f64, String> {
        admin::fetch_metric(self.admin_address, name, label).await
    }

    /// Returns the stdout and stderr of all incarnations of the node.
    #[must_use]
    pub fn read_log(&self) -> String {
        let mut all = String::new();
        for incarnation in 1..=self.start_count {
            let text = std::fs::read(self.log_path(incarnation)).unwrap_or_default();
            let text = String::from_utf8_lossy(&text);
            write!(all, "--- node {}, life {incarnation}\n{text}", self.id).expect("writing to a string");
        }
        all
    }

    /// Waits until the log contains `text`. A node writes it asynchronously.
    pub async fn await_log(&self, text: &str) {
        wait_until(text, DEADLINE, async || {
            let log = self.read_log();
            log.contains(text).then_some(()).ok_or(log)
        })
        .await;
    }

    fn log_path(&self, incarnation: u32) -> PathBuf {
        self.directory.join(format!("{}.{incarnation}.log", self.id))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(child) = &mut self.process {
            // Both fail only if the process has ended already.
            let _ = child.kill();
            let _ = child.wait();
            clock::clean_up_faketime(child.id());
        }
        if std::thread::panicking() {
            eprintln!("{}", self.read_log());
        }
    }
}
