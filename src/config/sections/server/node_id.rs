//! The setting `node_id`: this node's name.

use serde_json::json;
use weir_rules::NodeId;

use crate::diagnostics::error::{ErrorCollector, Location, Origin};
use crate::model::surroundings::HostInfo;
use crate::schema::forms::NODE_NAME;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, key};
use crate::schema::values::ValueType::Text;
use crate::text::scalars::{BadValue, fail, sanitize_for_message};

pub(crate) static NODE_ID: Setting<NodeId> = key("node_id", Text(&NODE_NAME))
    .doc("Unique node ID. Keep it stable across restarts.")
    .default_doc("`POD_NAME` or hostname")
    .flag("--node-id", "NAME")
    .help("Node ID, unique in the cluster: 1 to 64 letters, digits, `-`, `_`, `.`")
    .to_json(|config| json!(config.node_id.as_str()))
    .needs_restart()
    .parse_with(parse_node_id);

/// Reads `node_id`, falling back to `POD_NAME` and then to the hostname.
pub(crate) fn read(
    root: &mut Section<'_>,
    surroundings: &HostInfo,
    report: &ErrorCollector,
) -> Option<NodeId> {
    if root.has("node_id") {
        return root.read_optional(&NODE_ID);
    }
    root.allow_key("node_id");
    let pod = surroundings.pod_name.as_deref();
    let host = surroundings.host_name.as_deref();
    let fallback = pod
        .map(|name| (name, Origin::Variable("POD_NAME".into())))
        .or(host.map(|name| (name, Origin::HostName)));
    let Some((text, origin)) = fallback else {
        root.require("node_id", "set a node ID with --node-id");
        return None;
    };
    let path = "node_id".into();
    let at = Location { origin, path };
    let report_invalid = |wrong: BadValue| report.error(&at, wrong.problem, "set a node ID with --node-id");
    NODE_ID.parse(text).map_err(report_invalid).ok()
}

fn parse_node_id(text: &str) -> Result<NodeId, BadValue> {
    text.parse()
        .or_else(|error| fail(format!("`{}`: {error}", sanitize_for_message(text)), ""))
}
