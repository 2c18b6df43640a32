//! The keys `for`, `exempt`, `deny` and `one_of` of a rule, and the global `exempt` and `deny` lists.

use weir_rules::{RuleError, Who};

use crate::diagnostics::error::Report;
use crate::model::rules::selector::Selector;
use crate::request::path::EscapedSlashes;
use crate::schema::section_reader::{Found, Section};
use crate::sections::names::Names;
use crate::sections::routes::values::exact_path;
use crate::text::scalars::{Wrong, plain_name, shown, wrong};

/// Longest text that names somebody, in bytes: a header's value may be a token.
const WHO_BYTES_MAX: usize = 1024;

/// What the keys say.
pub(crate) struct Whom {
    pub(crate) only: Vec<Selector>,
    pub(crate) exempt: Vec<Selector>,
    pub(crate) deny: Vec<Selector>,
    pub(crate) one_of: Option<String>,
}

/// Whom all rules spare or refuse.
#[derive(Default)]
pub(crate) struct Everywhere {
    pub(crate) exempt: Vec<Found<Who>>,
    pub(crate) deny: Vec<Found<Who>>,
}

/// Reads the keys of a rule.
pub(crate) fn read(section: &mut Section<'_>, names: &mut Names, report: &Report) -> Whom {
    let [(only, more_only), (exempt, more_exempt), (deny, more_deny)] =
        ["for", "exempt", "deny"].map(|key| list(section, key, report));
    check_contradiction(&exempt, &deny, report);
    if more_only.is_empty() {
        check_somebody_is_left(&only, [("exempt", &exempt), ("deny", &deny)], report);
    }
    let one_of = section.value("one_of", plain_name);
    names.want_all(only.iter().chain(&exempt).chain(&deny));
    Whom {
        only: joined(only, more_only),
        exempt: joined(exempt, more_exempt),
        deny: joined(deny, more_deny),
        one_of: one_of.map(|found| found.value),
    }
}

/// Reads the keys of the section `limits`.
pub(crate) fn everywhere(section: &mut Section<'_>, report: &Report) -> Everywhere {
    let [exempt, deny] = ["exempt", "deny"].map(|key| {
        let (named, selectors) = list(section, key, report);
        if let Some(selector) = selectors.first() {
            let problem = format!("`{}` is valid only in a rule", shown(&selector.to_string()));
            section.reject(key, problem, format!("move it to the `{key}` of each rule"));
        }
        named
    });
    check_contradiction(&exempt, &deny, report);
    Everywhere { exempt, deny }
}

/// Reads a list of those who are named under `key`.
pub(crate) fn list(
    section: &mut Section<'_>,
    key: &'static str,
    report: &Report,
) -> (Vec<Found<Who>>, Vec<Selector>) {
    section.reject_empty_list(key, "add at least one entry, or remove the key");
    let (mut named, mut selectors) = (Vec::new(), Vec::new());
    for Found { value, at } in section.items(key, entry) {
        match value {
            Selector::Who(value) => named.push(Found { value, at }),
            selector => selectors.push(selector),
        }
    }
    for (at, found) in named.iter().enumerate() {
        let earlier = named.iter().take(at);
        if let Some(first) = earlier.into_iter().find(|other| other.value.covers(&found.value)) {
            let problem = format!("already covered by {}", first.at.key);
            report.wrong(&found.at, problem, "remove one of them");
        }
    }
    (named, selectors)
}

/// Nobody is spared who is refused.
fn check_contradiction(exempt: &[Found<Who>], deny: &[Found<Who>], report: &Report) {
    for spared in exempt {
        if let Some(refused) = deny.iter().find(|refused| refused.value.covers(&spared.value)) {
            let problem = format!("these clients are also denied by {}", refused.at.key);
            report.wrong(&spared.at, problem, "remove one of them");
        }
    }
}

/// The windows of a rule are for somebody: not all whom it is for are spared or refused.
fn check_somebody_is_left(only: &[Found<Who>], lists: [(&str, &[Found<Who>]); 2], report: &Report) {
    let everybody = EVERYBODY.map(|network| network.parse().expect("the texts are networks"));
    let all: Vec<&Who> = if only.is_empty() {
        everybody.iter().collect()
    } else {
        only.iter().map(|found| &found.value).collect()
    };
    for (key, list) in lists {
        let is_listed = |who: &&Who| list.iter().any(|found| found.value.covers(who));
        if let Some(first) = list.first().filter(|_| all.iter().all(is_listed)) {
            let problem = format!("the rule can never apply: `{key}` covers all of its clients");
            report.wrong(&first.at, problem, "remove one of the entries, or the rule");
        }
    }
}

/// All addresses.
const EVERYBODY: [&str; 2] = ["0.0.0.0/0", "::/0"];

/// Returns both parts of a list as one.
pub(crate) fn joined(named: Vec<Found<Who>>, newer: Vec<Selector>) -> Vec<Selector> {
    let named = named.into_iter().map(|found| Selector::Who(found.value));
    named.chain(newer).collect()
}

/// Returns the entries of `list` that a released rule can have.
pub(crate) fn released(list: &[Selector]) -> Vec<Who> {
    list.iter().filter_map(Selector::who).cloned().collect()
}

/// The value of a header may be a secret: no message repeats it.
fn entry(text: &str) -> Result<Selector, Wrong> {
    if text.len() > WHO_BYTES_MAX || text.chars().any(char::is_control) {
        let beginning: String = text.chars().take(8).collect();
        return wrong(
            format!(
                "`{}…` is too long or contains control characters",
                shown(&beginning)
            ),
            "",
        );
    }
    match text.parse() {
        // In the form that requests have. Whether encoded slashes can be told from others is for the routes to say.
        Ok(Selector::Who(Who::Path(path))) => exact_path(EscapedSlashes::Pass)(&path)
            .map(Who::Path)
            .map(Selector::Who),
        Ok(selector) => Ok(selector),
        Err(RuleError(problem)) => wrong(problem, ""),
    }
}
