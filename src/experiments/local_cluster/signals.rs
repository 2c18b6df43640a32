//! Waits for a signal that interrupts the command.

use tokio::signal::unix::{SignalKind, signal};

/// Waits for SIGINT, SIGTERM, SIGQUIT or SIGHUP (unless it is ignored), and returns the error to exit with.
pub(crate) async fn wait_for_interrupt() -> anyhow::Error {
    let wait = async {
        // Checked first, because installing a handler replaces the inherited disposition.
        let is_nohup = ignores_hangup();
        let mut terminate = signal(SignalKind::terminate())?;
        let mut quit = signal(SignalKind::quit())?;
        let mut hangup = (!is_nohup).then(|| signal(SignalKind::hangup())).transpose()?;
        let hung_up = async {
            match &mut hangup {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            interrupted = tokio::signal::ctrl_c() => interrupted,
            _ = terminate.recv() => Ok(()),
            _ = quit.recv() => Ok(()),
            _ = hung_up => Ok(()),
        }
    };
    match wait.await {
        Ok(()) => anyhow::anyhow!("interrupted"),
        Err(error) => anyhow::Error::new(error).context("failed to install signal handlers"),
    }
}

/// Returns whether this process ignores SIGHUP, as it does under `nohup`.
#[expect(unsafe_code, reason = "std has no way to ask")]
fn ignores_hangup() -> bool {
    let mut action = std::mem::MaybeUninit::<libc::sigaction>::uninit();
    // SAFETY: with a null new action, `sigaction` only writes the current signal action to `action`. A return value of 0 means
    // that `action` is initialized.
    unsafe {
        libc::sigaction(libc::SIGHUP, std::ptr::null(), action.as_mut_ptr()) == 0
            && action.assume_init().sa_sigaction == libc::SIG_IGN
    }
}
