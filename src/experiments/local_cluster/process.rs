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

/// Longest wait for a child to say that it listens: starting takes milliseconds, on a loaded machine a
/// second or two.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Lines kept of what each child wrote, to be shown if the command fails.
const LOG_LINES_MAX: usize = 30;

/// Every child of a command. They are killed by handle, at the latest when this is dropped.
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
    /// Starts this very executable with `args`, and waits for the line of its output that begins with
    /// `announcement`: what follows on that line.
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
        // The flags say it all: no setting meant for another node may reach these.
        for (variable, _) in std::env::vars_os() {
            let name = variable.to_string_lossy();
            if name.starts_with("WEIR_") || name.starts_with("POD_") {
                command.env_remove(&variable);
            }
        }
        #[cfg(target_os = "linux")]
        kill_on_parent_exit(&mut command);
        let mut child = command
            .spawn()
            .with_context(|| format!("failed to start {name}"))?;
        let log = OutputTail::default();
        let (sender, lines) = mpsc::channel(LOG_LINES_MAX);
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

    /// Fails if a child has ended: nobody told it to.
    pub(crate) fn check_running(&mut self) -> anyhow::Result<()> {
        for process in &mut self.children {
            if let Some(status) = process.child.try_wait()? {
                bail!("{} exited ({status}):\n{}", process.name, format_log(&process.log));
            }
        }
        Ok(())
    }

    /// Kills the child `name`, as a crash would, and waits until it is gone. From then on nobody misses it.
    ///
    /// # Errors
    /// There is none, or it had ended before.
    pub(crate) async fn crash(&mut self, name: &str) -> anyhow::Result<()> {
        let index = self.children.iter().position(|process| process.name == name);
        let index = index.with_context(|| format!("{name} is not running"))?;
        let Process { mut child, log, .. } = self.children.swap_remove(index);
        if let Some(status) = child.try_wait()? {
            bail!("{name} had already exited ({status}):\n{}", format_log(&log));
        }
        let killed = child.kill().await;
        killed.with_context(|| format!("failed to kill {name}"))
    }

    /// Kills every child and waits until it is gone.
    pub(crate) async fn kill_all(&mut self) {
        // Both fail only for a child that has ended by itself.
        for process in &mut self.children {
            let _ = process.child.start_kill();
        }
        for process in &mut self.children {
            let _ = process.child.wait().await;
        }
    }
}

/// Has the kernel kill the child of `command` when the thread that starts it ends: the first one of a command, which runs
/// everything. So no child outlives a command that was killed.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "std has no way to ask the kernel for it")]
fn kill_on_parent_exit(command: &mut Command) {
    let (parent, signal) = (
        std::process::id(),
        libc::c_ulong::from(libc::SIGKILL.unsigned_abs()),
    );
    let set_signal = move || {
        // SAFETY: it takes a number, and touches no memory.
        let status = unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, signal) };
        if status != 0 {
            return Err(std::io::Error::last_os_error());
        }
        // It may have ended before the kernel was asked.
        if std::os::unix::process::parent_id() != parent {
            return Err(std::io::ErrorKind::BrokenPipe.into());
        }
        Ok(())
    };
    // SAFETY: between fork and exec it makes two system calls, and neither allocates nor locks.
    unsafe { command.pre_exec(set_signal) };
}

/// Reads `stream` to its end, so that the child never blocks on it: keeps the last lines, and passes
/// each on to `listener` as long as one listens.
async fn capture_output(stream: impl AsyncRead + Unpin, log: OutputTail, mut listener: Option<mpsc::Sender<String>>) {
    let mut lines = BufReader::new(stream).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if let Some(sender) = &listener
            && sender.send(line.clone()).await.is_err()
        {
            listener = None;
        }
        let mut log = log.lock().expect("no holder of this lock panics");
        if log.len() == LOG_LINES_MAX {
            log.pop_front();
        }
        log.push_back(line);
    }
}

fn format_log(log: &OutputTail) -> String {
    let log = log.lock().expect("no holder of this lock panics");
    log.iter().map(|line| format!("  {line}\n")).collect()
}
