//! Anonymous Linux namespaces, which exist only as long as a process runs in them.
//!
//! Each is held open by a `cat` process that exits when the test ends, however it ends, so nothing is left behind.

use std::io::{Read as _, Write as _};
use std::process::{Child, Command, Stdio};

use crate::prerequisite::TOOL_SEARCH_PATH;

/// A Linux network or mount namespace.
#[derive(Debug)]
pub(crate) struct Namespace {
    holder_process: Child,
}

impl Namespace {
    /// Creates a network namespace without links.
    pub(crate) fn with_network() -> Self {
        Self::unshare(&["--net", "cat"])
    }

    /// Creates a mount namespace, and runs the shell `script` with `args` in it.
    pub(crate) fn with_mounts(script: &str, args: &[&str]) -> Self {
        let script = format!("{script} && exec cat");
        Self::unshare(&[&["--mount", "sh", "-c", &script], args].concat())
    }

    fn unshare(args: &[&str]) -> Self {
        let mut holder_process = Command::new("unshare")
            .args(args)
            .env("PATH", TOOL_SEARCH_PATH)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare runs: it is part of util-linux");
        // The echo from `cat` proves that the namespace is set up, because `cat` runs only inside it.
        let mut echo = [0];
        let stdin = holder_process.stdin.as_mut().expect("a pipe was asked for");
        let written = stdin.write_all(b".");
        let stdout = holder_process.stdout.as_mut().expect("a pipe was asked for");
        written
            .and_then(|()| stdout.read_exact(&mut echo))
            .expect("a namespace can be made: as root, in a container with CAP_SYS_ADMIN if in any");
        Self { holder_process }
    }

    /// Returns the ID of the process that holds the namespace open.
    pub(crate) fn pid(&self) -> u32 {
        self.holder_process.id()
    }

    /// Returns the `/proc` path of the namespace. `kind` is `net` or `mnt`.
    pub(crate) fn path(&self, kind: &str) -> String {
        format!("/proc/{}/ns/{kind}", self.pid())
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.holder_process.kill();
        let _ = self.holder_process.wait();
    }
}
