//! Says in words what each mode admitted, and what the traffic or a fault could not show. Does no I/O.

use std::fmt::Write as _;
use std::ops::Range;
use std::time::Duration;

use crate::compare::fault::Fault;
use crate::compare::load_generator::{RequestOutcome, RequestRecord};
use crate::compare::measurement::ModeResult;
use crate::compare::plan::ComparedMode;

/// Returns a line for each of `runs`, followed by the reasons why the modes may look more alike than they are.
pub(super) fn conclusion(runs: &[ModeResult], faults: &[Fault]) -> Vec<String> {
    let mut sentences = Vec::from_iter(runs.iter().map(describe_run));
    if runs.iter().any(|run| run.tally.offered != runs[0].tally.offered) {
        sentences.push("Every mode was sent the same requests, but those that it decided after the last measured window do not count. If many are missing, the machine is too busy for this --rate.".to_owned());
    }
    if runs
        .iter()
        .all(|run| run.tally.offered == run.tally.exact_limiter_admitted())
    {
        sentences.push("No client sent more than its limit, so this run cannot show an excess. To see one, raise --rate, or lower --limit or --clients.".to_owned());
        return sentences;
    }
    if runs.iter().all(is_served_by_one_node) {
        sentences.push(
            "Every request went to one node, so separate counters could not multiply the limit.".to_owned(),
        );
    }
    sentences.extend(faults.iter().filter_map(|fault| describe_idle_fault(fault, runs)));
    sentences
}

fn describe_run(run: &ModeResult) -> String {
    let subject = match run.mode {
        ComparedMode::AsItIs => "The cluster".to_owned(),
        mode => format!("In {mode} mode, the cluster"),
    };
    let tally = &run.tally;
    let result = match (tally.over_admission, tally.under_admission) {
        (0, 0) => "exactly what the limit allows".to_owned(),
        (over, 0) => format!("{over} more than the limit allows"),
        (0, under) => format!("{under} fewer than the limit allows"),
        (over, under) => format!("of which {over} were over the limit, and denied {under} within it"),
    };
    let (admitted, offered, worst) = (tally.admitted, tally.offered, tally.worst_window_ratio);
    let mut sentence = format!("{subject} admitted {admitted} of {offered} requests, {result}.");
    // Without windows, `worst` is an average over the whole run.
    if tally.over_admission > 0 && run.windows > 0 {
        let _ = write!(sentence, " At worst, a client got {worst:.2} times its limit.");
    }
    if let Some(peak) = run.upstream_peak {
        let _ = write!(sentence, " A client had up to {peak} requests in flight.");
    }
    sentence
}

fn is_served_by_one_node(run: &ModeResult) -> bool {
    let requests = &run.details.requests;
    // A `--target`, whose upstream is unknown, may be a load balancer.
    run.upstream_received.is_some()
        && requests
            .iter()
            .all(|one| one.node_index == requests[0].node_index)
}

/// Returns a sentence if, in some of the modes that `fault` can affect, it came when there was nothing left to decide.
fn describe_idle_fault(fault: &Fault, runs: &[ModeResult]) -> Option<String> {
    let (times, remedy) = match fault {
        Fault::Partition(times) => (times.clone(), "Start it with a measured window, such as at 0s."),
        Fault::Kill { at, .. } => (
            *at..Duration::MAX,
            "Kill the node earlier, or raise --duration to add a window.",
        ),
        // Loss lasts for the whole run.
        Fault::Loss(_) => return None,
    };
    let exposed = runs
        .iter()
        .filter(|run| run.mode.uses_gossip() || matches!(fault, Fault::Kill { .. }));
    let idle = exposed.filter(|run| is_decided_outside(run, &times));
    let modes = Vec::from_iter(idle.map(|run| run.mode.to_string()));
    let (last, others) = modes.split_last()?;
    let modes = match others {
        [] => last.clone(),
        _ => format!("{} and {last}", others.join(", ")),
    };
    let was_sent = runs
        .iter()
        .any(|run| measured_during(run, &times).next().is_some());
    let reason = if was_sent {
        "the limit was already spent"
    } else {
        "no request of a measured window was sent during it"
    };
    Some(format!(
        "The fault `{fault}` had no chance to matter in {modes} mode, because {reason}. {remedy}"
    ))
}

/// Returns whether `run` admitted all that the limit allows, and none of it during `times`.
fn is_decided_outside(run: &ModeResult, times: &Range<Duration>) -> bool {
    run.tally.under_admission == 0
        && measured_during(run, times).all(|one| one.outcome != RequestOutcome::Admitted)
}

/// Returns the requests that count toward the result and were in flight during `times`.
fn measured_during<'a>(
    run: &'a ModeResult,
    times: &'a Range<Duration>,
) -> impl Iterator<Item = &'a RequestRecord> {
    let requests = run.details.requests.iter();
    // Requests after the last complete window are drawn, but not counted.
    let measured = requests.filter(|one| {
        run.details
            .measured_until
            .is_none_or(|end| one.window_start < end)
    });
    measured.filter(|one| one.sent_at < times.end && one.ended_at >= times.start)
}

#[cfg(test)]
mod tests {
    use weir_core::{UnixMillis, Window};

    use super::*;
    use crate::compare::statistics::AdmissionStats;

    const LIMIT: u64 = 4;
    const WINDOW: Window = Window {
        start: UnixMillis(0),
        end: UnixMillis(10_000),
    };

    /// Returns a run with one request per second, round-robin on three nodes. `+` is an admitted request, and `-` a denied one.
    fn run(mode: &str, outcomes: &str) -> ModeResult {
        let requests = outcomes.chars().zip(0..).map(|(outcome, second)| RequestRecord {
            sent_at: Duration::from_secs(second),
            ended_at: Duration::from_millis(second * 1_000 + 100),
            node_index: second as usize % 3,
            client_index: 0,
            window_start: UnixMillis(second / 10 * 10_000),
            outcome: if outcome == '+' {
                RequestOutcome::Admitted
            } else {
                RequestOutcome::Denied
            },
        });
        let mut run = ModeResult::without_requests(mode.parse().unwrap());
        run.details.requests = requests.collect();
        run.details.measured_until = Some(WINDOW.end);
        run.tally = AdmissionStats::new(&run.details.requests, &[WINDOW], LIMIT);
        run
    }

    /// Returns the sentences after those of the runs.
    fn remarks(runs: &[ModeResult], faults: &str) -> String {
        let faults = Vec::from_iter(faults.split_whitespace().map(|fault| fault.parse().unwrap()));
        conclusion(runs, &faults)[runs.len()..].join("\n")
    }

    #[test]
    fn each_mode_is_compared_with_the_limit() {
        let runs = [
            run("local", "++++++++--"),
            run("gossip", "++++------"),
            run("bounded", "+++-------"),
        ];
        assert_eq!(
            conclusion(&runs, &[]),
            [
                "In local mode, the cluster admitted 8 of 10 requests, 4 more than the limit allows. At worst, a client got 2.00 times its limit.",
                "In gossip mode, the cluster admitted 4 of 10 requests, exactly what the limit allows.",
                "In bounded mode, the cluster admitted 3 of 10 requests, 1 fewer than the limit allows.",
            ]
        );
    }

    #[test]
    fn an_excess_and_a_shortfall_do_not_cancel_out() {
        let mut run = run("gossip", "++++------");
        (run.tally.over_admission, run.tally.under_admission) = (2, 2);
        assert!(describe_run(&run).contains("of which 2 were over the limit, and denied 2 within it."));
    }

    #[test]
    fn a_fault_after_the_limit_is_spent_had_no_chance() {
        let runs = [
            run("local", "++++++++--"),
            run("gossip", "++++------"),
            run("bounded", "++++------"),
        ];
        let late = remarks(&runs, "partition:0s..1s partition:4s..9s");
        assert!(
            late.starts_with("The fault `partition:4s..9s` had no chance to matter in gossip and bounded mode, because the limit"),
            "{late}"
        );
        assert!(remarks(&runs, "kill:1@4s").contains("in gossip and bounded mode"));
        assert!(remarks(&runs, "kill:1@8s").contains("in local, gossip and bounded mode"));
    }

    #[test]
    fn a_fault_that_could_change_a_decision_gets_no_remark() {
        let exact = [run("gossip", "++++------")];
        // The last admitted request is in flight until 3.1 s.
        assert_eq!(remarks(&exact, "partition:3s50ms..9s kill:1@3s loss:5%"), "");
        assert_eq!(remarks(&[run("bounded", "++--------")], "partition:2s..10s"), "");
    }

    #[test]
    fn a_fault_in_a_window_that_is_not_measured_had_no_chance() {
        let remark = remarks(&[run("gossip", "++++------+++")], "partition:10s..13s");
        assert!(remark.contains("no request of a measured window"), "{remark}");
    }

    #[test]
    fn traffic_that_cannot_tell_the_modes_apart_is_named() {
        assert!(remarks(&[run("local", "++++")], "").starts_with("No client sent more than its limit"));
        let mut single = run("local", "++++-");
        assert_eq!(remarks(std::slice::from_ref(&single), ""), "");
        for request in &mut single.details.requests {
            request.node_index = 0;
        }
        assert_eq!(
            remarks(std::slice::from_ref(&single), ""),
            "",
            "a target may be a load balancer"
        );
        single.upstream_received = Some(4);
        assert!(remarks(&[single], "").starts_with("Every request went to one node"));
    }

    #[test]
    fn unequal_numbers_of_measured_requests_are_explained() {
        let runs = [run("local", "++++++"), run("gossip", "++++-")];
        assert!(remarks(&runs, "").starts_with("Every mode was sent the same requests"));
    }

    #[test]
    fn a_concurrency_limit_is_described_by_its_peak() {
        let mut run = run("gossip", "+++++-");
        (run.windows, run.upstream_peak) = (0, Some(9));
        assert!(describe_run(&run).ends_with("limit allows. A client had up to 9 requests in flight."));
    }
}
