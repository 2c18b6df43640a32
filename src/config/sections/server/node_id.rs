//! The setting `node_id`: this node's name.

use serde_json::json;
use weir_rules::NodeId;

use crate::diagnostics::error::{At, Origin, Report};
use crate::model::surroundings::Surroundings;
use crate::schema::forms::NODE_NAME;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, key};
use crate::schema::values::Values::Text;
use crate::text::scalars::{Wrong, shown, wrong};

pub(crate) static NODE_ID: Setting<NodeId> = key("node_id", Text(&NODE_NAME))
    .means("Unique node ID. Keep it stable across restarts.")
    .or_else("`POD_NAME` or hostname")
    .flag("--node-id", "NAME")
    .help("Node ID, unique in the cluster: 1 to 64 letters, digits, `-`, `_`, `.`")
    .value(|config| json!(config.node_id.as_str()))
    .until_restart()
    .read_by(node_id);

/// Reads it, or takes it from the surroundings.
pub(crate) fn read(root: &mut Section<'_>, surroundings: &Surroundings, report: &Report) -> Option<NodeId> {
    if root.has("node_id") {
        return root.optional(&NODE_ID);
    }
    root.expect_key("node_id");
    let pod = surroundings.pod_name.as_deref();
    let host = surroundings.host_name.as_deref();
    let fallback = pod
        .map(|name| (name, Origin::Variable("POD_NAME".into())))
        .or(host.map(|name| (name, Origin::HostName)));
    let Some((text, origin)) = fallback else {
        root.require("node_id", "set a node ID with --node-id");
        return None;
    };
    let key = "node_id".into();
    NODE_ID
        .parse(text)
        .map_err(|Wrong { problem, .. }| {
            report.wrong(&At { origin, key }, problem, "set a node ID with --node-id");
        })
        .ok()
}

fn node_id(text: &str) -> Result<NodeId, Wrong> {
    text.parse()
        .or_else(|error| wrong(format!("`{}`: {error}", shown(text)), ""))
}
