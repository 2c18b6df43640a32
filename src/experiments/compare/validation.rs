//! Selects the modes to measure, and rejects or warns about flags that cannot work together.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use weir_core::SyncMode;
use weir_sim::exact;

use super::plan::{ComparedMode, Pattern};
use crate::compare::args::{CompareArgs, bucket_refill_time, in_flight_max};
use crate::compare::{fault, load_generator};

/// The longest supported window. Each run waits for one window to start, or for two in bounded mode.
const WINDOW_LENGTH_MAX: Duration = Duration::from_secs(60);

/// The maximum number of requests per run, because their records must fit in memory.
const REQUESTS_PER_RUN_MAX: u64 = 3_000_000;

/// The maximum number of requests in flight at a slow upstream. Each needs a connection, and the open file limit is often
/// 1,024.
const IN_FLIGHT_MAX: u64 = 500;

/// The default of `--modes`.
pub(super) const DEFAULT_MODES: [ComparedMode; 3] = [
    ComparedMode::Mode(SyncMode::Local),
    ComparedMode::Mode(SyncMode::Gossip),
    ComparedMode::Mode(SyncMode::Bounded),
];

/// Returns the modes to measure, and the reasons for omitting default modes. An external cluster without `--admin` is measured
/// once, in its current mode.
pub(super) fn select_modes(args: &CompareArgs) -> anyhow::Result<(Vec<ComparedMode>, Vec<String>)> {
    if !args.targets.is_empty() && args.admin.is_none() {
        return Ok((vec![ComparedMode::AsItIs], Vec::new()));
    }
    let (mut modes, mut omitted) = (Vec::new(), Vec::new());
    for contestant in &args.modes {
        let check_flags = match contestant {
            ComparedMode::Mode(mode) => exact::check_mode_supports_limit(args.limit, *mode),
            _ => Ok(()),
        };
        match check_flags {
            Ok(()) => modes.push(*contestant),
            Err(reason) if args.modes == DEFAULT_MODES => {
                omitted.push(format!("skipping the mode `{contestant}`: {reason}"));
            }
            Err(reason) => anyhow::bail!("{reason}; remove `{contestant}` from --modes"),
        }
    }
    Ok((modes, omitted))
}

/// Returns a warning for each flag that the other flags make ineffective.
pub(super) fn ineffective_flag_warnings(args: &CompareArgs) -> impl Iterator<Item = &'static str> {
    let has_loss = fault::loss_rate(&args.faults) > 0.0;
    let has_network_fault = has_loss || !fault::partition_intervals(&args.faults).is_empty();
    let warnings = [
        (
            !args.targets.is_empty() && args.admin.is_none() && args.modes != DEFAULT_MODES,
            "warning: --modes has no effect on a --target without --admin; the cluster is measured in its current mode",
        ),
        (
            args.seed != 0 && args.pattern != Pattern::Zipf && !has_loss,
            "warning: --seed has no effect, because only `--pattern zipf` and `--fault loss` are random",
        ),
        (
            has_network_fault && !args.modes.iter().any(|mode| mode.uses_gossip()),
            "warning: partitions and loss affect only gossip between nodes, which the modes `local` and `redis` do not rely on",
        ),
    ];
    let warnings = warnings.into_iter();
    warnings.filter_map(|(applies, warning)| applies.then_some(warning))
}

/// Checks that the limit can be measured with the other flags.
fn check_limit_measurable(args: &CompareArgs) -> anyhow::Result<()> {
    exact::check_limit_supported(args.limit, args.upstream_delay)?;
    if args.modes.contains(&ComparedMode::Redis) {
        crate::reference_gateway::check_limit_supported(args.limit)?;
    }
    let (limit, in_flight) = (args.limit, in_flight_max(args));
    ensure!(
        args.targets.is_empty() || args.upstream_response_time().is_none(),
        "`{limit}` is measured at an upstream that this command starts: omit --target"
    );
    ensure!(
        args.targets.is_empty() || bucket_refill_time(limit).is_none_or(|time| time <= WINDOW_LENGTH_MAX),
        "the bucket of `{limit}` refills too slowly, because each run waits until it is full: use one that \
         refills within a minute, or omit --target"
    );
    ensure!(
        in_flight <= IN_FLIGHT_MAX,
        "too many requests could be in flight ({in_flight}): lower --limit, --rate or --upstream-delay to \
         have at most {IN_FLIGHT_MAX}"
    );
    Ok(())
}

pub(super) fn validate_args(args: &CompareArgs) -> anyhow::Result<()> {
    check_limit_measurable(args)?;
    let window = args.traffic_period().nominal();
    ensure!(
        window <= WINDOW_LENGTH_MAX,
        "the window of `{}` is too long, because each run waits for a new window: use at most one minute, \
         such as `{}/10s`",
        args.limit,
        args.limit.limit.hits()
    );
    ensure!(
        window >= Duration::from_secs(1),
        "the window of `{}` is too short to attribute requests to windows: use at least one second",
        args.limit
    );
    let requests = args.duration.as_secs() * u64::from(args.rate);
    ensure!(
        requests <= REQUESTS_PER_RUN_MAX,
        "too many requests per mode ({requests}): lower --rate or --duration to send at most {REQUESTS_PER_RUN_MAX}"
    );
    anyhow::ensure!(
        args.targets.is_empty() || !args.modes.contains(&ComparedMode::Eventual),
        "the mode `eventual` requires a restart with --confirmation-wait 0s: remove it from --modes, or omit --target"
    );
    let has_redis = args.modes.contains(&ComparedMode::Redis);
    ensure!(
        has_redis || args.redis.is_none(),
        "--redis requires the mode `redis`: add it to --modes"
    );
    ensure!(
        !has_redis || args.redis.is_some(),
        "the mode `redis` requires a server: add --redis HOST:PORT"
    );
    ensure!(
        args.clients == 1 || load_generator::has_per_client_limits(&args.limit_by),
        "{} clients would share one limit when counted by `{}`: remove --clients or change --limit-by",
        args.clients,
        args.limit_by
    );
    let problem = fault::find_validation_error(&args.faults, args.nodes, args.duration);
    ensure!(problem.is_none(), "{}", problem.unwrap_or_default());
    args.report.as_deref().map_or(Ok(()), ensure_writable)
}

/// Checks before the run that the report can be written to `path`. Leaves an existing file unchanged.
fn ensure_writable(path: &Path) -> anyhow::Result<()> {
    let is_new = fs::symlink_metadata(path).is_err();
    let opened = fs::OpenOptions::new().append(true).create(true).open(path);
    opened.with_context(|| format!("failed to write {}", path.display()))?;
    if is_new {
        fs::remove_file(path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_and_validate_flags(flags: &[&str]) -> anyhow::Result<()> {
        validate_args(&CompareArgs::from_flags(flags))
    }

    #[test]
    fn a_page_that_cannot_be_written_is_refused_before_the_run_and_one_that_exists_stays() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
        parse_and_validate_flags(&["--report", &at("missing/page.html")]).unwrap_err();
        parse_and_validate_flags(&["--report", &at("")]).unwrap_err();
        parse_and_validate_flags(&["--report", &at("page.html")]).unwrap();
        assert!(
            !directory.path().join("page.html").exists(),
            "nothing was compared yet"
        );
        fs::write(at("page.html"), "the last one").unwrap();
        parse_and_validate_flags(&["--report", &at("page.html")]).unwrap();
        assert_eq!(fs::read_to_string(at("page.html")).unwrap(), "the last one");
    }

    #[test]
    fn bounded_mode_is_omitted_by_default_and_refused_on_request() {
        assert_eq!(
            select_modes(&CompareArgs::from_flags(&[])).unwrap().0,
            DEFAULT_MODES
        );
        for limit in ["10/hour burst 50", "20 concurrent"] {
            parse_and_validate_flags(&["--limit", limit]).unwrap();
            let (modes, omitted) = select_modes(&CompareArgs::from_flags(&["--limit", limit])).unwrap();
            assert_eq!(modes, DEFAULT_MODES[..2]);
            assert!(omitted[0].contains("partition"), "{omitted:?}");
            let asked = CompareArgs::from_flags(&["--limit", limit, "--modes", "gossip,bounded"]);
            let error = select_modes(&asked).unwrap_err().to_string();
            assert!(error.contains("remove `bounded` from --modes"), "{error}");
        }
    }

    #[test]
    fn flags_without_an_effect_cause_a_warning() {
        for (ineffective, remedy) in [
            ("--target http://127.0.0.1:1 --modes local", "--admin 127.0.0.1:2"),
            ("--seed 7", "--pattern zipf"),
            ("--seed 7", "--fault loss:5%"),
            ("--fault partition:1s..2s --modes local", "--modes gossip"),
        ] {
            let count = |flags: &str| {
                ineffective_flag_warnings(&CompareArgs::from_flags(&Vec::from_iter(flags.split(' ')))).count()
            };
            assert_eq!(
                [count(ineffective), count(&format!("{ineffective} {remedy}"))],
                [1, 0],
                "{ineffective}"
            );
        }
    }

    #[test]
    fn limits_that_cannot_be_measured_are_refused_with_the_remedy() {
        for (limit, flags, part) in [
            ("queue 5 for 1s", "", "not a limit by itself"),
            ("ban 1m after 5/second", "", "not a limit by itself"),
            ("5/second", "--upstream-delay 1s", "has no effect"),
            (
                "5/second burst 9",
                "--modes redis --redis 127.0.0.1:1",
                "only in windows",
            ),
            ("5 concurrent", "--target http://127.0.0.1:1", "omit --target"),
            (
                "5/minute burst 6",
                "--target http://127.0.0.1:1",
                "within a minute",
            ),
            ("200 concurrent", "--rate 2000", "in flight (600)"),
        ] {
            let flags: Vec<_> = ["--limit", limit]
                .into_iter()
                .chain(flags.split_whitespace())
                .collect();
            let error = parse_and_validate_flags(&flags).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn clients_that_would_share_a_limit_are_refused_and_one_alone_is_not() {
        for by in ["consumer", "method", "credential+route", "all"] {
            parse_and_validate_flags(&["--limit-by", by, "--clients", "2"]).expect_err(by);
            parse_and_validate_flags(&["--limit-by", by]).expect(by);
        }
        parse_and_validate_flags(&["--limit-by", "consumer+cookie:id", "--clients", "2"]).unwrap();
    }
}
