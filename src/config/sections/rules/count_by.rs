//! The counter key of a rule: `by`, `missing`, `ipv4_prefix` and `ipv6_prefix`.

use weir_rules::{CountBy, Missing};

use super::settings as keys;
use crate::diagnostics::error::{Report, did_you_mean};
use crate::schema::section_reader::Section;
use crate::sections::syntax::count_by;
use crate::text::scalars::{Wrong, invalid, shown};
use crate::tree::Node;

/// What the keys say.
pub(crate) struct By {
    pub(crate) count_by: CountBy,
    pub(crate) missing: Missing,
    pub(crate) ipv4_prefix: Option<u8>,
    pub(crate) ipv6_prefix: Option<u8>,
}

/// Reads the keys.
pub(crate) fn read(section: &mut Section<'_>, report: &Report) -> By {
    let count_by = match listed_parts(section) {
        Some(joined) => {
            section.expect_key("by");
            let remedy = format!("join the parts with `+`: `by: {}`", shown(&joined));
            section.reject("by", "expected a single value, found a list", remedy);
            count_by(&joined).unwrap_or(CountBy::Ip)
        }
        None => section.value_or("by", count_by, CountBy::Ip),
    };
    let found = section.value("missing", missing);
    if let Some(found) = &found
        && !count_by.may_be_missing()
    {
        let problem = format!("has no effect because `{count_by}` is never missing from a request");
        report.wrong(&found.at, problem, "remove the key");
    }
    let ipv4_prefix = section.find(&keys::IPV4_PREFIX);
    let ipv6_prefix = section.find(&keys::IPV6_PREFIX);
    let missing = found.map_or(Missing::Ip, |found| found.value);
    let by_address = count_by.parts().contains(&CountBy::Ip);
    let may_be_address = by_address || (count_by.may_be_missing() && missing == Missing::Ip);
    for prefix in [&ipv4_prefix, &ipv6_prefix].into_iter().flatten() {
        if !may_be_address {
            let problem = format!("has no effect because the rule counts by `{count_by}`, not by IP address");
            report.wrong(&prefix.at, problem, "remove the key, or count by `ip`");
        }
    }
    By {
        count_by,
        missing,
        ipv4_prefix: ipv4_prefix.map(|found| found.value),
        ipv6_prefix: ipv6_prefix.map(|found| found.value),
    }
}

/// Returns `ip+path` for `by: [ip, path]`.
fn listed_parts(section: &Section<'_>) -> Option<String> {
    let list = section
        .peek("by")
        .filter(|node| node.as_text().is_none() && !node.is_empty())?;
    let parts: Option<Vec<_>> = list.elements().iter().map(Node::as_text).collect();
    Some(parts?.join("+"))
}

fn missing(text: &str) -> Result<Missing, Wrong> {
    match text {
        "ip" => Ok(Missing::Ip),
        "skip" => Ok(Missing::Skip),
        "deny" => Ok(Missing::Deny),
        _ => {
            let mut remedy = did_you_mean(text, ["ip", "skip", "deny"]);
            if remedy.is_empty() {
                remedy = "use `ip`, `skip` or `deny`".to_owned();
            }
            invalid("action", text, remedy)
        }
    }
}
