//! The result of `weir check --manifests`.

use serde::Serialize;

/// The result of a check.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct ManifestReport {
    /// The objects that configure a gateway, and others that have a problem.
    pub objects: Vec<CheckedObject>,
    /// Referenced objects that are not in the input. Services, TLS Secrets and htpasswd Secrets are assumed to be valid.
    pub unchecked: Vec<String>,
    /// Guesses about classes that are not in the input.
    pub assumptions: Vec<String>,
    /// Minor differences from ingress-nginx that apply to all of its Ingresses. Empty if there is no such Ingress.
    pub differences: Vec<String>,
    /// Problems that belong to no single object.
    pub warnings: Vec<String>,
}

/// The result for one object.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct CheckedObject {
    /// The object's Kubernetes kind.
    pub kind: String,
    /// The object's name, as `NAMESPACE/NAME`, or `NAME` if it is cluster-scoped.
    pub name: String,
    /// The file that defines the object.
    pub source: String,
    /// How Weir would serve the object.
    pub result: CheckResult,
    /// The reasons why the result is not `Working`.
    pub reasons: Vec<String>,
    /// Minor differences from ingress-nginx, which do not affect the result.
    pub differences: Vec<String>,
    /// Advice that does not affect the result.
    pub notes: Vec<String>,
}

/// How Weir serves an object, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum CheckResult {
    /// The object belongs to another controller.
    Skipped,
    /// The object is served as written.
    Working,
    /// The object is served with differences.
    Different,
    /// Some or all of the object's requests are rejected, or it is not served at all.
    Closed,
}
