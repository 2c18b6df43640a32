//! Waits for a signal that interrupts the command.

use tokio::signal::unix::{SignalKind, signal};

/// Waits for a request to stop: a signal, or that the terminal is gone.
pub(crate) async fn wait_for_interrupt() -> anyhow::Error {
    let wait = async {
        // Looked at before it is listened to, which takes the place of what was.
        let is_nohup = ignores_hangup();
        let mut terminate = signal(SignalKind::terminate())?;
        let mut quit = signal(SignalKind::quit())?;
        let mut hangup = if is_nohup {
            None
        } else {
            Some(signal(SignalKind::hangup())?)
        };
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

/// Whether this process is to outlive its terminal: `nohup` has it ignore that signal.
#[expect(unsafe_code, reason = "std has no way to ask")]
fn ignores_hangup() -> bool {
    let mut action = std::mem::MaybeUninit::<libc::sigaction>::uninit();
    // SAFETY: without a new action the call only writes the present one to `action`, and has done so if it answers 0.
    unsafe {
        libc::sigaction(libc::SIGHUP, std::ptr::null(), action.as_mut_ptr()) == 0
            && action.assume_init().sa_sigaction == libc::SIG_IGN
    }
}
