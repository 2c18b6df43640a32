//! Stalled and closed readers of a node's output, and the signals for log rotation.

use std::io::{BufRead as _, BufReader, PipeReader, PipeWriter};

use rustix::fs::{OFlags, fcntl_setfl};
use tempfile::TempDir;

use super::*;
use crate::node::{CONFIG_FILE, PATIENCE, wait_until};

/// A number of lines that exceeds the capacity of an output's queue.
const FLOOD: usize = 70_000;

/// Starts `weir run` with further `sections`, in which `DIR` is a new directory. All its output goes to `output`.
fn run(sections: &str, output: PipeWriter) -> Node {
    let node = Node::spawn(output, |command, directory, listen| {
        let path = directory.join(CONFIG_FILE);
        let sections = sections.replace("DIR", directory.to_str().unwrap());
        let yaml = format!(
            "node_id: a\nlisten: {listen}\nproxy: {{drain_delay: 0s, workers: 2}}\n\
             routes: [{{name: ok, respond: {{status: 200}}}}]\n{sections}"
        );
        fs::write(&path, yaml).unwrap();
        command.args(["run", "--config"]).arg(path);
    });
    node.becomes_ready();
    node
}

fn metric(node: &Node, name: &str) -> usize {
    let metrics = Node::get(node.admin, "/metrics");
    let value = metrics.lines().find_map(|line| line.strip_prefix(name));
    value.unwrap().trim().parse().unwrap()
}

fn reload(node: &Node, count: usize) {
    node.signal(Signal::HUP);
    node.await_reloads(count);
}

#[track_caller]
fn assert_serves(node: &Node, path: &str) {
    assert!(Node::get(node.listen, path).starts_with("HTTP/1.1 200 "));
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
        let mut node = run("log: {filter: debug}\naccess_log: {format: json}\n", writer);
        for count in 1..=3 {
            assert_serves(&node, "/");
            reload(&node, count);
        }
        node.await_admin("/livez", "HTTP/1.1 200 ");
        for name in ["weir_log_dropped_total", "weir_access_log_dropped_total"] {
            wait_until(&format!("{name} is as expected"), || {
                (metric(&node, name) > 0) == is_closed
            });
        }
        node.stop();
    }
}

#[test]
fn an_invalid_configuration_ends_a_node_with_a_stalled_reader() {
    let (_reader, writer) = full_pipe();
    let mut node = Node::spawn(writer, |command, directory, _| {
        let path = directory.join(CONFIG_FILE);
        fs::write(&path, "unknown: 1\n").unwrap();
        command.args(["run", "--config"]).arg(path);
    });
    assert_eq!(node.await_exit().code(), Some(1));
}

#[test]
fn the_rate_limit_service_starts_and_stops_with_a_stalled_reader_and_survives_user_signals() {
    let (_reader, writer) = full_pipe();
    let mut node = Node::spawn(writer, |command, directory, _| {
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
    node.becomes_ready();
    node.signal(Signal::USR1);
    node.signal(Signal::USR2);
    node.stop();
}

#[test]
fn a_reader_that_resumes_learns_how_many_lines_were_dropped_and_gets_the_last_line() {
    let (reader, writer) = full_pipe();
    let sections = "log: {filter: 'info,weir::request=debug', json: true}\naccess_log: {format: json}\n";
    let mut node = run(sections, writer);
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
    node.await_admin("/metrics", "weir_requests_in_flight 0\n");
    let dropped = ["weir_log_dropped_total", "weir_access_log_dropped_total"].map(|name| metric(&node, name));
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
    assert_eq!(notice["fields"]["lines"], metric(&node, "weir_log_dropped_total"));
    node.stop();
    reading.join().unwrap();
    assert!(lines.iter().any(|line| line.contains("\"stopped\"")));
}

#[test]
fn sigusr1_reopens_the_access_log_without_a_reload_and_sigusr2_does_nothing() {
    let (_reader, writer) = pipe().unwrap();
    let mut node = run("access_log: {format: text, path: DIR/access}\n", writer);
    let [path, rotated] = ["access", "access.1"].map(|name| node.directory.path().join(name));
    let text = |path: &Path| fs::read_to_string(path).unwrap();
    assert_serves(&node, "/before");
    wait_until("the first line is written", || text(&path).contains("/before"));
    fs::rename(&path, &rotated).unwrap();
    node.signal(Signal::USR2);
    node.signal(Signal::USR1);
    wait_until("the new file exists", || path.exists());
    assert_serves(&node, "/after");
    assert_eq!(metric(&node, "weir_config_reloads_total{outcome=\"applied\"}"), 0);
    node.stop();
    assert!(text(&path).contains("/after") && !text(&rotated).contains("/after"));
}

#[test]
fn user_signals_do_not_end_a_node_that_is_reading_its_configuration() {
    let (_reader, writer) = pipe().unwrap();
    let mut node = Node::spawn(writer, |command, directory, _| {
        let path = directory.join(CONFIG_FILE);
        assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
        command.args(["run", "--drain-delay", "0s", "--config"]).arg(path);
    });
    // This returns once the node has opened the pipe.
    let mut config = fs::File::create(node.directory.path().join(CONFIG_FILE)).unwrap();
    node.signal(Signal::USR1);
    node.signal(Signal::USR2);
    write!(
        config,
        "listen: {}\nroutes: [{{name: ok, respond: {{status: 200}}}}]\n",
        node.listen
    )
    .unwrap();
    drop(config);
    node.becomes_ready();
    node.stop();
}

#[test]
fn a_named_pipe_without_a_reader_does_not_prevent_a_reload() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
    let access_reader = fs::File::options().read(true).write(true).open(&path).unwrap();
    let (_reader, writer) = pipe().unwrap();
    let mut node = run(
        &format!("access_log: {{format: text, path: {}}}\n", path.display()),
        writer,
    );
    drop(access_reader);
    reload(&node, 1);
    assert_serves(&node, "/");
    node.stop();
}
