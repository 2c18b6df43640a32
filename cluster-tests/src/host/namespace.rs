//! Namespaces without names, which live only as long as a process in them.
//!
//! Each is held open by a `cat` that ends when the test does, however the test ends. So nothing is left behind.

use std::io::{Read as _, Write as _};
use std::process::{Child, Command, Stdio};

use crate::prerequisite::PATH;

/// What only the processes in it see.
#[derive(Debug)]
pub(crate) struct Namespace {
    holder: Child,
}

impl Namespace {
    /// One with a network of its own, which has no links yet.
    pub(crate) fn with_network() -> Self {
        Self::unshare(&["--net", "cat"])
    }

    /// One with mounts of its own, which begins with what the shell makes of `script` and `args`.
    pub(crate) fn with_mounts(script: &str, args: &[&str]) -> Self {
        let script = format!("{script} && exec cat");
        Self::unshare(&[&["--mount", "sh", "-c", &script], args].concat())
    }

    fn unshare(args: &[&str]) -> Self {
        let mut holder = Command::new("unshare")
            .args(args)
            .env("PATH", PATH)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare runs: it is part of util-linux");
        // What comes back has passed through `cat`, which runs only inside.
        let mut echo = [0];
        let stdin = holder.stdin.as_mut().expect("a pipe was asked for");
        let written = stdin.write_all(b".");
        let stdout = holder.stdout.as_mut().expect("a pipe was asked for");
        written
            .and_then(|()| stdout.read_exact(&mut echo))
            .expect("a namespace can be made: as root, in a container with CAP_SYS_ADMIN if in any");
        Self { holder }
    }

    /// The process that holds it.
    pub(crate) fn pid(&self) -> u32 {
        self.holder.id()
    }

    /// What names it to others: its part `net` or `mnt`.
    pub(crate) fn path(&self, kind: &str) -> String {
        format!("/proc/{}/ns/{kind}", self.pid())
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // Both fail only if it has ended already.
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}
