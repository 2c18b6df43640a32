//! Recognizes address lists and rate limit rules that can never reject a request. Such settings must not affect routing.

use ipnet::IpNet;
use weir_config::document::Item;

use crate::document::{text_at, texts_at};

/// Whether `ranges` are valid, and contain every IPv4 and IPv6 address.
pub(crate) fn covers_all_ip_addresses<'t>(ranges: impl IntoIterator<Item = &'t str>) -> bool {
    let address = |text: &str| text.parse::<std::net::IpAddr>().ok().map(IpNet::from);
    let parse = |text: &str| weir_rules::parse_cidr(text).or_else(|| address(text));
    let networks: Option<Vec<IpNet>> = ranges.into_iter().map(parse).collect();
    let merged = IpNet::aggregate(&networks.unwrap_or_default());
    merged.iter().filter(|network| network.prefix_len() == 0).count() == 2
}

/// Whether an `ip_restriction` section can reject a client.
pub(crate) fn restricts_client_ips(section: &Item) -> bool {
    section.get("deny").is_some() || !covers_all_ip_addresses(texts_at(section, "allow"))
}

/// Whether a rate limit rule can reject a request.
pub(crate) fn is_enforcing(rule: &Item) -> bool {
    !is_shadow_rule(rule)
        && (rule.get("deny").is_some() || !covers_all_ip_addresses(texts_at(rule, "exempt")))
}

/// Whether a rate limit rule is a dry run, which does not even enforce its `deny` list.
pub(crate) fn is_shadow_rule(rule: &Item) -> bool {
    text_at(rule, "shadow") == Some("true")
}
