//! Reads and serializes `consumers` and `consumer_groups`.

use serde_json::{Map, Value, json};
use weir_auth::{Consumer, Credential, CredentialHash, CredentialKind, KeyExpiries};

use super::values::{NAME_BYTES_MAX, credential, parse_consumer_name, parse_group_name};
use super::{api_keys, issuers};
use crate::diagnostics::error::ErrorCollector;
use crate::schema::forms::REDACTED;
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::names::{FirstUseLocations, NameRegistry, check_unique, describe_location};
use crate::text::scalars::sanitize_for_message;

/// The maximum number of consumers. A node reads them all at once, and searches them by key.
const CONSUMERS_MAX: usize = crate::maxima::CONSUMERS_MAX;

/// Reads the groups and the consumers, and records their names in `names`.
pub(crate) fn read_groups_and_consumers(
    root: &mut Section<'_>,
    names: &mut NameRegistry,
    report: &ErrorCollector,
) -> (Vec<String>, Vec<Consumer>) {
    let groups = root.values("consumer_groups", parse_group_name);
    let is_declared = groups.is_some();
    let groups = groups.map_or(Vec::new(), |list| list.value);
    for group in &groups {
        check_unique(&mut names.groups, &group.value, &group.at, "group", report);
    }
    let sections = root.sections_up_to("consumers", CONSUMERS_MAX);
    let mut used = UsedCredentials::default();
    used.credentials.reserve(sections.len());
    names.consumers.reserve(sections.len());
    let mut consumers = Vec::with_capacity(sections.len());
    for section in sections {
        let consumer = read_consumer(section, names, is_declared, &mut used, report);
        // Cloning drops the spare capacity of the consumer's vectors.
        consumers.extend(consumer.iter().cloned());
    }
    (groups.into_iter().map(|found| found.value).collect(), consumers)
}

/// The credentials and issuers that already belong to a consumer, for detecting duplicates.
#[derive(Default)]
struct UsedCredentials {
    credentials: FirstUseLocations<CredentialHash>,
    issuers: FirstUseLocations<String>,
}

fn read_consumer(
    mut section: Section<'_>,
    names: &mut NameRegistry,
    groups_declared: bool,
    used: &mut UsedCredentials,
    report: &ErrorCollector,
) -> Option<Consumer> {
    section.require("name", "set a unique name");
    let name = section.value("name", parse_consumer_name);
    let mut text = |key| section.optional_value(key, parse_consumer_name);
    let (id, custom_id) = (text("id"), text("custom_id"));
    let groups = section.read_spanned_list("groups", parse_group_name);
    for group in &groups {
        if names.groups.contains_key(&group.value) {
            continue;
        }
        if groups_declared {
            names.group_refs.push(group.clone());
        } else {
            let first_use = describe_location(&group.at);
            names.groups.insert(group.value.clone(), first_use);
        }
    }
    let keys = api_keys::read(&mut section, &mut names.extensions.key_expiries);
    let mut all: Vec<(CredentialKind, Spanned<CredentialHash>)> =
        keys.into_iter().map(|key| (CredentialKind::Key, key)).collect();
    let mut basic = section.section("basic");
    for username in basic.keys() {
        if username.is_empty() || username.contains(':') || username.len() > NAME_BYTES_MAX {
            let problem = format!("invalid username `{}`", sanitize_for_message(username));
            basic.reject(username, problem, "use 1 to 128 bytes without `:`");
        }
        let hash = basic.value(username, |text| credential(text, Some(username)));
        all.extend(hash.map(|hash| (CredentialKind::Basic(username.to_owned()), hash)));
    }
    basic.finish();
    let issuers = issuers::read(&mut section, &mut used.issuers, report);
    section.finish();
    let mut credentials = Vec::new();
    for (kind, hash) in all {
        if let Some(first) = used.credentials.insert(hash.value, describe_location(&hash.at)) {
            let problem = format!("duplicate credential, first used by {first}");
            let remedy = "create a separate credential for each consumer with `weir keygen api-key`";
            report.error(&hash.at, problem, remedy);
        }
        credentials.push(Credential {
            kind,
            hash: hash.value,
        });
    }
    let name = name?;
    check_unique(&mut names.consumers, &name.value, &name.at, "consumer", report);
    Some(Consumer {
        name: name.value,
        id,
        custom_id,
        groups: groups.into_iter().map(|found| found.value).collect(),
        credentials,
        issuers,
    })
}

/// Serializes the consumers in the format of the file. Returns null if there are none.
pub(crate) fn all_to_json(consumers: &[Consumer], expiries: &KeyExpiries) -> Value {
    match consumers {
        [] => Value::Null,
        some => some.iter().map(|one| to_json(one, expiries)).collect(),
    }
}

fn to_json(consumer: &Consumer, expiries: &KeyExpiries) -> Value {
    let credentials = consumer.credentials.iter();
    let basic = credentials.filter_map(|credential| match &credential.kind {
        CredentialKind::Basic(username) => Some((username.clone(), REDACTED.into())),
        CredentialKind::Key => None,
    });
    json!({
        "name": consumer.name,
        "id": consumer.id,
        "custom_id": consumer.custom_id,
        "groups": consumer.groups,
        "keys": api_keys::to_json(consumer, expiries),
        "basic": basic.collect::<Map<_, _>>(),
        "tokens": issuers::to_json(&consumer.issuers),
    })
}
