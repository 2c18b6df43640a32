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

/// The running rate limit service. If it is dropped without [`RatelimitService::stop`], its threads stop in the background.
pub struct RatelimitService {
    pub(crate) address: SocketAddr,
    pub(crate) evaluator: Arc<Evaluator>,
    pub(crate) stop: watch::Sender<bool>,
    pub(crate) threads: Vec<JoinHandle<()>>,
}

impl RatelimitService {
    /// Binds `ratelimit.listen` and starts one thread for each worker. Returns `None` if no address is configured.
    ///
    /// # Errors
    /// The address cannot be bound or is in use, or a thread or its runtime cannot be created.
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
        let (address, sockets) = weir_io::sockets::bind_per_thread(address, threads)?;
        let evaluator = Arc::new(Evaluator::new(limiter, on_due, config, None));
        let token = config.ratelimit.token.as_deref();
        let router = Arc::new(Router::new(Arc::clone(&evaluator), token, address, is_ready));
        let mut server = Server::new(&router, |router, request| async move {
            router.handle_request(request).await
        });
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

    /// Returns the address that the service is bound to.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the metrics of the service.
    #[must_use]
    pub fn metrics(&self) -> Arc<RatelimitMetrics> {
        Arc::clone(&self.evaluator.metrics)
    }

    /// Activates `config` for new requests. Its rules must already be loaded in the limiter.
    pub fn reload(&self, config: &Config) {
        self.reload_callback()(config);
    }

    /// Returns a closure that does the same as [`RatelimitService::reload`], for use on another thread.
    pub fn reload_callback(&self) -> impl Fn(&Config) + Send + 'static {
        let evaluator = Arc::clone(&self.evaluator);
        move |config| evaluator.reload(config)
    }

    /// Stops accepting connections, waits up to two seconds for requests in flight, and ends the threads.
    pub async fn stop(self) {
        self.stop.send_replace(true);
        let threads = self.threads;
        let join = move || threads.into_iter().for_each(|thread| drop(thread.join()));
        let timeout = 2 * server::listener::DRAIN_TIMEOUT;
        let joined = tokio::time::timeout(timeout, tokio::task::spawn_blocking(join)).await;
        if joined.is_err() {
            weir_telemetry::log::warn!("rate limit service drain timed out; aborting in-flight requests");
        }
    }
}
