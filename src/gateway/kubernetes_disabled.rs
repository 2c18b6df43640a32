//! Replaces `kubernetes/` in a build without the `kubernetes` feature. No value of these types can exist.

use std::fmt;
use std::sync::Arc;

use tokio::sync::watch;
use weir_admin::metrics::Scrape;
use weir_config::Config;
use weir_core::decide::Limiter;
use weir_proxy::{ReloadError, ServiceAddresses};
use weir_telemetry::problem::Problem;

use crate::config::source::Load;

pub(super) enum ClusterObjects {}

pub(super) enum Followed {}

pub(super) enum SeenObjects {}

impl SeenObjects {
    pub(super) fn problems(&self) -> Vec<Problem> {
        match *self {}
    }

    pub(super) fn are_in_force(&self) -> bool {
        match *self {}
    }

    pub(super) fn add_metrics(&self, _: &mut Scrape<'_>) -> fmt::Result {
        match *self {}
    }
}

impl ClusterObjects {
    pub(super) async fn changed(&self) {
        match *self {}
    }

    pub(super) fn beside(&self, _: &Load) -> Load {
        match *self {}
    }

    pub(super) fn beside_active_file(&self) -> Load {
        match *self {}
    }

    pub(super) fn note_applied(&self) {
        match *self {}
    }
}

impl Followed {
    pub(super) async fn start(_: &Config, _: Arc<Limiter>) -> anyhow::Result<Self> {
        anyhow::bail!(
            "`kubernetes.enabled` is set, but this build of Weir lacks the Cargo feature `kubernetes`"
        )
    }

    pub(super) fn objects(&self) -> Arc<ClusterObjects> {
        match *self {}
    }

    pub(super) fn addresses(&self) -> watch::Receiver<ServiceAddresses> {
        match *self {}
    }

    pub(super) fn seen(&self) -> SeenObjects {
        match *self {}
    }

    pub(super) fn note_refused(&self, _: &ReloadError) {
        match *self {}
    }

    pub(super) fn recheck_obstacles(&self) {
        match *self {}
    }

    pub(super) fn resign(&self) {
        match *self {}
    }

    pub(super) async fn stop(self) {
        match self {}
    }
}
