//! The counter key of a rule: `by`, `missing`, `ipv4_prefix` and `ipv6_prefix`.

use weir_rules::{CountBy, MissingKeyPolicy};

use super::settings as keys;
use crate::diagnostics::error::{ErrorCollector, did_you_mean_or};
use crate::schema::section_reader::Section;
use crate::sections::syntax::parse_count_by;
use crate::text::scalars::{BadValue, invalid, sanitize_for_message};
use crate::tree::Node;

/// The settings that define the rate limit key of a rule.
pub(crate) struct KeyOptions {
    pub(crate) count_by: CountBy,
    pub(crate) missing_key_policy: MissingKeyPolicy,
    pub(crate) ipv4_prefix_len: Option<u8>,
    pub(crate) ipv6_prefix_len: Option<u8>,
}

/// Reads the settings that define the rate limit key.
pub(crate) fn read(section: &mut Section<'_>, report: &ErrorCollector) -> KeyOptions {
    let count_by = match join_key_parts(section) {
        Some(joined) => {
            section.allow_key("by");
            let remedy = format!("join the parts with `+`: `by: {}`", sanitize_for_message(&joined));
            section.reject("by", "expected a single value, found a list", remedy);
            parse_count_by(&joined).unwrap_or(CountBy::Ip)
        }
        None => section.value_or("by", parse_count_by, CountBy::Ip),
    };
    let found = section.value("missing", parse_missing_policy);
    if let Some(found) = &found
        && !count_by.may_be_missing()
    {
        let problem = format!("has no effect because `{count_by}` is never missing from a request");
        report.error(&found.at, problem, "remove the key");
    }
    let ipv4_prefix = section.read_optional_spanned(&keys::IPV4_PREFIX_LEN);
    let ipv6_prefix = section.read_optional_spanned(&keys::IPV6_PREFIX_LEN);
    let missing = found.map_or(MissingKeyPolicy::Ip, |found| found.value);
    let by_address = count_by.has_part(&CountBy::Ip);
    let may_be_address = by_address || (count_by.may_be_missing() && missing == MissingKeyPolicy::Ip);
    for prefix in [&ipv4_prefix, &ipv6_prefix].into_iter().flatten() {
        if !may_be_address {
            let problem = format!("has no effect because the rule counts by `{count_by}`, not by IP address");
            report.error(&prefix.at, problem, "remove the key, or count by `ip`");
        }
    }
    KeyOptions {
        count_by,
        missing_key_policy: missing,
        ipv4_prefix_len: ipv4_prefix.map(|found| found.value),
        ipv6_prefix_len: ipv6_prefix.map(|found| found.value),
    }
}

/// Joins the parts of a `by` list with `+`. For example, `by: [ip, path]` gives `ip+path`.
fn join_key_parts(section: &Section<'_>) -> Option<String> {
    let node = section.peek("by");
    let list = node.filter(|node| node.as_text().is_none() && !node.is_empty())?;
    let parts: Option<Vec<_>> = list.elements().iter().map(Node::as_text).collect();
    Some(parts?.join("+"))
}

fn parse_missing_policy(text: &str) -> Result<MissingKeyPolicy, BadValue> {
    match text {
        "ip" => Ok(MissingKeyPolicy::Ip),
        "skip" => Ok(MissingKeyPolicy::Skip),
        "deny" => Ok(MissingKeyPolicy::Deny),
        _ => {
            let remedy = did_you_mean_or(text, &["ip", "skip", "deny"], "use `ip`, `skip` or `deny`");
            invalid("action", text, remedy)
        }
    }
}
