//! Translates between the names of clients and their keys, and evaluates selectors for a name. Does no I/O.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use weir_admin::TierSelection;
use weir_auth::Consumer;
use weir_config::request::routing::normalize_host;
use weir_config::{ClientAttributes, Config, RuleSelector};
use weir_core::clients::{has_non_client_key, parent_rule_name};
use weir_core::{
    ClientName, CountBy, Identity, IdentityHasher, KeyHash, KeyPart, MissingKeyPolicy, PartOrder, Rule,
    Selector,
};
use weir_proxy::body_field::Folding;

/// Calls `visit` with each identity that `name` can stand for under `rule`, the most likely first.
pub(crate) fn for_each_identity(
    config: &Config,
    rule: &Rule,
    name: &str,
    order: PartOrder,
    visit: impl FnMut(&Identity<'_>),
) {
    for_each_folded_identity(config, rule, name, (order, folding_of(config, rule)), visit);
}

/// Returns the folding of the body fields in the keys of `rule`.
pub(super) fn folding_of(config: &Config, rule: &Rule) -> Folding {
    let definition = config.rule(&rule.name);
    definition.map_or(Folding::Text, |it| Folding::of_keys(it, &config.limits.rules))
}

/// Like [`for_each_identity`], with any `folding`.
pub(super) fn for_each_folded_identity(
    config: &Config,
    rule: &Rule,
    name: &str,
    (order, folding): (PartOrder, Folding),
    mut visit: impl FnMut(&Identity<'_>),
) {
    if rule.count_by == CountBy::Descriptor {
        let entries = ClientName::new(name).descriptor_entries();
        let entries = Vec::from_iter(entries.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let identity = Identity::Descriptor(&entries);
        if !entries.is_empty() && identity.to_string() == name {
            visit(&identity);
        }
        return;
    }
    let parts = rule.count_by.key_parts();
    // The limiter keeps its rule if a reload changes only the order of the parts.
    let configured = config
        .rule(&rule.name)
        .map(|it| &it.count_by)
        .filter(|it| **it == rule.count_by);
    let texts = configured
        .unwrap_or(&rule.count_by)
        .split_name(name, order)
        .unwrap_or_default();
    let texts: Vec<_> = parts
        .iter()
        .zip(texts)
        .map(|(part, text)| match part {
            KeyPart::Body(_) => folding.fold(text).ok().map(Into::into),
            KeyPart::CountBy(CountBy::Header(header))
                if header == "host" && parse_address(text).is_none() =>
            {
                Some(normalize_host(text))
            }
            _ => config.normalize_key_value(part, text),
        })
        .collect();
    let mut combinations = vec![Vec::new()];
    for (part, text) in parts.iter().zip(&texts) {
        let candidates = text.as_ref().map(|text| candidates(config, rule, part, text));
        let candidates = candidates.unwrap_or_default();
        let longer = |start: &Vec<_>| {
            let extended = candidates.iter().map(|it| [&start[..], &[*it]].concat());
            extended.collect::<Vec<_>>()
        };
        combinations = combinations.iter().flat_map(longer).collect();
    }
    for combination in combinations.iter().filter(|it| it.len() == parts.len()) {
        match combination.as_slice() {
            [one] => visit(one),
            several => visit(&Identity::Several(several)),
        }
    }
}

/// Returns the identities that the normalized `text` can stand for, the most likely first.
fn candidates<'a>(config: &'a Config, rule: &Rule, part: &KeyPart, text: &'a str) -> Vec<Identity<'a>> {
    let prefixes = rule.prefixes(config.limits.ip_prefixes);
    let address = parse_address(text).map(|it| prefixes.identity(it));
    let mut identities = match part {
        KeyPart::CountBy(CountBy::Ip) => Vec::from_iter(address),
        KeyPart::CountBy(CountBy::Credential) => {
            let all = find_consumer(config, text).into_iter().flat_map(credentials);
            all.filter(|it| !ClientName::new(text).has_credential() || it.to_string() == text)
                .collect()
        }
        KeyPart::CountBy(CountBy::Route | CountBy::Upstream | CountBy::Consumer) => {
            let name = text.strip_prefix(&format!("{part} ")).unwrap_or(text);
            Vec::from_iter(part.identity(name.as_bytes(), prefixes))
        }
        _ => Vec::from_iter(part.identity(text.as_bytes(), prefixes)),
    };
    // A request without a value is counted by its address.
    if let Some(address) = address.filter(|_| part.may_be_missing() && rule.missing != MissingKeyPolicy::Deny)
    {
        let is_likely = matches!(
            part,
            KeyPart::CountBy(CountBy::Consumer | CountBy::Claim(_))
                | KeyPart::ConsumerGroup
                | KeyPart::ClientCert
                | KeyPart::LlmModel
        );
        identities.insert(if is_likely { 0 } else { identities.len() }, address);
    }
    identities
}

/// Parses an IP address. Also accepts the network notation in which `weir limits top` shows client addresses.
pub(super) fn parse_address(text: &str) -> Option<IpAddr> {
    text.split('/').next()?.parse().ok()
}

pub(super) fn find_consumer<'c>(config: &'c Config, text: &str) -> Option<&'c Consumer> {
    let name = ClientName::new(text).consumer();
    config.consumers.iter().find(|consumer| consumer.name == name)
}

/// Returns the group under which requests of the consumer `name` are counted, if `rule` counts only by group.
pub(crate) fn consumer_group_of<'c>(config: &'c Config, rule: &Rule, name: &str) -> Option<&'c str> {
    let consumer =
        find_consumer(config, name).filter(|_| rule.count_by.key_parts() == [KeyPart::ConsumerGroup])?;
    let is_listed = |group: &&String| rule.only.contains(&Selector::Group((*group).clone()));
    let groups = &consumer.groups;
    let listed = groups.iter().find(is_listed);
    listed.or(groups.first()).map(String::as_str)
}

fn credentials(consumer: &Consumer) -> impl Iterator<Item = Identity<'_>> {
    let credentials = consumer.credentials.iter();
    credentials.map(|it| Identity::Credential(it.hash.bytes(), &consumer.name))
}

/// Returns the names of those `keys` that stand for a consumer, credential, group, route or upstream of `config`.
pub(crate) fn configured_names_by_key(config: &Config, keys: &HashSet<KeyHash>) -> HashMap<KeyHash, String> {
    let rules = config.limits.rules.iter();
    let counted: HashSet<_> = rules.map(|rule| rule.count_by.key_parts()).collect();
    let counts = |part: KeyPart| counted.contains(&vec![part]);
    let of_consumers = |part| if counts(part) { &config.consumers[..] } else { &[] }.iter();
    let names = &config.counter_names;
    let consumers = of_consumers(KeyPart::CountBy(CountBy::Consumer)).map(|it| Identity::Consumer(&it.name));
    let credentials = of_consumers(KeyPart::CountBy(CountBy::Credential)).flat_map(credentials);
    let groups = of_consumers(KeyPart::ConsumerGroup).flat_map(|it| &it.groups);
    let groups = groups.map(|it| Identity::Header(it.as_bytes()));
    let routes = config.routes.iter();
    let routes = routes.map(|it| Identity::Route(names.route_counter_key(&it.name)));
    let upstreams = config.upstreams.iter();
    let upstreams = upstreams.map(|it| Identity::Upstream(names.upstream_counter_key(&it.name)));
    let all = consumers.chain(credentials).chain(groups);
    let all = all.chain(routes).chain(upstreams).chain([Identity::All]);
    let hasher = IdentityHasher::new(config.identity_key());
    let bytes_max = config.limits.name_bytes;
    let hashed = all.map(|it| (hasher.hash(&it), it));
    let wanted = hashed.filter(|(key, _)| bytes_max > 0 && keys.contains(key));
    wanted.map(|(key, it)| (key, it.printable(bytes_max))).collect()
}

/// Evaluates the selectors of `rule` and of its tiers for the client `name`, and returns which of them apply.
pub(crate) fn select_tier(config: &Config, rule: &Rule, name: &str) -> TierSelection {
    let parts = rule.count_by.key_parts();
    let has = |part: CountBy| parts.contains(&KeyPart::CountBy(part));
    let is_shared = has_non_client_key(rule);
    let by_consumer = has(CountBy::Consumer) || has(CountBy::Credential) || is_shared;
    // The name of a combined key is not a client of a rule with one part. In other names, a value may contain the separator.
    let part_count = if is_shared || parts.len() > 1 {
        usize::MAX
    } else {
        1
    };
    let mut texts = ClientName::new(name).parts_up_to(part_count);
    let address = texts.clone().find_map(|text| text.parse().ok());
    let consumer = by_consumer.then(|| texts.find_map(|text| find_consumer(config, text)));
    let client = ClientAttributes {
        address: address.filter(|_| has(CountBy::Ip) || is_shared),
        consumer: consumer.flatten(),
    };
    // The rate limit service accepts any client name, so names cannot be validated while it is enabled.
    let is_checked = config.ratelimit.listen.is_none() && parse_address(name).is_none();
    let selected = config.select(parent_rule_name(rule), |selector| client.matches(selector));
    let tiers = selected.tiers.iter().map(|tier| tier.name.clone());
    // A hidden rule of the rate limit service has no definition.
    let hidden = config.rule(&rule.name).is_none().then(|| rule.name.clone());
    TierSelection {
        tiers: tiers.chain(hidden).collect(),
        is_by_model: (selected.tiers.iter().flat_map(|tier| &tier.only))
            .any(|it| matches!(it, RuleSelector::LlmModel(_))),
        rejected_by: selected.rejected_by.map(str::to_owned),
        is_client_configured: match parts.as_slice() {
            [KeyPart::CountBy(CountBy::Consumer)] => Some(client.consumer.is_some()),
            [KeyPart::ConsumerGroup] => {
                let mut groups = config.consumers.iter().flat_map(|it| &it.groups);
                Some(groups.any(|group| group == name))
            }
            _ => None,
        }
        .filter(|is_configured| *is_configured || is_checked),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_separator_in_another_value_does_not_hide_the_consumer() {
        let yaml = "upstreams: [{name: up, targets: [http://h:1]}]\nconsumers: [{name: alice, groups: paid}]\n\
            routes: [{name: home, upstream: up, auth: on}]\nnode_id: a\n\
            rules: [{name: r, by: 'header:x-app+consumer', windows: 5/minute, \
            overrides: [{name: paid, for: 'group:paid', windows: 9/minute}]}]";
        let config = Config::from_yaml("test", yaml).unwrap();
        let tiers = |name| select_tier(&config, config.rule("r").unwrap(), name).tiers;
        assert_eq!(tiers("a + b + alice"), tiers("a + alice"));
        assert_ne!(tiers("a + b + alice"), tiers("a + b + bob"));
    }

    #[test]
    fn a_combined_name_is_not_a_consumer() {
        let yaml = "upstreams: [{name: up, targets: [http://h:1]}]\nconsumers: [{name: alice}]\n\
            routes: [{name: home, upstream: up, auth: on}]\nrules: [{name: r, by: consumer, windows: 5/minute}]\nnode_id: a";
        let config = Config::from_yaml("test", yaml).unwrap();
        let is_configured = |name| select_tier(&config, &config.limits.rules[0], name).is_client_configured;
        assert_eq!(
            ["alice", "alice + 192.0.2.7"].map(is_configured),
            [Some(true), Some(false)]
        );
    }
}
