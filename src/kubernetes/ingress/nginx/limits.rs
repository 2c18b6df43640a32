//! Request rate, concurrency and body size limits.

use weir_config::document::Item;

use super::annotations::{Annotations, PREFIX};
use crate::document::section_of;
use crate::ingress::settings::IngressOptions;
use crate::resources::split_list;

/// The default `limit-burst-multiplier`.
const BURST_MULTIPLIER: u64 = 5;

/// Translates the `limit-*` annotations. nginx's `limit_req` is a token bucket, and its `limit_conn` counts the requests in
/// flight. Both count by Ingress and address.
pub(crate) fn translate_rate_limits(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    let multiplier = annotations.number("limit-burst-multiplier", options);
    let multiplier = multiplier.map_or(BURST_MULTIPLIER, u64::from);
    for (label, period) in [
        ("connections", None),
        ("rpm", Some("minute")),
        ("rps", Some("second")),
    ] {
        let name = format!("limit-{label}");
        let limit = match annotations.get(&name).map(|value| (value, value.parse::<u32>())) {
            None | Some((_, Ok(0))) => continue,
            Some((_, Ok(limit))) => u64::from(limit),
            Some((value, Err(_))) => {
                options.warn_unenforced(&format!("{PREFIX}{name}: {value}"), "use an integer");
                continue;
            }
        };
        let mut rule = section_of(annotations.origin, &[("by", &"ip")]);
        match period {
            Some(period) => {
                rule.set("rate", format!("{limit}/{period}"));
                // nginx's `burst=N` admits N requests beyond the first.
                rule.set("burst", limit * multiplier + 1);
            }
            None => rule.set("concurrent", limit),
        }
        let allowlist = annotations.get("limit-allowlist");
        if let Some(exempt) = allowlist.or(annotations.get("limit-whitelist")) {
            rule.put("exempt", Item::texts(annotations.origin, split_list(exempt)));
        }
        options.rate_limit_rules.push((label, rule));
    }
    if options.rate_limit_rules.is_empty() {
        return;
    }
    let advice =
        "limits apply to the whole cluster instead of each controller pod, and return 429 instead of 503";
    options.advisories.push(advice.to_owned());
    if options.external_auth.is_some() || options.basic_auth.is_some() {
        let message =
            "limits do not count requests that fail authentication; add a LimitPolicy for failed logins";
        options.warnings.push(message.to_owned());
    }
}

pub(crate) fn translate_body_size_limit(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    let Some(value) = annotations.get("proxy-body-size") else {
        return;
    };
    match parse_size(value) {
        Some(0) => {}
        Some(bytes) => options
            .common_settings
            .push(("body_bytes_max", Item::text(annotations.origin, bytes))),
        None => options.warn_unenforced(
            &format!("{PREFIX}proxy-body-size: {value}"),
            "use a size such as `8m`",
        ),
    }
}

fn parse_size(size: &str) -> Option<u64> {
    let digits = size.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit: u64 = match &*size.strip_prefix(digits)?.to_ascii_lowercase() {
        "" => 1,
        "k" => 1 << 10,
        "m" => 1 << 20,
        "g" => 1 << 30,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(unit)
}
