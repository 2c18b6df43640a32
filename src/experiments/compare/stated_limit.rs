//! Checks `--limit` against the rate limit headers of a running cluster, whose configuration this command does not know.

use http::HeaderMap;
use weir_client::http::Client;
use weir_core::WindowLimit;

use super::args::CompareArgs;

/// The prefix of Kong's headers for a window's limit. The window's name, or its length in seconds, follows it.
const LIMIT_HEADER_PREFIX: &str = "x-ratelimit-limit-";

/// Sends one request to each `--target`, and returns a warning for each assumption that the responses do not confirm.
pub(super) async fn check(args: &CompareArgs) -> anyhow::Result<Vec<String>> {
    let mut warnings = Vec::new();
    for target in &args.targets {
        let response = Client::new(target)?.get("/").await?;
        warnings.extend(warning(args.limit, &stated_windows(&response.headers)));
    }
    warnings.sort();
    warnings.dedup();
    if !args.targets.is_empty() && args.clients > 1 {
        warnings.push(format!(
            "The results assume that the cluster tells clients apart by `{}`. Otherwise they share one limit; set --limit-by to \
             the cluster's key.",
            args.limit_by
        ));
    }
    Ok(warnings)
}

fn stated_windows(headers: &HeaderMap) -> Vec<WindowLimit> {
    let windows = headers.iter().filter_map(|(name, hits)| {
        let period = name.as_str().strip_prefix(LIMIT_HEADER_PREFIX)?;
        let unit = if period.parse::<u64>().is_ok() { "s" } else { "" };
        format!("{}/{period}{unit}", hits.to_str().ok()?).parse().ok()
    });
    windows.collect()
}

fn warning(assumed: WindowLimit, stated: &[WindowLimit]) -> Option<String> {
    let evidence = match stated {
        [only]
            if assumed.is_window()
                && (only.limit, only.period.nominal()) == (assumed.limit, assumed.period.nominal()) =>
        {
            return None;
        }
        [] => "which a target's response does not confirm".to_owned(),
        _ => {
            let stated = Vec::from_iter(stated.iter().map(ToString::to_string));
            format!("but a target's response states {}", stated.join(" and "))
        }
    };
    Some(format!(
        "The results assume a limit of {assumed}, {evidence}. They hold only if --limit is the only limit on requests for `/`."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning_for(assumed: &str, windows: &[(&str, &str)]) -> Option<String> {
        let headers = windows.iter().map(|(window, hits)| {
            let name = format!("{LIMIT_HEADER_PREFIX}{window}");
            (name.parse().unwrap(), hits.parse().unwrap())
        });
        warning(assumed.parse().unwrap(), &stated_windows(&headers.collect()))
    }

    #[test]
    fn a_limit_that_the_headers_state_is_confirmed() {
        assert_eq!(warning_for("100/10s", &[("10", "100")]), None);
        assert_eq!(warning_for("5/minute", &[("minute", "5")]), None);
        assert_eq!(warning_for("5/60s", &[("minute", "5")]), None);
    }

    #[test]
    fn any_other_limit_is_reported_as_assumed() {
        for (assumed, windows, evidence) in [
            ("100/10s", &[("minute", "5")][..], "states 5/minute."),
            ("100/10s", &[("10", "101")], "states 101/10s."),
            ("100/10s", &[("10", "100"), ("day", "7")], "100/10s and 7/day."),
            ("5/second burst 9", &[("second", "5")], "states 5/second."),
            ("100/10s", &[], "does not confirm"),
            ("100/10s", &[("10", "many")], "does not confirm"),
        ] {
            let warning = warning_for(assumed, windows).unwrap();
            assert!(
                warning.contains(assumed) && warning.contains(evidence),
                "{warning}"
            );
        }
    }
}
