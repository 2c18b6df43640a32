//! Derives the next version of an upstream. Everything carries over, except what this file resets for the edit that concerns
//! it (docs/internals/adr/0093).

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

use weir_config::UpstreamConfig;

use super::UpstreamState;
use crate::transport::tls::{SystemRoots, TlsError};
use crate::upstream::cluster::endpoint_set::HealthTransfer;

impl UpstreamState {
    /// Returns the version for `config`, which is this one if nothing has changed. Does not affect this version. Blocks.
    ///
    /// # Errors
    /// A TLS file is unreadable or invalid, or the system has no CA certificates.
    pub(crate) fn reconfigured(
        self: &Arc<Self>,
        config: &UpstreamConfig,
        system_roots: &SystemRoots,
        now: Instant,
    ) -> Result<Arc<Self>, TlsError> {
        let previous = &*self.config;
        let is_unedited = previous == config;
        if is_unedited && !self.has_tls_files() {
            return Ok(Arc::clone(self));
        }
        let (tls, is_trusted) = self.tls.reconfigured(previous, config, system_roots)?;
        if is_unedited && is_trusted {
            return Ok(Arc::clone(self));
        }
        let connects_alike = is_trusted && previous.protocol == config.protocol;
        let health = match (&previous.health, &config.health) {
            (Some(before), Some(after)) if before == after && connects_alike => HealthTransfer::Share,
            (Some(_), Some(_)) => HealthTransfer::Recheck,
            _ => HealthTransfer::Reset,
        };
        let keeps_connections = connects_alike && !tightens_pool(previous, config);
        let config = Arc::new(config.clone());
        let endpoints = self.endpoints().reconfigured(&config, health, now);
        Ok(Arc::new(Self {
            tls,
            connects_alike,
            connection_epoch: self.connection_epoch + u64::from(!keeps_connections),
            ..Self::with_endpoints(config, endpoints, Arc::clone(&self.persistent))
        }))
    }

    /// Applies the edits that change what this version shares with `previous`. Call it once the reload cannot fail.
    pub(crate) fn take_over_from(self: &Arc<Self>, previous: &Self) {
        let (before, after) = (&previous.config, &self.config);
        self.update(|endpoints| {
            endpoints.apply_connection_limit();
            endpoints.forget_ejections(before, self.connects_alike);
            true
        });
        let targets: HashSet<_> = before.targets.iter().collect();
        let has_same_servers = after.targets.iter().any(|target| targets.contains(target));
        if !has_same_servers || before.tls != after.tls || before.protocol != after.protocol {
            // The reported failures say nothing about the new settings.
            self.persistent.failure_streak.record_success();
        }
        self.persistent.set_active(self);
    }
}

/// Whether connections that were opened under `previous` may exceed a limit of `config`.
fn tightens_pool(previous: &UpstreamConfig, config: &UpstreamConfig) -> bool {
    config.connections_max < previous.connections_max
        || config.idle_connections < previous.idle_connections
        || config.idle_connection_timeout != previous.idle_connection_timeout
}
