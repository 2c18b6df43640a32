//! Parses the parameters of `/v1/denials` and `/v1/peaks`, and asks all nodes for their history.

use std::collections::BTreeSet;
use std::time::Duration;

use weir_core::UnixMillis;
use weir_core::clients::{SurveyExtension, SurveyQuery};
use weir_node::history::{HistoryQuery, RETENTION};

use crate::node::require_client_admin;
use crate::views::NodeState;
use crate::{AdminError, Node};

/// The longest value of a parameter. Some are sent to every peer.
const VALUE_BYTES_MAX: usize = 4_096;
const ROWS_DEFAULT: usize = 20;
const ROWS_MAX: u64 = 1_000;
/// The most nodes that a note names. An autoscaler can remove hundreds in a day.
const NOTE_NODES_MAX: usize = 10;
/// The releases that keep no denials or peaks.
const VERSIONS_WITHOUT_RECORDS: [&str; 5] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0"];

/// The parameters of a request.
pub(crate) struct HistoryParams {
    pub(crate) rule: Option<String>,
    pub(crate) client: Option<String>,
    pub(crate) request: Option<String>,
    pub(crate) duration: Duration,
    pub(crate) rows_max: usize,
}

/// The replies of all nodes that answered, by node ID.
pub(super) struct Replies<T> {
    pub(super) answers: Vec<(String, T)>,
    /// The members that did not answer, and the former members whose records are lost.
    pub(super) missing: BTreeSet<String>,
    /// The number of current members.
    pub(super) member_count: usize,
}

impl Default for HistoryParams {
    fn default() -> Self {
        Self {
            rule: None,
            client: None,
            request: None,
            duration: RETENTION,
            rows_max: ROWS_DEFAULT,
        }
    }
}

impl HistoryParams {
    /// Parses a `query` that may have the `allowed` parameters.
    pub(super) fn parse(query: &str, allowed: &[&str]) -> Result<Self, AdminError> {
        let mut params = Self::default();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            let number = |max: u64| {
                let number = value.parse::<u64>().ok().filter(|it| (1..=max).contains(it));
                number.ok_or_else(|| AdminError::Invalid(format!("`{name}` must be between 1 and {max}")))
            };
            let text = || match value.len() {
                1..=VALUE_BYTES_MAX => Ok(Some(value.to_string())),
                _ => Err(AdminError::Invalid(format!(
                    "`{name}` must have 1 to {VALUE_BYTES_MAX} bytes"
                ))),
            };
            match allowed.iter().copied().find(|it| *it == name) {
                Some("rule") => params.rule = text()?,
                Some("client") => params.client = text()?,
                Some("request") => params.request = text()?,
                Some("seconds") => params.duration = Duration::from_secs(number(RETENTION.as_secs())?),
                Some("limit") => params.rows_max = number(ROWS_MAX)? as usize,
                _ => {
                    let allowed = allowed.join("`, `");
                    let message = format!("unknown parameter `{name}`: supported parameters are `{allowed}`");
                    return Err(AdminError::Invalid(message));
                }
            }
        }
        Ok(params)
    }
}

/// Sends `query` to this node and its peers, and reads their replies with `decode`. The query covers the time from `start`.
pub(super) async fn ask_all_nodes<T>(
    node: &dyn Node,
    query: &HistoryQuery,
    start: UnixMillis,
    search_term_hashes: Vec<u128>,
    decode: fn(&SurveyExtension) -> Option<T>,
) -> Result<Replies<T>, AdminError> {
    let admin = require_client_admin(node)?;
    let question = SurveyQuery {
        search_term_hashes,
        extension: SurveyExtension::new(query),
        ..SurveyQuery::default()
    };
    let (local, peers) = tokio::join!(admin.query_self(question.clone()), admin.query_peers(question));
    let members = node.peers();
    // A node that has shut down is missing only if it served during the time of the query.
    let peer_views = members.peers.into_iter();
    let leaving = peer_views.filter(|it| it.state == NodeState::Leaving);
    let unasked = leaving.map(|it| it.node_id).chain(admin.unreachable_peers());
    let mut replies = Replies {
        answers: Vec::new(),
        missing: unasked.collect(),
        member_count: 0,
    };
    let peers = peers
        .into_iter()
        .map(|(replica, reply)| (replica.node.to_string(), reply));
    for (id, reply) in peers.chain([(members.this.node.node_id, Some(local))]) {
        if let Some(answer) = reply.and_then(|it| decode(&it.extension)) {
            replies.missing.remove(&id);
            replies.answers.push((id, answer));
        } else {
            replies.missing.insert(id);
        }
    }
    replies.member_count = replies.answers.len() + replies.missing.len();
    let answered: BTreeSet<_> = replies.answers.iter().map(|(id, _)| id).collect();
    let known = admin.nodes_since(start).into_iter();
    replies.missing.extend(known.filter(|id| !answered.contains(id)));
    Ok(replies)
}

/// Returns the note about `missing` nodes, if there are any.
pub(super) fn missing_nodes_note(node: &dyn Node, missing: &BTreeSet<String>) -> Option<String> {
    let peers = node.peers().peers.into_iter();
    let mut versions = peers
        .filter(|it| missing.contains(&it.node_id))
        .filter_map(|it| it.version);
    let causes = match versions.any(|it| VERSIONS_WITHOUT_RECORDS.contains(&it.as_str())) {
        true => "stopped, unreachable, or Weir 0.5.0 or older",
        false => "stopped or unreachable",
    };
    let mut nodes = Vec::from_iter(missing.iter().take(NOTE_NODES_MAX).map(String::as_str)).join(", ");
    if missing.len() > NOTE_NODES_MAX {
        nodes += &format!(" and {} more", missing.len() - NOTE_NODES_MAX);
    }
    (!missing.is_empty()).then(|| format!("No records from {nodes}: {causes}."))
}
