//! Observes concurrency slots and bans through requests alone.

use std::net::SocketAddr;

use tokio::time::timeout;

use super::raw_connection::{RawConnection, WEBSOCKET_HEADERS};
use crate::DEADLINE;

/// The YAML fields of the rule that [`trigger_ban`] uses. A request without a cost is denied only if the client is already
/// banned, so the probe in [`is_banned`] cannot cause a ban.
pub const BAN_RULE: &str =
    "windows: 1000000/year, hits: {request_header: x-cost}, ban: {after: 1/year, for: 24h}";

/// Returns a configuration with a route and a per-client rule for each pair of a name and extra YAML fields.
#[must_use]
pub fn config_yaml_with_rules(rules: &[(&str, &str)]) -> String {
    let (routes, rules): (String, String) = rules
        .iter()
        .map(|(name, keys)| route_and_rule_yaml(name, keys))
        .unzip();
    format!("routes:\n{routes}rules:\n{rules}")
}

/// Returns the YAML list items for the route `/name` and for its rule.
pub(crate) fn route_and_rule_yaml(name: &str, keys: &str) -> (String, String) {
    (
        format!("- {{name: {name}, path_prefix: /{name}, upstream: default}}\n"),
        format!("- {{name: {name}, by: 'header:x-client', route: {name}, {keys}}}\n"),
    )
}

/// Sends one request on a new connection, and returns its status with the connection.
///
/// # Errors
/// There is no response.
pub async fn send_request(
    node: SocketAddr,
    route: &str,
    identity: &str,
    headers: &str,
) -> Result<(u16, RawConnection), String> {
    let exchange = async {
        let mut connection = RawConnection::open(node).await?;
        Ok((connection.get(route, identity, headers).await?, connection))
    };
    let result: std::io::Result<_> = timeout(DEADLINE, exchange)
        .await
        .unwrap_or_else(|late| Err(late.into()));
    result.map_err(|error| format!("/{route} at {node}: {error}"))
}

/// Tries to open `attempts` WebSockets on `nodes` in turn, and returns those that were admitted.
///
/// # Errors
/// A request is neither upgraded nor denied.
pub async fn take_concurrency_slots(
    nodes: &[SocketAddr],
    route: &str,
    identity: &str,
    attempts: usize,
) -> Result<Vec<RawConnection>, String> {
    let mut sockets = Vec::new();
    for &node in nodes.iter().cycle().take(attempts) {
        match send_request(node, route, identity, WEBSOCKET_HEADERS).await? {
            (101, socket) => sockets.push(socket),
            (429, _) => {}
            (status, _) => return Err(format!("/{route} at {node}: status {status}")),
        }
    }
    Ok(sockets)
}

/// Takes all free slots, and returns them if there are exactly `expected`.
///
/// # Errors
/// There are more or fewer.
pub async fn take_exact_slots(
    nodes: &[SocketAddr],
    route: &str,
    identity: &str,
    expected: usize,
) -> Result<Vec<RawConnection>, String> {
    let sockets = take_concurrency_slots(nodes, route, identity, expected + nodes.len()).await?;
    if sockets.len() == expected {
        Ok(sockets)
    } else {
        Err(format!("{} slots are free, not {expected}", sockets.len()))
    }
}

/// Triggers a ban of the client `identity` under [`BAN_RULE`]. The client must already have sent a request to `node`.
///
/// # Errors
/// The request that exceeds the limit is not denied.
pub async fn trigger_ban(node: SocketAddr, route: &str, identity: &str) -> Result<(), String> {
    match send_request(node, route, identity, "x-cost: 1000000\r\n").await? {
        (429, _) => Ok(()),
        (status, _) => Err(format!("/{route} at {node}: status {status} over the limit")),
    }
}

/// Returns whether `node` has banned `identity` under [`BAN_RULE`].
///
/// # Errors
/// The request is neither admitted nor denied.
pub async fn is_banned(node: SocketAddr, route: &str, identity: &str) -> Result<bool, String> {
    match send_request(node, route, identity, "").await? {
        (status @ (200 | 429), _) => Ok(status == 429),
        (status, _) => Err(format!("/{route} at {node}: status {status}")),
    }
}

/// Checks that all `nodes` have banned `identity`.
///
/// # Errors
/// One of them admits it.
pub async fn check_banned_on_all(nodes: &[SocketAddr], route: &str, identity: &str) -> Result<(), String> {
    for &node in nodes {
        if !is_banned(node, route, identity).await? {
            return Err(format!("{node} admits {identity}"));
        }
    }
    Ok(())
}
