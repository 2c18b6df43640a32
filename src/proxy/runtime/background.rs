//! A thread with its own runtime, for tasks that must not delay requests.

use std::io;

use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::oneshot;

/// A running thread. Dropping this ends it, and cancels its tasks.
pub(crate) struct BackgroundThread {
    _stop: oneshot::Sender<()>,
}

impl BackgroundThread {
    /// Starts a thread that calls `spawn_tasks` within a local runtime, or `on_error` if it cannot build one.
    pub(crate) fn spawn(
        name: &str,
        spawn_tasks: impl FnOnce() + Send + 'static,
        on_error: fn(io::Error),
    ) -> io::Result<Self> {
        let (stop, stopped) = oneshot::channel();
        let run = move || {
            let mut builder = Builder::new_current_thread();
            let runtime = match builder.enable_all().build_local(LocalOptions::default()) {
                Ok(runtime) => runtime,
                Err(error) => return on_error(error),
            };
            runtime.block_on(async {
                spawn_tasks();
                let _ = stopped.await;
            });
            // Does not wait for a blocked lookup or file read.
            runtime.shutdown_background();
        };
        std::thread::Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(Self { _stop: stop })
    }
}
