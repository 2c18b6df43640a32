//! Locates and runs the `weir` binary.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Output};

/// Returns the path of the binary under test: `WEIR_BIN`, or else the one that cargo built with this test.
///
/// # Panics
/// The binary does not exist; the message explains how to build it.
#[must_use]
pub fn weir_path() -> PathBuf {
    let path = std::env::var_os("WEIR_BIN").map_or_else(|| cargo_built_path("weir"), PathBuf::from);
    assert!(
        path.is_file(),
        "{} does not exist: run `cargo build --bin weir` first, or name the binary in WEIR_BIN",
        path.display()
    );
    // A node on a host with its own disk starts in a different working directory.
    std::path::absolute(path).expect("there is a working directory")
}

/// Runs `weir` with `args` and waits for it to exit.
///
/// # Panics
/// The binary cannot be run.
#[must_use]
pub fn run_weir(args: &[&str]) -> Output {
    Command::new(weir_path())
        .args(args)
        .env_clear()
        .output()
        .expect("the weir binary runs")
}

/// Like [`run_weir`], against the admin API at `admin`, without blocking the runtime.
///
/// # Panics
/// The binary cannot be run.
pub async fn run_weir_with_admin(admin: SocketAddr, args: &[&str]) -> Output {
    let admin = admin.to_string();
    let args: Vec<String> = args
        .iter()
        .chain(&["--admin", &admin])
        .map(ToString::to_string)
        .collect();
    let command = move || run_weir(&args.iter().map(String::as_str).collect::<Vec<_>>());
    tokio::task::spawn_blocking(command)
        .await
        .expect("the command runs")
}

/// Returns `target/PROFILE/NAME`, given that the test runs from a folder below `target/PROFILE/build/`.
///
/// # Panics
/// The path of the running test is unknown.
#[must_use]
pub fn cargo_built_path(name: &str) -> PathBuf {
    let test = std::env::current_exe().expect("a running test knows its own path");
    let build = test.ancestors().find(|folder| folder.ends_with("build"));
    build.unwrap_or(&test).with_file_name(name)
}
