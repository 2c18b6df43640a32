//! Stalled and closed readers of a node's output, and the signals for log rotation.

use std::io::{PipeReader, PipeWriter, pipe};

use rustix::fs::{OFlags, fcntl_setfl};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::*;

/// A number of lines that exceeds the capacity of an output's queue.
const FLOOD: usize = 70_000;

/// A running node. Its ports are chosen in advance, because the test may never receive the "listening" line that reports them.
struct Process {
    child: Child,
    listen: SocketAddr,
    admin: SocketAddr,
    directory: TempDir,
}

impl Process {
    /// Starts `weir run` with further `sections`, in which `DIR` is a new directory. All its output goes to `output`.
    fn run(sections: &str, output: PipeWriter) -> Self {
        let node = Self::spawn(output, |command, directory, listen| {
            let path = directory.join("weir.yaml");
            let sections = sections.replace("DIR", directory.to_str().unwrap());
            let yaml = format!(
                "node_id: a\nlisten: {listen}\nproxy: {{drain_delay: 0s, workers: 2}}\n\
                 routes: [{{name: ok, respond: {{status: 200}}}}]\n{sections}"
            );
            fs::write(&path, yaml).unwrap();
            command.args(["run", "--config"]).arg(path);
        });
        node.wait_for("/readyz", "HTTP/1.1 200 ");
        node
    }

    fn spawn(output: PipeWriter, configure: impl FnOnce(&mut Command, &Path, SocketAddr)) -> Self {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [listen, admin] = listeners.map(|listener| listener.local_addr().unwrap());
        let (directory, mut command) = (TempDir::new().unwrap(), Command::new(env!("CARGO_BIN_EXE_weir")));
        configure(command.env_clear(), directory.path(), listen);
        command.args(["--gossip", "127.0.0.1:0", "--admin", &admin.to_string()]);
        command.stdout(output.try_clone().unwrap()).stderr(output);
        Self {
            child: command.spawn().unwrap(),
            listen,
            admin,
            directory,
        }
    }

    fn wait_for(&self, path: &str, text: &str) {
        wait_until(text, || {
            TcpStream::connect(self.admin).is_ok() && Node::get(self.admin, path).contains(text)
        });
    }

    fn metric(&self, name: &str) -> usize {
        let metrics = Node::get(self.admin, "/metrics");
        let value = metrics.lines().find_map(|line| line.strip_prefix(name));
        value.unwrap().trim().parse().unwrap()
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    fn reload(&self, count: usize) {
        self.signal(Signal::HUP);
        self.wait_for(
            "/metrics",
            &format!("weir_config_reloads_total{{outcome=\"applied\"}} {count}\n"),
        );
    }

    fn serves(&self, path: &str) {
        assert!(Node::get(self.listen, path).starts_with("HTTP/1.1 200 "));
    }

    fn stop(&mut self) {
        self.signal(Signal::TERM);
        wait_until("the exit", || self.child.try_wait().unwrap().is_some());
        assert_eq!(self.child.wait().unwrap().code(), Some(0));
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[track_caller]
fn wait_until(what: &str, mut is_done: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_done() {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// Returns a blocking pipe that is full of empty lines.
fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, mut writer) = pipe().unwrap();
    fcntl_setfl(&writer, OFlags::NONBLOCK).unwrap();
    while writer.write(b"\n").is_ok() {}
    fcntl_setfl(&writer, OFlags::empty()).unwrap();
    (reader, writer)
}

#[test]
fn a_node_starts_serves_reloads_and_stops_with_a_stalled_or_closed_reader() {
    for is_closed in [false, true] {
        let (reader, writer) = full_pipe();
        let _reader = (!is_closed).then_some(reader);
        let mut node = Process::run("log: {filter: debug}\naccess_log: {format: json}\n", writer);
        for count in 1..=3 {
            node.serves("/");
            node.reload(count);
        }
        node.wait_for("/livez", "HTTP/1.1 200 ");
        for name in ["weir_log_dropped_total", "weir_access_log_dropped_total"] {
            wait_until(name, || (node.metric(name) > 0) == is_closed);
        }
        node.stop();
    }
}

#[test]
fn an_invalid_configuration_ends_a_node_with_a_stalled_reader() {
    let (_reader, writer) = full_pipe();
    let mut node = Process::spawn(writer, |command, directory, _| {
        let path = directory.join("weir.yaml");
        fs::write(&path, "unknown: 1\n").unwrap();
        command.args(["run", "--config"]).arg(path);
    });
    wait_until("the exit", || node.child.try_wait().unwrap().is_some());
    assert_eq!(node.child.wait().unwrap().code(), Some(1));
}

#[test]
fn the_rate_limit_service_starts_and_stops_with_a_stalled_reader_and_survives_user_signals() {
    let (_reader, writer) = full_pipe();
    let mut node = Process::spawn(writer, |command, directory, _| {
        let config = directory.join("ratelimit/config");
        fs::create_dir_all(&config).unwrap();
        fs::write(
            config.join("edge.yaml"),
            "domain: edge\ndescriptors: [{key: k}]\n",
        )
        .unwrap();
        command
            .args(["ratelimit", "--peer-service", "off", "--drain-delay", "0s"])
            .env("RUNTIME_ROOT", directory);
        command.envs([
            ("RUNTIME_SUBDIRECTORY", "ratelimit"),
            ("USE_STATSD", "false"),
            ("LOG_LEVEL", "debug"),
        ]);
        command.envs(["HOST", "GRPC_HOST", "DEBUG_HOST"].map(|name| (name, "127.0.0.1")));
        command.envs(["PORT", "GRPC_PORT", "DEBUG_PORT"].map(|name| (name, "0")));
    });
    node.wait_for("/readyz", "HTTP/1.1 200 ");
    node.signal(Signal::USR1);
    node.signal(Signal::USR2);
    node.stop();
}

#[test]
fn a_reader_that_resumes_learns_how_many_lines_were_dropped_and_gets_the_last_line() {
    let (reader, writer) = full_pipe();
    let sections = "log: {filter: 'info,weir::request=debug', json: true}\naccess_log: {format: json}\n";
    let mut node = Process::run(sections, writer);
    let mut stream = TcpStream::connect(node.listen).unwrap();
    let mut responses = stream.try_clone().unwrap();
    let reading = thread::spawn(move || std::io::copy(&mut responses, &mut std::io::sink()));
    let requests = "GET / HTTP/1.1\r\nHost: a\r\n\r\n".repeat(FLOOD - 1);
    write!(
        stream,
        "{requests}GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
    )
    .unwrap();
    reading.join().unwrap().unwrap();
    node.wait_for("/metrics", "weir_requests_in_flight 0\n");
    let dropped = ["weir_log_dropped_total", "weir_access_log_dropped_total"].map(|name| node.metric(name));
    assert!(dropped.iter().all(|lines| *lines > 0), "{dropped:?}");

    let (sender, lines) = channel();
    let reading = thread::spawn(move || {
        let lines = BufReader::new(reader).lines().map(Result::unwrap);
        lines.for_each(|line| sender.send(line).unwrap());
    });
    let (mut access_lines, mut notice) = (0, None);
    while notice.is_none() || access_lines + dropped[1] < FLOOD {
        let line = lines.recv_timeout(PATIENCE).unwrap();
        access_lines += usize::from(line.contains("\"user_agent\""));
        notice = notice.or(line.contains("dropped lines of the log").then_some(line));
    }
    let notice: serde_json::Value = serde_json::from_str(&notice.unwrap()).unwrap();
    assert_eq!(notice["fields"]["lines"], node.metric("weir_log_dropped_total"));
    node.stop();
    reading.join().unwrap();
    assert!(lines.iter().any(|line| line.contains("\"stopped\"")));
}

#[test]
fn sigusr1_reopens_the_access_log_without_a_reload_and_sigusr2_does_nothing() {
    let (_reader, writer) = pipe().unwrap();
    let mut node = Process::run("access_log: {format: text, path: DIR/access}\n", writer);
    let [path, rotated] = ["access", "access.1"].map(|name| node.directory.path().join(name));
    let text = |path: &Path| fs::read_to_string(path).unwrap();
    node.serves("/before");
    wait_until("the first line", || text(&path).contains("/before"));
    fs::rename(&path, &rotated).unwrap();
    node.signal(Signal::USR2);
    node.signal(Signal::USR1);
    wait_until("the new file", || path.exists());
    node.serves("/after");
    assert_eq!(node.metric("weir_config_reloads_total{outcome=\"applied\"}"), 0);
    node.stop();
    assert!(text(&path).contains("/after") && !text(&rotated).contains("/after"));
}

#[test]
fn user_signals_do_not_end_a_node_that_is_reading_its_configuration() {
    let (_reader, writer) = pipe().unwrap();
    let mut node = Process::spawn(writer, |command, directory, _| {
        let path = directory.join("weir.yaml");
        assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
        command.args(["run", "--drain-delay", "0s", "--config"]).arg(path);
    });
    // This returns once the node has opened the pipe.
    let mut config = fs::File::create(node.directory.path().join("weir.yaml")).unwrap();
    node.signal(Signal::USR1);
    node.signal(Signal::USR2);
    write!(
        config,
        "listen: {}\nroutes: [{{name: ok, respond: {{status: 200}}}}]\n",
        node.listen
    )
    .unwrap();
    drop(config);
    node.wait_for("/readyz", "HTTP/1.1 200 ");
    node.stop();
}

#[test]
fn a_named_pipe_without_a_reader_does_not_prevent_a_reload() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
    let access_reader = fs::File::options().read(true).write(true).open(&path).unwrap();
    let (_reader, writer) = pipe().unwrap();
    let mut node = Process::run(
        &format!("access_log: {{format: text, path: {}}}\n", path.display()),
        writer,
    );
    drop(access_reader);
    node.reload(1);
    node.serves("/");
    node.stop();
}
