//! `weir limits denials` and `weir limits peaks`.

use serde::de::DeserializeOwned;
use weir_admin::views::{DenialView, DenialsView, LimitPeaks, PeaksView};
use weir_client::admin::{AdminClient, unsupported};
use weir_core::text::sanitize;

use crate::args::HistoryArgs;
use crate::commands::limits::format::{format_notes, lower_bound, truncated_table, whole_seconds};
use crate::commands::limits::units::RuleUnits;
use crate::terminal::{table_text, table_with_header};

/// Gets `/v1/ENDPOINT` with those `filters` that have a value.
pub(super) async fn fetch<T: DeserializeOwned>(
    node: &mut AdminClient,
    endpoint: &str,
    filters: &[(&str, Option<&String>)],
    range: &HistoryArgs,
) -> anyhow::Result<T> {
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(filters.iter().filter_map(|(name, value)| Some((name, (*value)?))))
        .append_pair("seconds", &range.since.as_secs().to_string())
        .append_pair("limit", &range.count.to_string())
        .finish();
    let view = node.get_if_supported(&format!("/v1/{endpoint}?{query}")).await?;
    view.ok_or_else(|| unsupported(&format!("`weir limits {endpoint}`")))
}

pub(super) fn format_denials(view: &DenialsView, units: &RuleUnits) -> String {
    let since = whole_seconds(&view.since);
    let notes = format_notes(&view.notes);
    if view.denials.is_empty() {
        return format!("No denials are recorded since {since}.\n{notes}");
    }
    let mut table = table_with_header(["LAST", "CLIENT", "CONSUMER", "RULE", "LIMIT", "REASON", "DENIED"]);
    for it in &view.denials {
        let cells = [
            whole_seconds(&it.last),
            client_label(it.name.as_deref(), it.key.as_deref()),
            it.consumer.as_deref().unwrap_or("-").to_owned(),
            it.rule.clone(),
            limit_label(it, units).unwrap_or_else(|| "-".to_owned()),
            it.reason.clone(),
            lower_bound(it.count, it.exact) + if it.shadow { " (shadow)" } else { "" },
        ];
        table.add_row(cells.map(|cell| sanitize(&cell).into_owned()));
    }
    let table = truncated_table(&table, view.denials.len(), view.total, "entries");
    format!("Denials, recorded since {since}:\n{table}{notes}")
}

/// Explains the denials of one request.
pub(super) fn format_request(view: &DenialsView, units: &RuleUnits) -> String {
    if view.denials.is_empty() {
        return format!(
            "No denial of this request is recorded since {}.\nA node keeps the last 64 request IDs of each client, so also \
             try `weir limits denials CLIENT`. An upstream can send 429 too.\n{}",
            whole_seconds(&view.since),
            format_notes(&view.notes)
        );
    }
    let explanations = view.denials.iter().map(|it| {
        let outcome = if it.shadow {
            "Would have been denied by shadow"
        } else {
            "Denied by"
        };
        let lines = [
            Some(format!(
                "{outcome} rule \"{}\" at {} on {}.",
                it.rule,
                whole_seconds(&it.last),
                it.nodes.join(", ")
            )),
            Some(format!(
                "Client:   {}",
                client_label(it.name.as_deref(), it.key.as_deref())
            )),
            it.consumer.as_ref().map(|name| format!("Consumer: {name}")),
            limit_label(it, units).map(|limit| format!("Limit:    {limit}")),
            Some(format!(
                "Reason:   {} ({})",
                it.reason,
                explain_reason(&it.reason)
            )),
        ];
        format_notes(&Vec::from_iter(lines.into_iter().flatten()))
    });
    explanations.collect::<Vec<_>>().join("\n") + &format_notes(&view.notes)
}

fn explain_reason(reason: &str) -> &'static str {
    match reason {
        "limit" => "the request did not fit in the rest of the limit",
        "ban" => "the client was banned; see `weir limits bans`",
        "in-flight" => "requests in progress held the rest of the limit",
        "no-rights" => "bounded mode: the node had used up its allowance",
        "no-share" => "bounded mode: the node had no allowance for the window",
        "overflow" => "the node had no room to count the client; see `limits.max_keys`",
        "deny-list" => "the client is on a deny list",
        "unidentified" => "the request lacks the value that the rule counts by",
        "rejected" => "the client is on a deny list, or the request lacks the value that the rule counts by",
        _ => "not known to this version",
    }
}

pub(super) fn format_peaks(view: &PeaksView, units: &RuleUnits) -> String {
    let limits = view
        .limits
        .iter()
        .map(|limit| format_limit_peaks(&view.rule, limit, units));
    limits.collect::<Vec<_>>().join("\n") + &format_notes(&view.notes)
}

fn format_limit_peaks(rule: &str, peaks: &LimitPeaks, units: &RuleUnits) -> String {
    let period = sanitize(&peaks.period);
    let amount = |hits| units.format_number(rule, &period, hits);
    let title = format!("{} ({}/{period})", sanitize(rule), amount(peaks.limit));
    let since = whole_seconds(&peaks.since);
    if peaks.clients.is_empty() {
        return format!("{title}: no peaks are recorded since {since}.\n");
    }
    let mut table = table_with_header(["CLIENT", "PEAK", "OF LIMIT", "WINDOW"]);
    for it in &peaks.clients {
        let mut share = format!("{} %", it.demand.saturating_mul(100) / it.limit.max(1));
        if it.limit != peaks.limit {
            share += &format!(" of {}", amount(it.limit));
        }
        let cells = [
            client_label(it.name.as_deref(), Some(&it.key)),
            lower_bound(amount(it.demand), it.exact),
            lower_bound(share, it.exact),
            whole_seconds(&it.window_start),
        ];
        table.add_row(cells.map(|cell| sanitize(&cell).into_owned()));
    }
    let others = match peaks.others_at_most {
        Some(0) => String::new(),
        Some(hits) => format!("No other client exceeded {}/{period}.\n", amount(hits)),
        None => "The peaks of other clients are unknown.\n".to_owned(),
    };
    format!(
        "{title}: hits that it counted or denied in each client's busiest window, recorded since {since}:\n{}{others}",
        table_text(&table)
    )
}

fn client_label(name: Option<&str>, key: Option<&str>) -> String {
    match (name, key) {
        (Some(name), _) => name.to_owned(),
        (None, Some(key)) => format!("key:{key}"),
        (None, None) => "(unnamed clients)".to_owned(),
    }
}

fn limit_label(denial: &DenialView, units: &RuleUnits) -> Option<String> {
    Some(units.format_limits(&denial.rule, std::slice::from_ref(denial.limit.as_ref()?)))
}
