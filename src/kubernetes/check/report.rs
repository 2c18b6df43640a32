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
    /// Its kind.
    pub kind: String,
    /// `NAMESPACE/NAME`, or `NAME`.
    pub name: String,
    /// The file that defines it.
    pub source: String,
    /// How Weir serves it.
    pub result: CheckResult,
    /// Why it is not working.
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
    /// It belongs to another controller.
    Skipped,
    /// As it is written.
    Working,
    /// With differences.
    Different,
    /// Some or all of its requests are rejected, or it is not served at all.
    Closed,
}
