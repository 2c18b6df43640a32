//! The request headers that rules read.

use http::HeaderName;
use weir_rules::{CountBy, Rule, Who};

/// Returns the headers by which `rule` selects, counts or charges requests, each with the key that names it.
#[doc(hidden)]
pub fn headers_of_rule(rule: &Rule) -> impl Iterator<Item = (&'static str, &HeaderName)> {
    let counted = rule.count_by.parts().iter().filter_map(|part| match part {
        CountBy::Header(name) => Some(("by", name)),
        _ => None,
    });
    let own = if rule.overrides.is_some() {
        "overrides"
    } else {
        "for"
    };
    let lists = [
        (own, &rule.only),
        ("for", &rule.within),
        ("exempt", &rule.exempt),
        ("deny", &rule.deny),
    ];
    let selecting = lists
        .into_iter()
        .flat_map(|(key, clients)| headers_of_clients(clients).map(move |name| (key, name)));
    let cost = rule.options.hits.request_header.iter();
    counted.chain(selecting).chain(cost.map(|name| ("hits", name)))
}

/// Returns the headers by which `clients` are recognized.
#[doc(hidden)]
pub fn headers_of_clients(clients: &[Who]) -> impl Iterator<Item = &HeaderName> {
    clients.iter().filter_map(|who| match who {
        Who::Header(name, _) => Some(name),
        _ => None,
    })
}
