//! Detects a request on a TLS connection that was opened for another listener of a Gateway (RFC 9110 §7.4, GEP-3567).

use std::collections::BTreeSet;

use weir_config::Config;
use weir_config::request::routing::normalize_host;

/// Returns whether `server_name` (SNI) and `host` select different Gateway listeners on the port of `listener`.
pub(crate) fn is_misdirected(config: &Config, listener: usize, server_name: &str, host: &str) -> bool {
    let name = config.listen.get(listener).and_then(|one| one.name.as_ref());
    let Some(hostnames) = name.and_then(|name| config.extensions.listener_hostnames.get(name)) else {
        return false;
    };
    let host = normalize_host(host);
    if host == server_name {
        return false;
    }
    let selected =
        most_specific(hostnames, &normalize_host(server_name)).zip(most_specific(hostnames, &host));
    selected.is_some_and(|(by_server_name, by_host)| by_server_name != by_host)
}

/// Returns the element of `hostnames` that is equal to `host`, or else the longest wildcard that matches it.
fn most_specific<'h>(hostnames: &'h BTreeSet<String>, host: &str) -> Option<&'h String> {
    hostnames.get(host).or_else(|| {
        // `*` sorts before all characters of a hostname.
        let wildcards = hostnames.iter().take_while(|name| name.starts_with('*'));
        let matching = wildcards.filter(|name| host.ends_with(name.trim_start_matches('*')));
        matching.max_by_key(|name| name.len())
    })
}
