//! `weir compare`: the sync modes under the same traffic, judged by what an upstream received.
//!
//! For each mode it starts an upstream and N nodes as children of itself, or drives a cluster that runs already. It sends
//! the same requests at the same times from the start of a window on, breaks what it is told to, and says what was
//! admitted, what the limit costs, and what the nodes told each other.

pub(crate) mod args;
mod fault;
mod gossip_traffic;
mod load_generator;
mod measurement;
mod plan;
mod probes;
mod progress;
mod relay;
mod report;
mod statistics;
mod testbed;

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};

pub use self::fault::Fault;
pub use self::plan::{Contestant, Pattern};
use crate::local_cluster::interruption;
use args::CompareArgs;
use measurement::ContestantResult;
use progress::ProgressLine;
use report::summary::Comparison;
use weir_client::sync_mode;
use weir_core::limit::{LimitKind, SyncMode, WindowLimit};
use weir_sim::exact;

/// Longest window: each run waits for one to begin, in bounded mode for two.
const WINDOW_MAX: Duration = Duration::from_secs(60);
/// Most requests of a run: what is noted of them has to fit in memory.
const REQUESTS_MAX: u64 = 3_000_000;
/// Most requests that wait for a slow upstream. Each takes a connection, and a process often has only 1,024 files.
const IN_FLIGHT_MAX: u64 = 500;
/// The default of `--modes`.
const DEFAULT_MODES: [Contestant; 3] = [
    Contestant::Mode(SyncMode::Local),
    Contestant::Mode(SyncMode::Gossip),
    Contestant::Mode(SyncMode::Bounded),
];

/// Compares, and prints the result. All processes that it started are gone when this returns.
///
/// # Errors
/// The flags ask for what cannot be; a node, a request or a fault did not do what it should; what clients saw and what
/// the upstream received differ; or it was interrupted.
pub async fn run(args: &CompareArgs) -> anyhow::Result<()> {
    check(args)?;
    let ((modes, omitted), token) = (contestants(args)?, args.token());
    for reason in omitted
        .into_iter()
        .chain(ineffective_flags(args).map(str::to_owned))
    {
        writeln!(io::stderr(), "weir: {reason}")?;
    }
    let former = match &args.admin {
        Some(admin) => Some((admin, sync_mode::in_force(admin, token.as_deref()).await?)),
        None => None,
    };
    let progress = ProgressLine::new(modes.len(), args.duration);
    let comparing = async {
        let mut runs: Vec<ContestantResult> = Vec::new();
        for contestant in modes {
            let run = measurement::run(contestant, args, &progress).await;
            runs.push(run.with_context(|| format!("failed to measure {contestant}"))?);
        }
        Ok(runs)
    };
    let runs = tokio::select! {
        runs = comparing => runs,
        interrupted = interruption() => Err(interrupted),
    };
    progress.finish();
    if let Some((admin, former)) = former {
        let back = sync_mode::switch(admin, token.as_deref(), former).await;
        back.with_context(|| {
            format!("failed to switch the cluster back to {former} mode: run `weir mode {former}`")
        })?;
    }
    let comparison = Comparison::new(args, runs?);
    let text = if args.json {
        serde_json::to_string(&comparison)?
    } else {
        comparison.table().to_string()
    };
    writeln!(io::stdout(), "{text}")?;
    // Last, so that a disk which is full by now costs nothing else.
    if let Some(path) = &args.report {
        fs::write(path, report::html::html(&comparison)?)
            .with_context(|| format!("failed to write {}", path.display()))?;
    }
    Ok(())
}

/// Returns the modes to measure, and the reasons for omitting default modes. A running cluster whose mode nobody may
/// change is measured once.
fn contestants(args: &CompareArgs) -> anyhow::Result<(Vec<Contestant>, Vec<String>)> {
    if !args.targets.is_empty() && args.admin.is_none() {
        return Ok((vec![Contestant::AsItIs], Vec::new()));
    }
    let (mut modes, mut omitted) = (Vec::new(), Vec::new());
    for contestant in &args.modes {
        let checked = match contestant {
            Contestant::Mode(mode) => exact::check_mode(args.limit, *mode),
            _ => Ok(()),
        };
        match checked {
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
fn ineffective_flags(args: &CompareArgs) -> impl Iterator<Item = &'static str> {
    let has_loss = fault::loss(&args.faults) > 0.0;
    let has_network_fault = has_loss || !fault::partitions(&args.faults).is_empty();
    let counts_alone =
        |mode: &Contestant| matches!(mode, Contestant::Mode(SyncMode::Local) | Contestant::Redis);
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
            has_network_fault && args.modes.iter().all(counts_alone),
            "warning: partitions and loss affect only gossip between nodes, which the modes `local` and `redis` do not rely on",
        ),
    ];
    warnings
        .into_iter()
        .filter_map(|(applies, warning)| applies.then_some(warning))
}

/// Returns the time in which an empty bucket fills; `None` for other limits.
fn refill_time(limit: WindowLimit) -> Option<Duration> {
    let LimitKind::Bucket { burst } = limit.kind() else {
        return None;
    };
    Some(
        limit
            .period
            .nominal()
            .mul_f64(burst as f64 / limit.limit.hits() as f64),
    )
}

/// Returns the most requests that wait for the slow upstream of a concurrency limit, if every node counts alone.
fn in_flight_max(args: &CompareArgs) -> u64 {
    let seconds = args.slot_time().unwrap_or_default().as_secs_f64();
    let seconds = if args.pattern == Pattern::Burst {
        seconds.ceil()
    } else {
        seconds
    };
    let slots = args
        .limit
        .limit
        .hits()
        .saturating_mul(u64::from(args.clients) * u64::from(args.nodes));
    slots.min((f64::from(args.rate) * seconds).ceil() as u64)
}

/// Checks that the limit can be measured with the other flags.
fn check_limit(args: &CompareArgs) -> anyhow::Result<()> {
    exact::check_limit(args.limit, args.upstream_delay)?;
    if args.modes.contains(&Contestant::Redis) {
        crate::reference_gateway::check_limit(args.limit)?;
    }
    let (limit, in_flight) = (args.limit, in_flight_max(args));
    ensure!(
        args.targets.is_empty() || args.slot_time().is_none(),
        "`{limit}` is measured at an upstream that this command starts: omit --target"
    );
    ensure!(
        args.targets.is_empty() || refill_time(limit).is_none_or(|time| time <= WINDOW_MAX),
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

fn check(args: &CompareArgs) -> anyhow::Result<()> {
    check_limit(args)?;
    let window = args.traffic_period().nominal();
    ensure!(
        window <= WINDOW_MAX,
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
        requests <= REQUESTS_MAX,
        "too many requests per mode ({requests}): lower --rate or --duration to send at most {REQUESTS_MAX}"
    );
    anyhow::ensure!(
        args.targets.is_empty() || !args.modes.contains(&Contestant::Eventual),
        "the mode `eventual` requires a restart with --confirmation-wait 0s: remove it from --modes, or omit --target"
    );
    let has_redis = args.modes.contains(&Contestant::Redis);
    ensure!(
        has_redis || args.redis.is_none(),
        "--redis requires the mode `redis`: add it to --modes"
    );
    ensure!(
        !has_redis || args.redis.is_some(),
        "the mode `redis` requires a server: add --redis HOST:PORT"
    );
    ensure!(
        args.clients == 1 || load_generator::tells_apart(&args.limit_by),
        "{} clients would share one limit when counted by `{}`: remove --clients or change --limit-by",
        args.clients,
        args.limit_by
    );
    let objection = fault::objection(&args.faults, args.nodes, args.duration);
    ensure!(objection.is_none(), "{}", objection.unwrap_or_default());
    args.report.as_deref().map_or(Ok(()), ensure_writable)
}

/// Fails now if the page could not be written in the end. What is at `path` stays until there is one.
fn ensure_writable(path: &Path) -> anyhow::Result<()> {
    let is_new = fs::symlink_metadata(path).is_err();
    let opened = fs::OpenOptions::new().append(true).create(true).open(path);
    opened.with_context(|| format!("failed to write {}", path.display()))?;
    if is_new {
        fs::remove_file(path)?;
    }
    Ok(())
}

pub use self::args::CompareArgs;

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(flags: &[&str]) -> anyhow::Result<()> {
        check(&CompareArgs::of(flags))
    }

    #[test]
    fn a_page_that_cannot_be_written_is_refused_before_the_run_and_one_that_exists_stays() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
        checked(&["--report", &at("missing/page.html")]).unwrap_err();
        checked(&["--report", &at("")]).unwrap_err();
        checked(&["--report", &at("page.html")]).unwrap();
        assert!(
            !directory.path().join("page.html").exists(),
            "nothing was compared yet"
        );
        fs::write(at("page.html"), "the last one").unwrap();
        checked(&["--report", &at("page.html")]).unwrap();
        assert_eq!(fs::read_to_string(at("page.html")).unwrap(), "the last one");
    }

    #[test]
    fn bounded_mode_is_omitted_by_default_and_refused_on_request() {
        assert_eq!(contestants(&CompareArgs::of(&[])).unwrap().0, DEFAULT_MODES);
        for limit in ["10/hour burst 50", "20 concurrent"] {
            checked(&["--limit", limit]).unwrap();
            let (modes, omitted) = contestants(&CompareArgs::of(&["--limit", limit])).unwrap();
            assert_eq!(modes, DEFAULT_MODES[..2]);
            assert!(omitted[0].contains("partition"), "{omitted:?}");
            let asked = CompareArgs::of(&["--limit", limit, "--modes", "gossip,bounded"]);
            let error = contestants(&asked).unwrap_err().to_string();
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
            let count =
                |flags: &str| ineffective_flags(&CompareArgs::of(&Vec::from_iter(flags.split(' ')))).count();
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
            let error = checked(&flags).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn clients_that_would_share_a_limit_are_refused_and_one_alone_is_not() {
        for by in ["consumer", "method", "credential+route", "all"] {
            checked(&["--limit-by", by, "--clients", "2"]).expect_err(by);
            checked(&["--limit-by", by]).expect(by);
        }
        checked(&["--limit-by", "consumer+cookie:id", "--clients", "2"]).unwrap();
    }
}
