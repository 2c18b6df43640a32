//! Runs an example from `docs/examples` as a process, and sends requests to it.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};
use tempfile::TempDir;

/// The timeout that fails a test if a node hangs. It is far longer than any step takes.
const PATIENCE: Duration = Duration::from_secs(60);

/// One node. Dropping it kills the process.
pub(crate) struct Gateway {
    process: Child,
    listen: SocketAddr,
    admin: SocketAddr,
    pub(crate) gossip: SocketAddr,
    /// The temporary directory with the node's configuration, kept until the node is dropped.
    _folder: TempDir,
}

impl Gateway {
    /// Starts a node with the configuration file `example`, on free ports. Each pair in `replaced` is a text in the file and
    /// its replacement.
    pub(crate) fn run(example: &str, replaced: &[(&str, &str)], flags: &[&str]) -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("docs/examples")
            .join(example);
        let mut yaml = fs::read_to_string(&path).unwrap();
        for (text, by) in replaced {
            assert!(yaml.contains(text), "{example} has no `{text}`");
            yaml = yaml.replace(text, by);
        }
        Self::of(example, &yaml, flags)
    }

    /// Starts a node with the configuration `yaml`, in a new temporary directory and on free ports.
    pub(crate) fn of(example: &str, yaml: &str, flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(example);
        fs::write(&file, yaml).unwrap();
        let any = "127.0.0.1:0";
        let mut process = Command::new(env!("CARGO_BIN_EXE_weir"))
            .args([
                "run", "--listen", any, "--admin", any, "--gossip", any, "--config",
            ])
            .arg(&file)
            .args(flags)
            .current_dir(folder.path())
            .env_clear()
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut announced = String::new();
        BufReader::new(process.stdout.take().unwrap())
            .read_line(&mut announced)
            .unwrap();
        let address = |label: &str| {
            let rest = announced.split_once(label).map(|(_, rest)| rest);
            let text = rest.and_then(|rest| rest.split([',', '\n']).next());
            let address = text.and_then(|text| text.parse().ok());
            address.unwrap_or_else(|| panic!("{example}: no address after `{label}` in `{announced}`"))
        };
        let gateway = Self {
            listen: address("listening on http://"),
            admin: address("admin http://"),
            gossip: address("gossip "),
            process,
            _folder: folder,
        };
        gateway.becomes_ready();
        gateway
    }

    /// Waits until the node reports that it is ready, as a load balancer would.
    fn becomes_ready(&self) {
        wait_until("the node is ready", || self.admin("GET /readyz").status == 200);
    }

    /// Runs a `weir` command, such as `limits list`, against this node.
    pub(crate) fn weir(&self, command: &[&str]) {
        let output = Command::new(env!("CARGO_BIN_EXE_weir"))
            .args(command)
            .args(["--admin", &self.admin.to_string()])
            .env_clear()
            .output()
            .unwrap();
        assert!(output.status.success(), "{command:?}: {output:?}");
    }

    /// Sends SIGTERM to the node, and waits until it exits successfully.
    pub(crate) fn stop(mut self) {
        let command = format!("kill -TERM {}", self.process.id());
        let sent = Command::new("sh").args(["-c", &command]).status().unwrap();
        assert!(sent.success());
        let mut ended = None;
        wait_until("the node ends", || {
            ended = self.process.try_wait().unwrap();
            ended.is_some()
        });
        assert!(ended.is_some_and(|status| status.success()), "{ended:?}");
    }

    /// Waits until the node sees `count` live peers.
    pub(crate) fn has_peers(&self, count: usize) {
        wait_until("the peers are there", || {
            let peers = self.admin("GET /v1/peers");
            let peers: serde_json::Value = serde_json::from_str(peers.body()).unwrap();
            // The list comes with the first round of gossip.
            let peers = peers["peers"].as_array().into_iter().flatten();
            let states = peers.map(|peer| &peer["state"]);
            states.filter(|state| *state == "live").count() == count
        });
    }

    /// Sends `request` to the node's admin API, and returns the response.
    pub(crate) fn admin(&self, request: &str) -> Answer {
        exchange(
            self.admin,
            Ipv4Addr::LOCALHOST.into(),
            request,
            "Host: localhost\r\n",
        )
    }

    /// Sends `request`, such as `GET /`, with the additional `headers`, and returns the response.
    pub(crate) fn ask(&self, request: &str, headers: &[&str]) -> Answer {
        self.ask_from(Ipv4Addr::LOCALHOST, request, headers)
    }

    /// Sends `request` from the loopback address `source`, and returns the response.
    pub(crate) fn ask_from(&self, source: Ipv4Addr, request: &str, headers: &[&str]) -> Answer {
        let headers: String = headers.iter().map(|line| format!("{line}\r\n")).collect();
        exchange(self.listen, source.into(), request, &headers)
    }

    /// Sends the same request `count` times in sequence, and returns the status codes.
    pub(crate) fn statuses(&self, count: usize, request: &str, headers: &[&str]) -> Vec<u16> {
        (0..count).map(|_| self.ask(request, headers).status).collect()
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        // Both fail only if the process has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// An HTTP response, as the client receives it.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) text: String,
}

impl Answer {
    /// Returns the value of the header `name`, which must be given in lowercase.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let lines = self.text.lines().take_while(|line| !line.is_empty());
        let mut fields = lines.filter_map(|line| line.split_once(": "));
        fields
            .find(|(field, _)| field.eq_ignore_ascii_case(name))
            .map(|(_, value)| value)
    }

    pub(crate) fn body(&self) -> &str {
        self.text.split_once("\r\n\r\n").map_or("", |(_, body)| body)
    }
}

fn exchange(address: SocketAddr, source: IpAddr, request: &str, headers: &str) -> Answer {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::new(source, 0).into()).unwrap();
    socket.connect_timeout(&address.into(), PATIENCE).unwrap();
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let host = if headers.starts_with("Host: ") {
        ""
    } else {
        "Host: app.example.com\r\n"
    };
    write!(
        stream,
        "{request} HTTP/1.1\r\n{host}{headers}Connection: close\r\n\r\n"
    )
    .unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let status = text.split(' ').nth(1).and_then(|status| status.parse().ok());
    let status = status.unwrap_or_else(|| panic!("no response: `{text}`"));
    Answer { status, text }
}

/// Waits for a condition.
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !holds() {
        assert!(Instant::now() < deadline, "never: {what}");
        thread::sleep(Duration::from_millis(10));
    }
}
