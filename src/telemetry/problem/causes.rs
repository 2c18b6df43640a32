//! Chooses the remedy for problems that have several causes. Does no I/O.
//!
//! Nodes of every version publish these causes only as error texts, so the beginning of the text identifies the cause.

/// Returns the remedy for a reload that failed with the error `why`.
pub(super) fn reload_remedy(why: &str) -> &'static str {
    if why.starts_with("changing `") {
        "restart the node to apply the file, or undo that change and reload (SIGHUP)"
    } else if why.starts_with("cannot listen on ") {
        "free that address or change `listen`, and reload (SIGHUP) before any node restarts"
    } else if why.starts_with("rule `") && why.contains("` has a runtime change (") {
        "run `weir limits unset RULE`, and reload (SIGHUP)"
    } else if why.contains(" changes in place at every poll") {
        "write a new file and rename it to that name; Weir then loads it"
    } else {
        "fix the configuration and reload before any node restarts; the node's log lists all errors"
    }
}

/// Returns the remedy for an upstream that fails with the error `why`.
pub(super) fn upstream_remedy(why: &str) -> String {
    if why.starts_with("the host name ") {
        return "restore the name's DNS record, or remove it from the upstream's `targets` and reload"
            .to_owned();
    }
    let action = if why.starts_with("DNS resolution failed") {
        "create or repair the name's DNS record, or correct the upstream's `targets` or `dns.servers` and reload"
    } else if why.starts_with("TLS handshake failed") {
        "correct the endpoints' certificates, or the upstream's `tls` settings or the scheme of its `targets` and reload"
    } else if why.starts_with("response timeout") {
        "find out why its endpoints answer slowly, or raise the `response_timeout` of the upstream or route and reload"
    } else if why.starts_with("total request timeout") {
        "find out why its endpoints answer slowly, or raise the `total_timeout` of the upstream or route and reload"
    } else if why.starts_with("no connection available") {
        "add endpoints, or raise the upstream's `connections_max` and reload"
    } else if why.starts_with("insufficient local resources") {
        "raise this node's limit of open files and restart it, or widen its range of local ports"
    } else if why.starts_with("the authentication service ") {
        "repair the service, or correct the route's `external_auth` and reload"
    } else {
        "start its endpoints and allow connections to them, or correct its `targets` or `protocol` and reload"
    };
    format!(
        "{action}; this finding clears when a request gets a response, or after a minute without requests"
    )
}
