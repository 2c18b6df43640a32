//! The keys `for`, `exempt`, `deny` and `one_of` of a rule, and the global `exempt` and `deny` lists.

use std::collections::BTreeMap;

use weir_rules::{RuleError, Selector};

use crate::diagnostics::error::ErrorCollector;
use crate::model::limits::{LimitsConfig, RuleFiles};
use crate::model::rules::address_file::AddressFile;
use crate::model::rules::selector::RuleSelector;
use crate::request::path::EscapedSlashes;
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::names::NameRegistry;
use crate::sections::routes::values::exact_path_parser;
use crate::sections::syntax::parse_file_path;
use crate::text::scalars::{BadValue, fail, parse_name, sanitize_for_message};

/// The maximum length of a selector in bytes. It leaves room for a token as the value of a header selector.
const SELECTOR_BYTES_MAX: usize = 1024;

/// The selector lists and the `one_of` group of a rule.
pub(crate) struct SelectorLists {
    pub(crate) applies_to: Vec<RuleSelector>,
    pub(crate) exempt: Vec<RuleSelector>,
    pub(crate) deny: Vec<RuleSelector>,
    pub(crate) exclusive_group: Option<String>,
}

/// The selectors in `limits.exempt` and `limits.deny`, which apply to all rules.
#[derive(Default)]
pub(crate) struct GlobalSelectors {
    pub(crate) exempt: Vec<Spanned<Selector>>,
    pub(crate) deny: Vec<Spanned<Selector>>,
}

/// Reads the selector lists and the `one_of` group of a rule.
pub(crate) fn read(
    section: &mut Section<'_>,
    names: &mut NameRegistry,
    report: &ErrorCollector,
) -> SelectorLists {
    let [(only, more_only), (exempt, more_exempt), (deny, more_deny)] =
        ["for", "exempt", "deny"].map(|key| read_list(section, key, &names.files, report));
    check_exempt_not_denied(&exempt, &deny, report);
    if more_only.is_empty() {
        check_rule_can_apply(&only, [("exempt", &exempt), ("deny", &deny)], report);
    }
    let one_of = section.value("one_of", parse_name);
    names.add_selector_refs(only.iter().chain(&exempt).chain(&deny));
    SelectorLists {
        applies_to: concat(only, more_only),
        exempt: concat(exempt, more_exempt),
        deny: concat(deny, more_deny),
        exclusive_group: one_of.map(|found| found.value),
    }
}

/// Reads `exempt` and `deny` in the section `limits`. Stores their address files in `limits`, and returns the other selectors.
pub(crate) fn read_global(
    section: &mut Section<'_>,
    limits: &mut LimitsConfig,
    report: &ErrorCollector,
) -> GlobalSelectors {
    let [exempt, deny] = [
        ("exempt", &mut limits.exempt_files),
        ("deny", &mut limits.deny_files),
    ]
    .map(|(key, files)| {
        let (basic, selectors) = read_list(section, key, &limits.files, report);
        if let Some(selector) = selectors
            .iter()
            .find(|it| !matches!(it, RuleSelector::Addresses(_)))
        {
            let shown = sanitize_for_message(&selector.to_string());
            let problem = format!("`{shown}` is valid only in a rule");
            section.reject(key, problem, format!("move it to the `{key}` of each rule"));
        }
        *files = selectors;
        basic
    });
    check_exempt_not_denied(&exempt, &deny, report);
    GlobalSelectors { exempt, deny }
}

/// Reads the selectors under `key`. Returns two lists: the basic [`Selector`]s with their locations, and all other selectors.
pub(crate) fn read_list(
    section: &mut Section<'_>,
    key: &'static str,
    files: &RuleFiles,
    report: &ErrorCollector,
) -> (Vec<Spanned<Selector>>, Vec<RuleSelector>) {
    section.reject_empty_list(key, "add at least one entry, or remove the key");
    let (mut basic, mut selectors) = (Vec::new(), Vec::new());
    for Spanned { value, at } in section.read_spanned_list(key, |text| parse_selector(text, files)) {
        match value {
            RuleSelector::RequestAttribute(value) => basic.push(Spanned { value, at }),
            selector => selectors.push(selector),
        }
    }
    for (at, found) in basic.iter().enumerate() {
        if let Some(first) = basic[..at].iter().find(|other| other.value.covers(&found.value)) {
            let problem = format!("already covered by {}", first.at.path);
            report.error(&found.at, problem, "remove one of them");
        }
    }
    (basic, selectors)
}

/// Reports exemptions that a denylist entry also covers.
fn check_exempt_not_denied(
    exempt: &[Spanned<Selector>],
    deny: &[Spanned<Selector>],
    report: &ErrorCollector,
) {
    for exempted in exempt {
        if let Some(denied) = deny.iter().find(|denied| denied.value.covers(&exempted.value)) {
            let problem = format!("these clients are also denied by {}", denied.at.path);
            report.error(&exempted.at, problem, "remove one of them");
        }
    }
}

/// Reports a rule whose `exempt` or `deny` list covers all of its clients.
fn check_rule_can_apply(
    only: &[Spanned<Selector>],
    lists: [(&str, &[Spanned<Selector>]); 2],
    report: &ErrorCollector,
) {
    let networks = ALL_NETWORKS.map(|network| network.parse().expect("the texts are networks"));
    let all: Vec<&Selector> = if only.is_empty() {
        networks.iter().collect()
    } else {
        only.iter().map(|found| &found.value).collect()
    };
    for (key, list) in lists {
        let is_listed = |who: &&Selector| list.iter().any(|found| found.value.covers(who));
        if let Some(first) = list.first().filter(|_| all.iter().all(is_listed)) {
            let problem = format!("the rule can never apply: `{key}` covers all of its clients");
            report.error(&first.at, problem, "remove one of the entries, or the rule");
        }
    }
}

/// The networks that cover all IPv4 and IPv6 addresses.
const ALL_NETWORKS: [&str; 2] = ["0.0.0.0/0", "::/0"];

/// Concatenates the basic and the extended selectors of a list.
pub(crate) fn concat(basic: Vec<Spanned<Selector>>, extended: Vec<RuleSelector>) -> Vec<RuleSelector> {
    let basic = basic.into_iter().map(|found| found.value);
    basic
        .map(RuleSelector::RequestAttribute)
        .chain(extended)
        .collect()
}

/// Returns the selectors that the public [`Selector`] type can express.
pub(crate) fn basic_selectors(list: &[RuleSelector]) -> Vec<Selector> {
    let basic = list.iter().filter_map(RuleSelector::as_request_attribute);
    basic.cloned().collect()
}

/// Returns the content of the file at `path`. `files` is empty unless the rule is from a configuration file.
pub(super) fn loaded_file<T: Clone>(files: &BTreeMap<String, T>, path: &str) -> Result<T, BadValue> {
    parse_file_path(path)?;
    match files.get(path) {
        Some(content) => Ok(content.clone()),
        None => fail(
            "only a configuration file can name a file",
            "write the addresses or the `template` here",
        ),
    }
}

/// Parses one selector. Errors never include a header value, which may be a secret.
fn parse_selector(text: &str, files: &RuleFiles) -> Result<RuleSelector, BadValue> {
    if text.len() > SELECTOR_BYTES_MAX || text.chars().any(char::is_control) {
        let beginning: String = text.chars().take(8).collect();
        let shown = sanitize_for_message(&beginning);
        let problem = format!("`{shown}…` is too long or contains control characters");
        return fail(problem, "");
    }
    if let Some(path) = text.strip_prefix(AddressFile::SELECTOR_PREFIX) {
        return loaded_file(&files.addresses, path).map(RuleSelector::Addresses);
    }
    match text.parse() {
        // Normalize it like a request path. The routing settings decide how encoded slashes are handled.
        Ok(RuleSelector::RequestAttribute(Selector::Path(path))) => {
            exact_path_parser(EscapedSlashes::Pass)(&path)
                .map(Selector::Path)
                .map(RuleSelector::RequestAttribute)
        }
        Ok(selector) => Ok(selector),
        Err(RuleError(problem)) => fail(problem, ""),
    }
}
