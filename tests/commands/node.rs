//! Runs one node as a process, and waits for conditions. Tests that need restarts, faults or namespaces belong in `cluster-tests`.

#![expect(
    clippy::disallowed_methods,
    reason = "it waits for a real process by the real clock"
)]

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, PipeWriter, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use socket2::{Domain, Socket, Type};
use tempfile::TempDir;

/// The timeout that fails a test if a node hangs. It is far longer than any step takes.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// The name of the configuration file in a node's directory.
pub(crate) const CONFIG_FILE: &str = "weir.yaml";
const LOG_FILE: &str = "log";

/// A `weir` process without the test's environment, in a directory of its own. Dropping it kills the process, and prints the log
/// if the test has failed.
pub(crate) struct Node {
    pub(crate) listen: SocketAddr,
    pub(crate) admin: SocketAddr,
    pub(crate) directory: TempDir,
    process: Child,
    /// The line in which the node has printed its addresses.
    announcement: String,
    /// The number of log lines that [`Node::logged`] has passed.
    lines_seen: AtomicUsize,
    _reserved_ports: Vec<Socket>,
}

impl Node {
    /// Starts `weir run` with the configuration `yaml`, and waits until it listens. `configure` can add flags and variables.
    pub(crate) fn start(yaml: &str, configure: impl FnOnce(&mut Command) -> &mut Command) -> Self {
        let (directory, mut command) = prepare();
        let config = directory.path().join(CONFIG_FILE);
        fs::write(&config, yaml).unwrap();
        command
            .args(["run", "--gossip", "127.0.0.1:0", "--config"])
            .arg(config);
        let log = File::create(directory.path().join(LOG_FILE)).unwrap();
        let process = configure(command.stdout(Stdio::piped()).stderr(log))
            .spawn()
            .unwrap();
        // The node exists before anything can panic, so that its process is killed.
        let mut node = Self::new(
            process,
            directory,
            [(Ipv4Addr::LOCALHOST, 0).into(); 2],
            Vec::new(),
        );
        let mut stdout = BufReader::new(node.process.stdout.take().unwrap());
        stdout.read_line(&mut node.announcement).unwrap();
        node.listen = node.address_after("listening on http://");
        node.admin = node.address_after("admin http://");
        node
    }

    /// Like [`Node::start`], with these environment variables.
    pub(crate) fn with(yaml: impl AsRef<str>, variables: &[(&str, &Path)]) -> Self {
        Self::start(yaml.as_ref(), |command| command.envs(variables.iter().copied()))
    }

    /// Starts `weir` with all its output going to `output`, and returns at once. The test may never see the addresses that the node
    /// prints, so they are chosen in advance. `configure` adds the subcommand, and gets the directory and the listen address.
    pub(crate) fn spawn(output: PipeWriter, configure: impl FnOnce(&mut Command, &Path, SocketAddr)) -> Self {
        let (directory, mut command) = prepare();
        let ports = [reserve_port(), reserve_port()];
        let [listen, admin] = ports
            .each_ref()
            .map(|port| port.local_addr().unwrap().as_socket().unwrap());
        configure(&mut command, directory.path(), listen);
        command.args(["--gossip", "127.0.0.1:0", "--admin", &admin.to_string()]);
        command.stdout(output.try_clone().unwrap()).stderr(output);
        Self::new(command.spawn().unwrap(), directory, [listen, admin], ports.into())
    }

    fn new(process: Child, directory: TempDir, [listen, admin]: [SocketAddr; 2], ports: Vec<Socket>) -> Self {
        Self {
            listen,
            admin,
            directory,
            process,
            announcement: String::new(),
            lines_seen: AtomicUsize::new(0),
            _reserved_ports: ports,
        }
    }

    /// Returns the address that the node has printed after `label`, such as `gossip `.
    pub(crate) fn address_after(&self, label: &str) -> SocketAddr {
        let rest = self.announcement.split_once(label).map(|(_, rest)| rest);
        let address = rest.and_then(|rest| rest.split([',', '\n']).next()?.parse().ok());
        address.unwrap_or_else(|| panic!("no address after `{label}` in `{}`", self.announcement))
    }

    pub(crate) fn process_id(&self) -> u32 {
        self.process.id()
    }

    /// Returns the response to a GET of `path` at `address`.
    pub(crate) fn get(address: SocketAddr, path: &str) -> String {
        exchange(
            Ipv4Addr::LOCALHOST,
            address,
            &format!("GET {path}"),
            "Host: localhost\r\n",
        )
    }

    /// Waits until the admin API listens, and its response for `path` contains `text`.
    #[track_caller]
    pub(crate) fn await_admin(&self, path: &str, text: &str) {
        wait_until(&format!("{path} has `{text}`"), || {
            TcpStream::connect(self.admin).is_ok() && Self::get(self.admin, path).contains(text)
        });
    }

    /// Waits until the node reports that it is ready, as a load balancer would.
    #[track_caller]
    pub(crate) fn becomes_ready(&self) {
        self.await_admin("/readyz", "HTTP/1.1 200 ");
    }

    /// Waits until the node has applied `count` reloads in all.
    #[track_caller]
    pub(crate) fn await_reloads(&self, count: usize) {
        let sample = format!("weir_config_reloads_total{{outcome=\"applied\"}} {count}\n");
        self.await_admin("/metrics", &sample);
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process), signal).unwrap();
    }

    /// Replaces the configuration file with `yaml`, and requests a reload without waiting for it.
    pub(crate) fn reload(&self, yaml: &str) {
        fs::write(self.directory.path().join(CONFIG_FILE), yaml).unwrap();
        self.signal(Signal::HUP);
    }

    /// Returns the complete lines that the node has logged so far. It writes them asynchronously.
    pub(crate) fn log(&self) -> String {
        let log = fs::read(self.directory.path().join(LOG_FILE)).unwrap_or_default();
        let lines = log
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |last| last + 1);
        String::from_utf8_lossy(&log[..lines]).into_owned()
    }

    /// Waits for the next line of a JSON log that contains `text`, and returns it.
    #[track_caller]
    pub(crate) fn logged(&self, text: &str) -> serde_json::Value {
        wait_for(|| {
            for line in self.log().lines().skip(self.lines_seen.load(Relaxed)) {
                self.lines_seen.fetch_add(1, Relaxed);
                let entry = serde_json::from_str(line).expect("the log is JSON");
                if line.contains(text) {
                    return Ok(entry);
                }
            }
            Err(format!("no line of the log has `{text}`"))
        })
    }

    #[track_caller]
    pub(crate) fn await_exit(&mut self) -> ExitStatus {
        wait_for(|| {
            self.process
                .try_wait()
                .unwrap()
                .ok_or("the node still runs".to_owned())
        })
    }

    /// Sends SIGTERM, and waits until the node exits successfully.
    #[track_caller]
    pub(crate) fn stop(&mut self) {
        self.signal(Signal::TERM);
        assert_eq!(self.await_exit().code(), Some(0));
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // Both fail only if the process has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
        if thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}

fn prepare() -> (TempDir, Command) {
    let (directory, mut command) = (TempDir::new().unwrap(), Command::new(env!("CARGO_BIN_EXE_weir")));
    command.env_clear().current_dir(directory.path());
    (directory, command)
}

/// Returns a socket that keeps the kernel from assigning its port to another test. It does not listen, so a node can still bind
/// the port by its number.
fn reserve_port() -> Socket {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_reuse_address(true).unwrap();
    socket
        .bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())
        .unwrap();
    socket
}

/// Sends `request`, such as `GET /`, from the address `source`, and returns the response. Each header ends with CRLF.
pub(crate) fn exchange(source: Ipv4Addr, address: SocketAddr, request: &str, headers: &str) -> String {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from((source, 0)).into()).unwrap();
    socket.connect_timeout(&address.into(), PATIENCE).unwrap();
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let head = format!("{request} HTTP/1.1\r\n{headers}Connection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// Polls `probe` until it succeeds, and returns its value. Panics with the last error after [`PATIENCE`].
#[track_caller]
pub(crate) fn wait_for<T>(mut probe: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let is_last = Instant::now() >= deadline;
        match probe() {
            Ok(value) => return value,
            Err(why) if is_last => panic!("after {PATIENCE:?}: {why}"),
            Err(_) => thread::sleep(Duration::from_millis(10)),
        }
    }
}

/// Like [`wait_for`], for a condition.
#[track_caller]
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    wait_for(|| {
        holds()
            .then_some(())
            .ok_or_else(|| format!("still waiting until {what}"))
    });
}
