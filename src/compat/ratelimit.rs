//! The items of `weir::ratelimit` that take a configuration.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use weir_core::decide::Limiter;
use weir_core::{KeyHash, Rule, UnixMillis};
use weir_ratelimit_service as current;

use crate::admission::OnDue;
use crate::config::Config;
use crate::ratelimit::{IsReady, NoClient, RatelimitMetrics};

/// The running rate limit service.
pub struct RatelimitService(current::RatelimitService);

impl RatelimitService {
    pub fn start(
        config: &Config,
        limiter: Arc<Limiter>,
        on_due: OnDue,
        is_ready: IsReady,
    ) -> io::Result<Option<Self>> {
        Ok(current::RatelimitService::start(&config.current(), limiter, on_due, is_ready)?.map(Self))
    }

    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    #[must_use]
    pub fn metrics(&self) -> Arc<RatelimitMetrics> {
        self.0.metrics()
    }

    pub fn reload(&self, config: &Config) {
        self.0.reload(&config.current());
    }

    pub fn follower(&self) -> impl Fn(&Config) + Send + 'static {
        let follower = self.0.reload_callback();
        move |config| follower(&config.current())
    }

    pub async fn stop(self) {
        self.0.stop().await;
    }
}

impl current::standalone::ServiceConfig for Config {
    type Service = RatelimitService;

    fn start(
        &self,
        start: impl FnOnce(&weir_config::Config) -> io::Result<current::RatelimitService>,
    ) -> io::Result<RatelimitService> {
        start(&self.current()).map(RatelimitService)
    }
}

/// Looks up the counters of a client by name.
#[derive(Clone, Copy)]
pub struct Clients<'n> {
    pub limiter: &'n Limiter,
    pub config: &'n Config,
    pub now: UnixMillis,
}

impl Clients<'_> {
    pub fn key_of(&self, rule: &Rule, name: Option<&str>) -> Result<KeyHash, NoClient> {
        self.with_current(|clients| clients.resolve_key(rule, name))
    }

    #[must_use]
    pub fn has_counted(&self, rule: &Rule, key: KeyHash) -> bool {
        self.with_current(|clients| clients.has_usage(rule, key))
    }

    fn with_current<T>(&self, query: impl FnOnce(current::ClientLookup<'_>) -> T) -> T {
        query(current::ClientLookup {
            limiter: self.limiter,
            config: &self.config.current(),
            now: self.now,
        })
    }
}
