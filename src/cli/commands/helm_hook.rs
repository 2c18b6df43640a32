//! `weir helm-hook`: runs a Job of the Helm chart.

use anyhow::anyhow;
use weir_gateway::helm_hooks::{ensure_secret, keep_replicas};

use crate::args::HelmHook;

pub(crate) async fn run(hook: &HelmHook) -> anyhow::Result<()> {
    let result = match hook {
        HelmHook::Secret { name } => ensure_secret(name).await,
        HelmHook::Replicas { resource, name } => keep_replicas(resource, name).await,
    };
    result.map_err(|error| anyhow!(error))
}
