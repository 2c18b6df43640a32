//! Runs an example from `docs/examples` as a process, and sends requests to it.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;

use crate::node::{Node, exchange, wait_until};

/// A node that is ready, and its clients.
pub(crate) struct Gateway {
    node: Node,
    pub(crate) gossip: SocketAddr,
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
        Self::of(&yaml, flags)
    }

    /// Starts a node with the configuration `yaml`, in a new temporary directory and on free ports.
    pub(crate) fn of(yaml: &str, flags: &[&str]) -> Self {
        let any = "127.0.0.1:0";
        let node = Node::start(yaml, |command| {
            command.args(["--listen", any, "--admin", any]).args(flags)
        });
        node.becomes_ready();
        Self {
            gossip: node.address_after("gossip "),
            node,
        }
    }

    /// Runs a `weir` command, such as `limits list`, against this node.
    pub(crate) fn weir(&self, command: &[&str]) {
        let output = Command::new(env!("CARGO_BIN_EXE_weir"))
            .args(command)
            .args(["--admin", &self.node.admin.to_string()])
            .env_clear()
            .output()
            .unwrap();
        assert!(output.status.success(), "{command:?}: {output:?}");
    }

    /// Sends SIGTERM to the node, and waits until it exits successfully.
    pub(crate) fn stop(mut self) {
        self.node.stop();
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
        Answer::parse(exchange(
            Ipv4Addr::LOCALHOST,
            self.node.admin,
            request,
            "Host: localhost\r\n",
        ))
    }

    /// Sends `request`, such as `GET /`, with the additional `headers`, and returns the response.
    pub(crate) fn ask(&self, request: &str, headers: &[&str]) -> Answer {
        self.ask_from(Ipv4Addr::LOCALHOST, request, headers)
    }

    /// Sends `request` from the loopback address `source`, and returns the response.
    pub(crate) fn ask_from(&self, source: Ipv4Addr, request: &str, headers: &[&str]) -> Answer {
        let headers: String = headers.iter().map(|line| format!("{line}\r\n")).collect();
        let host = if headers.starts_with("Host: ") {
            ""
        } else {
            "Host: app.example.com\r\n"
        };
        Answer::parse(exchange(
            source,
            self.node.listen,
            request,
            &format!("{host}{headers}"),
        ))
    }

    /// Sends the same request `count` times in sequence, and returns the status codes.
    pub(crate) fn statuses(&self, count: usize, request: &str, headers: &[&str]) -> Vec<u16> {
        (0..count).map(|_| self.ask(request, headers).status).collect()
    }
}

/// An HTTP response, as the client receives it.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) text: String,
}

impl Answer {
    fn parse(text: String) -> Self {
        let status = text.split(' ').nth(1).and_then(|status| status.parse().ok());
        let status = status.unwrap_or_else(|| panic!("no response: `{text}`"));
        Self { status, text }
    }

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
