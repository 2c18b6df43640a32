//! Starts, reloads and stops the rate limit service.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;

use tokio::sync::watch;
use weir_config::Config;
use weir_core::decide::Limiter;
use weir_node::admission::GossipWaker;

use crate::api::router::{ReadinessCheck, Router};
use crate::decision::state::Evaluator;
use crate::metrics::RatelimitMetrics;
use crate::server;
use crate::server::listener::{Server, Socket};

/// The running service. Dropping it without [`RatelimitService::stop`] leaves its threads to end by themselves.
pub struct RatelimitService {
    pub(crate) address: SocketAddr,
    pub(crate) evaluator: Arc<Evaluator>,
    pub(crate) stop: watch::Sender<bool>,
    pub(crate) threads: Vec<JoinHandle<()>>,
}

impl RatelimitService {
    /// Binds the address that `config` names and starts one thread for each worker; `None` where it names none.
    ///
    /// # Errors
    /// When the address cannot be bound or is in use, or a thread or its runtime cannot be made.
    pub fn start(
        config: &Config,
        limiter: Arc<Limiter>,
        on_due: GossipWaker,
        is_ready: ReadinessCheck,
    ) -> io::Result<Option<Self>> {
        let Some(address) = config.ratelimit.listen else {
            return Ok(None);
        };
        let threads = config.proxy.workers.max(1);
        let (address, sockets) = weir_io::sockets::bind(address, threads)?;
        let evaluator = Arc::new(Evaluator::new(limiter, on_due, config, None));
        let token = config.ratelimit.token.as_deref();
        let router = Arc::new(Router::new(Arc::clone(&evaluator), token, address, is_ready));
        let mut server = Server::new(
            &router,
            |router, request| async move { router.handle(request).await },
        );
        server.metrics = Some(Arc::clone(&evaluator.metrics));
        let (stop, stopped) = watch::channel(false);
        let threads = server.spawn("ratelimit", sockets.into_iter().map(Socket::Tcp), &stopped)?;
        Ok(Some(Self {
            address,
            evaluator,
            stop,
            threads,
        }))
    }

    /// Where it really listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// What it counts about itself.
    #[must_use]
    pub fn metrics(&self) -> Arc<RatelimitMetrics> {
        Arc::clone(&self.evaluator.metrics)
    }

    /// Puts `config` in force for the requests that begin from now on. The limiter has its rules already.
    pub fn reload(&self, config: &Config) {
        self.reloader()(config);
    }

    /// What does the same on another thread.
    pub fn reloader(&self) -> impl Fn(&Config) + Send + 'static {
        let evaluator = Arc::clone(&self.evaluator);
        move |config| evaluator.reload(config)
    }

    /// Stops accepting, lets requests in flight finish, for two seconds at most, and ends the threads.
    pub async fn stop(self) {
        self.stop.send_replace(true);
        let threads = self.threads;
        let join = move || threads.into_iter().for_each(|thread| drop(thread.join()));
        if tokio::time::timeout(2 * server::listener::DRAIN_TIMEOUT, tokio::task::spawn_blocking(join))
            .await
            .is_err()
        {
            weir_telemetry::log::warn!("rate limit service drain timed out; aborting in-flight requests");
        }
    }
}
