//! Every command that reads YAML rejects oversized expansions with a message, within a memory limit.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::time::Duration;

/// The memory limit for each command, in KiB. It is far below the gigabytes that the test inputs would expand to.
const MEMORY_KIB: usize = 1 << 20;

const DEADLINE: Duration = Duration::from_secs(60);

/// Inputs, each with a part of its error message.
fn inputs() -> [(String, &'static str); 3] {
    let long_text = format!("t: &t {}\nl: [{}]\n", "x".repeat(500_000), "*t,".repeat(20_000));
    let level = |n: usize| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(10));
    let laughs = (1..12).fold("a0: &a0 x\n".to_owned(), |text, n| text + &level(n));
    let deep = format!("a: {}x\n", "{a: ".repeat(100));
    [
        (long_text, "YAML aliases expand to more than"),
        (laughs, "values after expanding aliases"),
        (deep, "YAML nesting exceeds 64 levels"),
    ]
}

#[test]
fn all_readers_have_the_same_bounds() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    std::fs::create_dir(root.join("config")).unwrap();
    std::fs::write(root.join("weir.yaml"), "consumers_file: config/input.yaml\n").unwrap();
    let mut commands = vec![
        "check --config config/input.yaml",
        "check --config weir.yaml --upstream http://127.0.0.1:1",
        "check --kong config/input.yaml",
        "ratelimit --peer-service off --admin 127.0.0.1:0 --gossip 127.0.0.1:0",
    ];
    commands.extend(cfg!(feature = "kubernetes").then_some("check --manifests config/input.yaml"));
    for (input, message) in inputs() {
        std::fs::write(root.join("config/input.yaml"), input).unwrap();
        for command in &commands {
            let mut child = Command::new("/bin/sh")
                .args([
                    "-c",
                    &format!("ulimit -d {MEMORY_KIB} && exec \"$0\" {command} 2>&1"),
                ])
                .arg(env!("CARGO_BIN_EXE_weir"))
                .current_dir(root)
                .env_clear()
                .env("RUNTIME_ROOT", root)
                .env("USE_STATSD", "false")
                .envs(["HOST", "GRPC_HOST", "DEBUG_HOST"].map(|name| (name, "127.0.0.1")))
                .envs(["PORT", "GRPC_PORT", "DEBUG_PORT"].map(|name| (name, "0")))
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            let (output, (sender, lines)) = (BufReader::new(child.stdout.take().unwrap()), channel());
            std::thread::spawn(move || {
                output
                    .lines()
                    .map_while(Result::ok)
                    .try_for_each(|line| sender.send(line))
            });
            let mut text = String::new();
            while !text.contains(message)
                && let Ok(line) = lines.recv_timeout(DEADLINE)
            {
                text += &line;
            }
            // `weir ratelimit` keeps running, and waits for a valid file.
            child.kill().unwrap();
            child.wait().unwrap();
            assert!(text.contains(message), "{command}: {text}");
        }
    }
}
