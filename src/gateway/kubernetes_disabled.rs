//! Replaces `kubernetes/` in a build without the `kubernetes` feature. No value of these types can exist.

use std::fmt;
use std::sync::Arc;

use tokio::sync::watch;
use weir_admin::metrics::ScrapeEncoder;
use weir_config::Config;
use weir_core::decide::Limiter;
use weir_proxy::{ReloadError, ServiceAddresses};
use weir_telemetry::problem::Problem;

use crate::config::source::ConfigLoader;

pub(super) enum KubernetesState {}

pub(super) enum KubernetesWatcher {}

pub(super) enum KubernetesStatus {}

impl KubernetesStatus {
    pub(super) fn problems(&self) -> Vec<Problem> {
        match *self {}
    }

    pub(super) fn has_applied_translation(&self) -> bool {
        match *self {}
    }

    pub(super) fn add_metrics(&self, _: &mut ScrapeEncoder<'_>) -> fmt::Result {
        match *self {}
    }
}

impl KubernetesState {
    pub(super) async fn translation_changed(&self) {
        match *self {}
    }

    pub(super) fn merged_loader(&self, _: &ConfigLoader) -> ConfigLoader {
        match *self {}
    }

    pub(super) fn cached_file_loader(&self) -> ConfigLoader {
        match *self {}
    }

    pub(super) fn record_config_applied(&self) {
        match *self {}
    }
}

impl KubernetesWatcher {
    pub(super) async fn start(_: &Config, _: Arc<Limiter>) -> anyhow::Result<Self> {
        anyhow::bail!(
            "`kubernetes.enabled` is set, but this build of Weir lacks the Cargo feature `kubernetes`"
        )
    }

    pub(super) fn state(&self) -> Arc<KubernetesState> {
        match *self {}
    }

    pub(super) fn subscribe_to_addresses(&self) -> watch::Receiver<ServiceAddresses> {
        match *self {}
    }

    pub(super) fn status(&self) -> KubernetesStatus {
        match *self {}
    }

    pub(super) fn record_rejected_reload(&self, _: &ReloadError) {
        match *self {}
    }

    pub(super) fn recheck_reload_blockers(&self) {
        match *self {}
    }

    pub(super) fn release_leader_lease(&self) {
        match *self {}
    }

    pub(super) async fn stop(self) {
        match self {}
    }
}
