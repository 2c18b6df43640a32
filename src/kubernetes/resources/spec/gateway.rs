//! `GatewayClass`, `Gateway`, `ListenerSet`, `ReferenceGrant` and `BackendTLSPolicy`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::resources::parse::{Lenient, ObjectReference};

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GatewayClassSpec {
    pub(crate) controller_name: String,
    pub(crate) parameters_ref: Option<Value>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GatewaySpec {
    pub(crate) gateway_class_name: String,
    #[serde(default)]
    pub(crate) listeners: Vec<Lenient<Listener>>,
    #[serde(default)]
    pub(crate) addresses: Vec<GatewayAddress>,
    #[serde(default)]
    pub(crate) infrastructure: Infrastructure,
    #[serde(default)]
    pub(crate) tls: GatewayTls,
    pub(crate) allowed_listeners: Option<AllowedListeners>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct AllowedListeners {
    pub(crate) namespaces: RouteNamespaces,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ListenerSetSpec {
    pub(crate) parent_ref: ObjectReference,
    #[serde(default)]
    pub(crate) listeners: Vec<Lenient<Listener>>,
}

/// An address that is requested for a Gateway.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct GatewayAddress {
    pub(crate) r#type: Option<String>,
    #[serde(default)]
    pub(crate) value: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Infrastructure {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
    pub(crate) parameters_ref: Option<Value>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct GatewayTls {
    pub(crate) frontend: FrontendTls,
    pub(crate) backend: GatewayBackendTls,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct GatewayBackendTls {
    pub(crate) client_certificate_ref: Option<ObjectReference>,
}

/// The client certificate validation settings of a Gateway.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct FrontendTls {
    pub(crate) default: FrontendTlsConfig,
    pub(crate) per_port: Vec<FrontendPortTls>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct FrontendTlsConfig {
    pub(crate) validation: Option<ClientCertValidation>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct FrontendPortTls {
    pub(crate) port: u16,
    #[serde(default)]
    pub(crate) tls: FrontendTlsConfig,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClientCertValidation {
    #[serde(default)]
    pub(crate) ca_certificate_refs: Vec<ObjectReference>,
    pub(crate) mode: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Listener {
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) hostname: String,
    pub(crate) port: u16,
    pub(crate) protocol: String,
    #[serde(default)]
    pub(crate) tls: ListenerTls,
    #[serde(default)]
    pub(crate) allowed_routes: AllowedRoutes,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ListenerTls {
    pub(crate) mode: Option<String>,
    pub(crate) certificate_refs: Vec<ObjectReference>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct AllowedRoutes {
    pub(crate) namespaces: RouteNamespaces,
    pub(crate) kinds: Vec<GroupKind>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct RouteNamespaces {
    pub(crate) from: Option<String>,
    pub(crate) selector: Option<LabelSelector>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct GroupKind {
    pub(crate) group: Option<String>,
    pub(crate) kind: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct LabelSelector {
    pub(crate) match_labels: BTreeMap<String, String>,
    pub(crate) match_expressions: Vec<LabelExpression>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct LabelExpression {
    pub(crate) key: String,
    pub(crate) operator: String,
    #[serde(default)]
    pub(crate) values: Vec<String>,
}

impl LabelSelector {
    /// Whether the selector matches `labels`. An expression with an unknown operator matches nothing.
    pub(crate) fn selects(&self, labels: &BTreeMap<String, String>) -> bool {
        let is_met = |expression: &LabelExpression| {
            let value = labels.get(&expression.key);
            let is_listed = value.is_some_and(|value| expression.values.contains(value));
            match expression.operator.as_str() {
                "In" => is_listed,
                "NotIn" => !is_listed,
                "Exists" => value.is_some(),
                "DoesNotExist" => value.is_none(),
                _ => false,
            }
        };
        let has = |(key, value): (&String, &String)| labels.get(key) == Some(value);
        self.match_labels.iter().all(has) && self.match_expressions.iter().all(is_met)
    }
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct ReferenceGrantSpec {
    #[serde(default)]
    pub(crate) from: Vec<GrantFrom>,
    #[serde(default)]
    pub(crate) to: Vec<GrantTo>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct GrantFrom {
    #[serde(default)]
    pub(crate) group: String,
    pub(crate) kind: String,
    pub(crate) namespace: String,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct GrantTo {
    #[serde(default)]
    pub(crate) group: String,
    pub(crate) kind: String,
    pub(crate) name: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BackendTlsPolicySpec {
    #[serde(default)]
    pub(crate) target_refs: Vec<PolicyTarget>,
    pub(crate) validation: BackendTlsValidation,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PolicyTarget {
    #[serde(default)]
    pub(crate) group: String,
    pub(crate) kind: String,
    pub(crate) name: String,
    /// The targeted section: a port of a Service, a listener of a Gateway or a rule of a route.
    pub(crate) section_name: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BackendTlsValidation {
    #[serde(default)]
    pub(crate) ca_certificate_refs: Vec<ObjectReference>,
    #[serde(rename = "wellKnownCACertificates")]
    pub(crate) well_known: Option<String>,
    pub(crate) hostname: String,
    #[serde(default)]
    pub(crate) subject_alt_names: Vec<Lenient<SubjectAltName>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct SubjectAltName {
    pub(crate) r#type: String,
    pub(crate) hostname: String,
    pub(crate) uri: String,
}
