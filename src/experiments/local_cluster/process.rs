//! Starts child processes, captures their output, and kills them however the command ends.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::mpsc;

/// The timeout for a child to report that it listens. Startup takes milliseconds, or up to two seconds on a loaded machine.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of output lines retained per child, for error messages.
const RETAINED_LOG_LINES_MAX: usize = 30;

/// The child processes of a command. They are killed by handle, at the latest on drop.
#[derive(Debug, Default)]
pub(crate) struct Processes {
    children: Vec<Process>,
}

#[derive(Debug)]
struct Process {
    name: String,
    child: Child,
    log: OutputTail,
}

type OutputTail = Arc<Mutex<VecDeque<String>>>;

impl Processes {
    /// Starts the current executable with `args`, waits for an output line that starts with `ready_prefix`, and returns the
    /// rest of that line.
    pub(crate) async fn start(
        &mut self,
        name: &str,
        args: &[impl AsRef<OsStr>],
        ready_prefix: &'static str,
    ) -> anyhow::Result<String> {
        let (log, mut lines) = self.spawn(name, args)?;
        let announced = async {
            while let Some(line) = lines.recv().await {
                if let Some(rest) = line.strip_prefix(ready_prefix) {
                    return Some(rest.to_owned());
                }
            }
            None
        };
        match tokio::time::timeout(START_TIMEOUT, announced).await {
            Ok(Some(rest)) => Ok(rest),
            Ok(None) => bail!("{name} exited before it started listening:\n{}", format_log(&log)),
            Err(_) => bail!(
                "{name} did not start listening within {START_TIMEOUT:?}:\n{}",
                format_log(&log)
            ),
        }
    }

    fn spawn(
        &mut self,
        name: &str,
        args: &[impl AsRef<OsStr>],
    ) -> anyhow::Result<(OutputTail, mpsc::Receiver<String>)> {
        let executable = std::env::current_exe().context("failed to locate the weir executable")?;
        let mut command = Command::new(executable);
        command
            .args(args)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        // Only flags configure the children. Environment variables meant for another node must not reach them.
        for (variable, _) in std::env::vars_os() {
            let name = variable.to_string_lossy();
            if name.starts_with("WEIR_") || name.starts_with("POD_") {
                command.env_remove(&variable);
            }
        }
        #[cfg(target_os = "linux")]
        kill_on_parent_exit(&mut command);
        let child = command.spawn();
        let mut child = child.with_context(|| format!("failed to start {name}"))?;
        let log = OutputTail::default();
        let (sender, lines) = mpsc::channel(RETAINED_LOG_LINES_MAX);
        if let Some(stdout) = child.stdout.take() {
            tokio::spawn(capture_output(stdout, Arc::clone(&log), Some(sender)));
        }
        if let Some(stderr) = child.stderr.take() {
            tokio::spawn(capture_output(stderr, Arc::clone(&log), None));
        }
        self.children.push(Process {
            name: name.to_owned(),
            child,
            log: Arc::clone(&log),
        });
        Ok((log, lines))
    }

    /// Returns an error if a child has exited unexpectedly.
    pub(crate) fn check_running(&mut self) -> anyhow::Result<()> {
        for process in &mut self.children {
            if let Some(status) = process.child.try_wait()? {
                let log = format_log(&process.log);
                bail!("{} exited ({status}):\n{log}", process.name);
            }
        }
        Ok(())
    }

    /// Kills the child `name` to simulate a crash, waits for it to exit, and stops tracking it.
    ///
    /// # Errors
    /// There is no such child, or it had already exited.
    pub(crate) async fn kill_by_name(&mut self, name: &str) -> anyhow::Result<()> {
        let index = self.children.iter().position(|process| process.name == name);
        let index = index.with_context(|| format!("{name} is not running"))?;
        let Process { mut child, log, .. } = self.children.swap_remove(index);
        if let Some(status) = child.try_wait()? {
            bail!("{name} had already exited ({status}):\n{}", format_log(&log));
        }
        let killed = child.kill().await;
        killed.with_context(|| format!("failed to kill {name}"))
    }

    /// Kills every child, waits for it to exit, and stops tracking it.
    pub(crate) async fn kill_all(&mut self) {
        // Both calls fail only for a child that has already exited.
        for process in &mut self.children {
            let _ = process.child.start_kill();
        }
        for process in &mut self.children {
            let _ = process.child.wait().await;
        }
        self.children.clear();
    }
}

/// Makes the kernel kill the process started by `command` when the spawning thread exits. Children are spawned from the main
/// thread, so they exit even if this process is killed.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "std has no way to ask the kernel for it")]
fn kill_on_parent_exit(command: &mut Command) {
    let parent = std::process::id();
    let signal = libc::c_ulong::from(libc::SIGKILL.unsigned_abs());
    let set_signal = move || {
        // SAFETY: this `prctl` call takes an integer and accesses no memory.
        let status = unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, signal) };
        if status != 0 {
            return Err(std::io::Error::last_os_error());
        }
        // The parent may have exited before the `prctl` call.
        if std::os::unix::process::parent_id() != parent {
            return Err(std::io::ErrorKind::BrokenPipe.into());
        }
        Ok(())
    };
    // SAFETY: between fork and exec, the closure makes two system calls, and neither allocates nor locks.
    unsafe { command.pre_exec(set_signal) };
}

/// Reads `stream` to its end, so that the child never blocks on it. Retains the last lines in `log`, and sends each line to
/// `listener` until that channel closes.
async fn capture_output(
    stream: impl AsyncRead + Unpin,
    log: OutputTail,
    mut listener: Option<mpsc::Sender<String>>,
) {
    let mut lines = BufReader::new(stream).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if let Some(sender) = &listener
            && sender.send(line.clone()).await.is_err()
        {
            listener = None;
        }
        let mut log = log.lock().expect("no holder of this lock panics");
        if log.len() == RETAINED_LOG_LINES_MAX {
            log.pop_front();
        }
        log.push_back(line);
    }
}

fn format_log(log: &OutputTail) -> String {
    let log = log.lock().expect("no holder of this lock panics");
    log.iter().map(|line| format!("  {line}\n")).collect()
}
