//! `HTTPRoute` and `GRPCRoute`. Enumerations that later API versions may extend are kept as strings.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::resources::GATEWAY_API_GROUP;
use crate::resources::parse::{Lenient, ObjectReference};

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", bound = "R: DeserializeOwned")]
pub(crate) struct RouteSpec<R> {
    #[serde(default)]
    pub(crate) parent_refs: Vec<ParentRef>,
    #[serde(default)]
    pub(crate) hostnames: Vec<String>,
    /// The rules. If absent, the route has one rule that matches all requests.
    pub(crate) rules: Option<Vec<Lenient<R>>>,
}

/// A reference to the parent that a route attaches to. It is written back to the status as read, with the API server's
/// defaults.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ParentRef {
    #[serde(default = "default_parent_group")]
    pub(crate) group: String,
    #[serde(default = "default_parent_kind")]
    pub(crate) kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) namespace: Option<String>,
    pub(crate) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) section_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) port: Option<u16>,
}

fn default_parent_group() -> String {
    GATEWAY_API_GROUP.to_owned()
}

fn default_parent_kind() -> String {
    "Gateway".to_owned()
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct HttpRule {
    pub(crate) name: Option<String>,
    pub(crate) matches: Vec<HttpMatch>,
    pub(crate) filters: Vec<Filter>,
    pub(crate) backend_refs: Vec<BackendRef>,
    pub(crate) timeouts: Timeouts,
    pub(crate) retry: Option<Retry>,
}

/// The retry policy of a rule (GEP-1731).
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Retry {
    pub(crate) codes: Vec<i64>,
    pub(crate) attempts: Option<i64>,
    pub(crate) backoff: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct HttpMatch {
    pub(crate) path: PathMatch,
    pub(crate) headers: Vec<HeaderOrQueryParam>,
    pub(crate) query_params: Vec<HeaderOrQueryParam>,
    pub(crate) method: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PathMatch {
    pub(crate) r#type: Option<String>,
    pub(crate) value: Option<String>,
}

/// The name and value of a header or query parameter, with the match type if it is used in a match.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct HeaderOrQueryParam {
    pub(crate) r#type: Option<String>,
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) value: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct GrpcRule {
    pub(crate) name: Option<String>,
    pub(crate) matches: Vec<GrpcMatch>,
    pub(crate) filters: Vec<Filter>,
    pub(crate) backend_refs: Vec<BackendRef>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct GrpcMatch {
    pub(crate) method: GrpcMethod,
    pub(crate) headers: Vec<HeaderOrQueryParam>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct GrpcMethod {
    pub(crate) r#type: Option<String>,
    pub(crate) service: String,
    pub(crate) method: String,
}

/// The request timeouts of a rule (GEP-2257).
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Timeouts {
    pub(crate) request: Option<String>,
    pub(crate) backend_request: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BackendRef {
    #[serde(flatten)]
    pub(crate) backend: ObjectReference,
    pub(crate) port: Option<u16>,
    pub(crate) weight: Option<u32>,
    #[serde(default)]
    pub(crate) filters: Vec<Filter>,
}

impl BackendRef {
    /// Refers to `port` of the Service `name`, in the referrer's namespace.
    pub(crate) fn for_service(name: &str, port: Option<u16>) -> Self {
        Self {
            backend: ObjectReference::named(name),
            port,
            weight: None,
            filters: Vec::new(),
        }
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Filter {
    pub(crate) r#type: String,
    pub(crate) request_header_modifier: Option<HeaderModifier>,
    pub(crate) response_header_modifier: Option<HeaderModifier>,
    pub(crate) request_mirror: Option<Mirror>,
    pub(crate) request_redirect: Option<Redirect>,
    pub(crate) url_rewrite: Option<UrlRewrite>,
    pub(crate) cors: Option<Cors>,
    pub(crate) extension_ref: Option<ObjectReference>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct HeaderModifier {
    pub(crate) set: Vec<HeaderOrQueryParam>,
    pub(crate) add: Vec<HeaderOrQueryParam>,
    pub(crate) remove: Vec<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Mirror {
    pub(crate) backend_ref: BackendRef,
    pub(crate) percent: Option<u32>,
    pub(crate) fraction: Option<Fraction>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Fraction {
    pub(crate) numerator: u32,
    pub(crate) denominator: Option<u32>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Redirect {
    pub(crate) scheme: Option<String>,
    pub(crate) hostname: Option<String>,
    pub(crate) path: Option<PathModifier>,
    pub(crate) port: Option<u16>,
    pub(crate) status_code: Option<u16>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct UrlRewrite {
    pub(crate) hostname: Option<String>,
    pub(crate) path: Option<PathModifier>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PathModifier {
    pub(crate) r#type: String,
    #[serde(default)]
    pub(crate) replace_full_path: String,
    #[serde(default)]
    pub(crate) replace_prefix_match: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Cors {
    pub(crate) allow_origins: Vec<String>,
    pub(crate) allow_credentials: bool,
    pub(crate) allow_methods: Vec<String>,
    pub(crate) allow_headers: Vec<String>,
    pub(crate) expose_headers: Vec<String>,
    pub(crate) max_age: Option<u32>,
}
