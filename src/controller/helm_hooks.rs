//! The changes that the Helm chart makes from a Job, because a manifest cannot express them (ADR 82).
//!
//! Both use server-side apply without force, so they fail rather than overwrite a concurrent change. The Job then runs again.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::api::{GetParams, Patch, PatchParams, Request as Requests};
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use serde_json::{Map, Value, json};
use tower::BoxError;
use weir_kubernetes::Kind;

use crate::client::{ApiClient, ClientConfig, ErrorKind, requests};

const SECRET_KEYS: [&str; 4] = ["gossip.key", "identity-secret", "admin-token", "ratelimit-token"];

/// Keeps deployment tools from deleting a Secret that an earlier chart rendered.
const SECRET_ANNOTATIONS: [(&str, &str); 3] = [
    ("argocd.argoproj.io/compare-options", "IgnoreExtraneous"),
    ("argocd.argoproj.io/sync-options", "Prune=false"),
    ("helm.sh/resource-policy", "keep"),
];

/// Creates the Secret `name` with random keys, or adds those that it lacks. Never changes a key.
///
/// # Errors
/// The API server is unreachable or rejects a request.
pub async fn ensure_secret(name: &str) -> Result<(), BoxError> {
    let access = ClientConfig::infer().await?;
    let api = ApiClient(access.client()?);
    let secrets = requests(Kind::Secret, Some(access.namespace()));
    let live = match api.call(secrets.get(name, &GetParams::default())?).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Value::Null,
        result => result?,
    };
    let mut random = StdRng::from_os_rng();
    let mut data = Map::new();
    for key in SECRET_KEYS.into_iter().filter(|key| live["data"][key].is_null()) {
        let text = STANDARD.encode(random.random::<[u8; 32]>());
        data.insert(key.to_owned(), STANDARD.encode(text).into());
    }
    let annotations: Map<_, _> = SECRET_ANNOTATIONS
        .into_iter()
        .filter(|(key, _)| live["metadata"]["annotations"][key].is_null())
        .map(|(key, value)| (key.to_owned(), value.into()))
        .collect();
    if data.is_empty() && annotations.is_empty() {
        return Ok(());
    }
    let metadata = json!({"name": name, "annotations": annotations});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data});
    // With the field manager of an earlier run, this would replace or remove the keys of that run.
    let params = PatchParams::apply(&format!("weir-{:08x}", random.random::<u32>()));
    let request = secrets.patch(name, &params, &Patch::Apply(secret))?;
    api.call::<Value>(request).await?;
    Ok(())
}

/// Adds an owner to the replica count of a workload, so that Kubernetes keeps the count when Helm stops setting it. `resource`
/// is `deployments` or `statefulsets`.
///
/// # Errors
/// The API server is unreachable or rejects a request.
pub async fn keep_replicas(resource: &str, name: &str) -> Result<(), BoxError> {
    let access = ClientConfig::infer().await?;
    let api = ApiClient(access.client()?);
    let namespace = access.namespace();
    let workloads = Requests::new(format!("/apis/apps/v1/namespaces/{namespace}/{resource}"));
    let live: Value = api.call(workloads.get_subresource("scale", name)?).await?;
    let metadata = json!({"name": name});
    let scale =
        json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": metadata, "spec": live["spec"]});
    let params = PatchParams::apply("weir-autoscaling");
    let request = workloads.patch_subresource("scale", name, &params, &Patch::Apply(scale))?;
    api.call::<Value>(request).await?;
    Ok(())
}
