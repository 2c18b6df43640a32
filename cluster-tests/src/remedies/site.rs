//! The nodes and servers of one case. Applies steps to them, and reads their findings.

use std::fs;
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::backend::Backend;
use super::{Case, LOAD_NOTES, Step, retry_later};
use crate::clients::raw_connection::RawConnection;
use crate::discovery::pods::generate_gossip_key;
use crate::gossip::proxy::Impairment;
use crate::host::clock::SettableClock;
use crate::host::ports::reserve_port;
use crate::wait::POLL_INTERVAL;
use crate::{DEADLINE, GossipProxy, Node, Window, binary, wait_until};

static GOSSIP_KEYS: LazyLock<[String; 2]> = LazyLock::new(|| [(); 2].map(|()| generate_gossip_key()));

pub(super) struct Site {
    case: Case,
    nodes: Vec<Node>,
    /// Whether each node should be a ready member.
    is_member: Vec<bool>,
    /// The clock of each node, if the case changes clocks.
    clocks: Vec<SettableClock>,
    proxy: Option<GossipProxy>,
    backend: Backend,
    unused_address: SocketAddr,
    held_connections: Vec<TcpStream>,
    directory: TempDir,
}

impl Site {
    /// Writes the files of the nodes, without starting them.
    pub(super) async fn new(case: Case) -> Self {
        let mut site = Self {
            case,
            nodes: Vec::new(),
            is_member: vec![true; case.nodes],
            clocks: Vec::new(),
            proxy: case
                .steps()
                .any(Step::impairs_gossip)
                .then(|| GossipProxy::new(1)),
            backend: Backend::start().await,
            unused_address: reserve_port(),
            held_connections: Vec::new(),
            directory: tempfile::tempdir().expect("the temporary directory is writable"),
        };
        ["a", "b", "c"][..case.nodes]
            .iter()
            .for_each(|id| site.add_node(id));
        for index in 0..case.nodes {
            let config = site.expand(&complete_config(&case), index);
            site.write(&site.config_path(index), &config);
        }
        site
    }

    fn add_node(&mut self, id: &str) {
        let directory = self.directory.path();
        let mut node = Node::new(id, directory).listen_from_config();
        if let Some(proxy) = &mut self.proxy {
            let advertised = proxy.register_node(node.gossip_address());
            node = node.with_advertised_addr(advertised);
        }
        if self.case.steps().any(Step::changes_clocks) {
            let clock = SettableClock::new(directory.join(format!("{id}.clock")));
            node.set_environment(clock.faketime_env_vars());
            self.clocks.push(clock);
        }
        node.set_env_var("WEIR_WORKERS", Some("1".to_owned()));
        if !self.case.config.contains("drain_delay") {
            node.set_env_var("WEIR_DRAIN_DELAY", Some("0s".to_owned()));
        }
        if self.case.is_ratelimit_service {
            node.set_env_var("WEIR_GOSSIP_KEY", Some(GOSSIP_KEYS[0].clone()));
            node = node.into_ratelimit_service();
        } else {
            let config = directory.join(id).join("config/weir.yaml");
            node = node.with_args(["--config".to_owned(), config.display().to_string()]);
        }
        self.nodes.push(node);
    }

    /// Starts all nodes, and waits until they are ready.
    pub(super) async fn start(&mut self) {
        self.nodes.iter_mut().for_each(Node::start);
        for node in &mut self.nodes {
            node.await_ready().await;
        }
    }

    pub(super) async fn apply(&mut self, steps: &[Step]) {
        for step in steps {
            self.apply_step(*step).await;
        }
    }

    async fn apply_step(&mut self, step: Step) {
        match step {
            Step::Edit(nodes, text, replacement) => self.edit(nodes, text, replacement),
            Step::Variable(nodes, name, value) => {
                for index in nodes {
                    let value = value.map(|value| self.expand(value, *index));
                    self.nodes[*index].set_env_var(name, value);
                }
            }
            Step::Write(file, text) => self.write(&self.directory.path().join(file), &text()),
            Step::Remove(part) => self.remove(part),
            Step::KeepAppending => tokio::select! {
                () = self.await_finding(self.case.code, true) => {}
                () = self.keep_appending() => {}
            },
            Step::Reload(nodes) => self.reload(nodes).await,
            Step::Restart(nodes) => {
                for index in nodes {
                    self.nodes[*index].restart_gracefully().await;
                }
            }
            Step::Start(index) => self.set_member(index, true).start(),
            Step::Stop(index) => {
                self.set_member(index, false).terminate();
                assert!(self.nodes[index].await_exit().await.success());
            }
            Step::Terminate(index) => self.set_member(index, false).terminate(),
            Step::Kill(index) => self.set_member(index, false).kill(),
            Step::Pause(index) => self.nodes[index].pause(),
            Step::Resume(index) => self.nodes[index].resume(),
            Step::Weir(command) => {
                let args = Vec::from_iter(command.split(' ').map(|arg| arg.replace('+', " ")));
                let args = Vec::from_iter(args.iter().map(String::as_str));
                let output = binary::run_weir_with_admin(self.nodes[0].admin_address(), &args).await;
                assert!(output.status.success(), "weir {command}: {output:?}");
            }
            Step::Send(nodes, count, headers) => self.send(nodes, count, headers).await,
            Step::Call(path) => {
                let mut connection = RawConnection::open(self.unused_address)
                    .await
                    .expect("it listens");
                let status = connection
                    .get(path, "client", "authorization: Bearer a-token-for-this-test\r\n")
                    .await;
                assert_eq!(status.ok(), Some(200), "{path}");
            }
            Step::Post(rounds, bodies) => {
                for body in bodies.repeat(rounds) {
                    self.post(body).await.expect("the service responds");
                }
            }
            Step::Hold(count, bytes) => self.hold_connections(count, bytes).await,
            Step::Respond(status, headers, body) => self.backend.respond(status, headers, body),
            Step::DelayResponses(ms) => self.backend.delay_responses(Duration::from_millis(ms)),
            Step::Partition(nodes) => {
                let addresses = nodes.iter().map(|index| self.nodes[*index].gossip_address());
                self.proxy().partition(&Vec::from_iter(addresses));
            }
            Step::Latency(ms) => self.proxy().set_impairment(Impairment {
                latency: Duration::from_millis(ms),
                ..Impairment::default()
            }),
            Step::PathMtu(bytes) => self.proxy().limit_datagram_size(bytes),
            Step::Clock(index, seconds) => self.clocks[index].set_offset_ms(seconds * 1_000),
            Step::AwaitHealthy => {
                wait_until("the cluster is healthy", DEADLINE, async || {
                    self.check_healthy(&[]).await
                })
                .await;
            }
            Step::AwaitFinding(code) => self.await_finding(code, true).await,
            Step::AwaitLog(text) => self.nodes[0].await_log(text).await,
            Step::AwaitWindow(seconds) => {
                Window::current(Duration::from_secs(seconds))
                    .next()
                    .await_start()
                    .await;
            }
            Step::AvoidFullHour => Window::await_time_left(Duration::from_secs(3_600), DEADLINE).await,
            Step::Linger(seconds) => {
                // A status makes the node record its latest events, which must not get a later time.
                self.await_finding(self.case.code, true).await;
                self.clocks
                    .iter()
                    .for_each(|clock| clock.set_offset_ms(seconds * 1_000));
                self.await_finding(self.case.code, false).await;
            }
        }
    }

    /// Returns the findings of the node at `index`.
    pub(super) async fn findings(&self, index: usize) -> Result<Vec<Value>, String> {
        let status = self.nodes[index].fetch_admin_json("/v1/status").await?;
        status["findings"].as_array().cloned().ok_or(status.to_string())
    }

    /// Checks that all members see each other as ready, and have no findings other than the `tolerated` ones.
    pub(super) async fn check_healthy(&self, tolerated: &[&str]) -> Result<(), String> {
        let members = self.nodes.iter().zip(&self.is_member).filter(|(_, is)| **is);
        for (node, _) in members.clone() {
            let status = node.fetch_admin_json("/v1/status").await?;
            let list = |key: &str| status[key].as_array().cloned().unwrap_or_default();
            let is_tolerated = |finding: &Value| {
                let code = finding["code"].as_str().unwrap_or_default();
                code != self.case.code && (tolerated.contains(&code) || LOAD_NOTES.contains(&code))
            };
            let ready_count = list("nodes").iter().filter(|it| it["ready"] == true).count();
            if ready_count != members.clone().count() || !list("findings").iter().all(is_tolerated) {
                return retry_later(&[status]).await;
            }
        }
        Ok(())
    }

    pub(super) fn close_connections(&mut self) {
        self.held_connections.clear();
    }

    async fn await_finding(&self, code: &str, is_expected: bool) {
        wait_until(code, self.case.deadline, async || {
            let findings = self.findings(0).await?;
            let has_words = |it: &Value| {
                it["problem"]
                    .as_str()
                    .is_some_and(|problem| problem.contains(code))
            };
            match findings.iter().any(|it| it["code"] == code || has_words(it)) == is_expected {
                true => Ok(()),
                false => retry_later(&findings).await,
            }
        })
        .await;
    }

    fn set_member(&mut self, index: usize, is_member: bool) -> &mut Node {
        self.is_member[index] = is_member;
        &mut self.nodes[index]
    }

    fn proxy(&self) -> &GossipProxy {
        self.proxy
            .as_ref()
            .expect("a case that impairs gossip has a proxy")
    }

    async fn reload(&self, nodes: &[usize]) {
        for node in nodes.iter().map(|index| &self.nodes[*index]) {
            let reloads = async || node.fetch_metric("weir_config_reloads_total", "").await;
            let before = reloads().await.expect("the node answers");
            node.reload();
            wait_until("the reload has an outcome", DEADLINE, async || {
                (reloads().await? > before).then_some(()).ok_or_else(String::new)
            })
            .await;
        }
    }

    async fn send(&self, nodes: &[usize], count: usize, headers: &str) {
        for node in nodes.iter().map(|index| &self.nodes[*index]) {
            let mut connection = RawConnection::open(node.proxy_address())
                .await
                .expect("the node listens");
            for number in 0..count {
                let path = number.to_string();
                connection
                    .get(&path, "client", headers)
                    .await
                    .expect("the node responds");
            }
        }
    }

    async fn post(&self, body: &str) -> std::io::Result<usize> {
        let mut stream = TcpStream::connect(self.unused_address).await?;
        let head = format!(
            "POST /json HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-length: {}",
            body.len()
        );
        stream
            .write_all(format!("{head}\r\n\r\n{body}").as_bytes())
            .await?;
        stream.read_to_end(&mut Vec::new()).await
    }

    async fn hold_connections(&mut self, count: usize, bytes: usize) {
        let head = format!("GET / HTTP/1.1\r\nhost: a\r\nx-padding: {}", "a".repeat(bytes));
        while self.held_connections.len() < count {
            let mut stream = TcpStream::connect(self.nodes[0].proxy_address())
                .await
                .expect("the node listens");
            // The node may close the connection during the write.
            let _ = stream.write_all(head.as_bytes()).await;
            self.held_connections.push(stream);
        }
    }

    fn config_path(&self, index: usize) -> PathBuf {
        self.directory
            .path()
            .join(self.nodes[index].id())
            .join("config/weir.yaml")
    }

    fn edit(&self, nodes: &[usize], text: &str, replacement: &str) {
        for index in nodes {
            let (path, text) = (self.config_path(*index), self.expand(text, *index));
            let yaml = fs::read_to_string(&path).expect("the file was written");
            assert!(yaml.contains(&text), "no `{text}` in:\n{yaml}");
            self.write(&path, &yaml.replace(&text, &self.expand(replacement, *index)));
        }
    }

    fn write(&self, path: &Path, text: &str) {
        let temporary = self.directory.path().join("next");
        fs::create_dir_all(path.parent().expect("a file has a directory"))
            .and_then(|()| fs::write(&temporary, text))
            .and_then(|()| fs::rename(&temporary, path))
            .expect("the temporary directory is writable");
    }

    async fn keep_appending(&self) {
        let mut file = fs::File::options()
            .append(true)
            .open(self.config_path(0))
            .expect("the file was written");
        loop {
            file.write_all(b"#\n").expect("the file is writable");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn remove(&self, part: &str) {
        let entries = fs::read_dir(self.directory.path())
            .expect("the directory exists")
            .flatten();
        let paths = entries.filter(|it| it.file_name().to_string_lossy().contains(part));
        let paths = Vec::from_iter(paths.map(|it| it.path()));
        assert!(!paths.is_empty(), "no name contains {part}");
        for path in paths {
            let removed = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
            removed.expect("the temporary directory is writable");
        }
    }

    /// Replaces the placeholders in a `text` for the node at `index`.
    fn expand(&self, text: &str, index: usize) -> String {
        let mut text = text.replace("$DIR", &self.directory.path().display().to_string());
        text = text.replace("$UNUSED_PORT", &self.unused_address.port().to_string());
        let gossip = self.nodes.iter().map(Node::advertised_addr);
        let addresses = [
            ("$BACKEND", self.backend.address),
            ("$UNUSED", self.unused_address),
            (
                "$LISTEN_B",
                self.nodes[self.nodes.len().min(2) - 1].proxy_address(),
            ),
            ("$LISTEN", self.nodes[index].proxy_address()),
        ];
        for (name, address) in ["$GOSSIP_A", "$GOSSIP_B", "$GOSSIP_C"]
            .into_iter()
            .zip(gossip)
            .chain(addresses)
        {
            text = text.replace(name, &address.to_string());
        }
        text.replace("$KEY", &GOSSIP_KEYS[0])
            .replace("$OTHER_KEY", &GOSSIP_KEYS[1])
    }
}

/// Returns the configuration of `case`, with the sections that a gateway needs.
fn complete_config(case: &Case) -> String {
    let seeds = ["$GOSSIP_A", "$GOSSIP_B", "$GOSSIP_C"][..case.nodes].join(", ");
    let defaults = [
        ("listen:", "[$LISTEN]".to_owned()),
        (
            "upstreams:",
            "[{name: app, targets: 'http://$BACKEND'}]".to_owned(),
        ),
        (
            "cluster:",
            format!("{{seeds: [{}]}}", if case.nodes > 1 { &seeds } else { "" }),
        ),
    ];
    let mut config = format!("{}\n", case.config);
    for (key, value) in defaults {
        if !case.is_ratelimit_service && !config.lines().any(|line| line.starts_with(key)) {
            config += &format!("{key} {value}\n");
        }
    }
    config
}
