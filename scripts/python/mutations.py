"""Deliberate faults in the limiter, each with the default test that must catch it. See scripts/mutations."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

SWITCH = """
#[doc(hidden)]
pub fn is_mutated(name: &str) -> bool {
    static NAME: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    NAME.get_or_init(|| std::env::var("WEIR_MUTATION").unwrap_or_default()) == name
}
"""

NO_FAULT = "differential::without_a_fault"
FAULTY_NODE = "differential::a_slow_stalled"
PARTITION = "differential::each_side"
FULL_TABLE = "differential::a_full_table"
STARVED = "differential::a_starved_node"
THROTTLED = "directed::a_throttled_arbiter"
REMAINDER = "tests::costs::the_remainder"
SHORT_WAIT = "tests::costs::a_request_that_stops"
MIXED_FLOOD = "tests::costs::a_flood"
STEADY_SWAPS = "tests::bounded::steady_requests_use"
BILLS = "clients::tests::bills"


@dataclass(frozen=True)
class Mutation:
    name: str
    # Below src/core.
    file: str
    # Occurs once in the file.
    text: str
    # `$` stands for the text, and `ON` for the switch.
    replacement: str
    test: str


def skip(name: str, file: str, function: str, result: str, test: str) -> Mutation:
    """Returns the fault in which `function` does nothing, and returns `result`."""
    return Mutation(name, file, f"fn {function}(", f"if ON {{ return {result}; }}", test)


MUTATIONS = [
    # Rules that only a cluster breaks.
    skip("no-bans", "decide/limiter/bans_and_pools.rs", "count_denial_toward_ban", "", NO_FAULT),
    Mutation(
        "no-sliding",
        "table/sliding.rs",
        "let weighted = mul_div_ceil(previous.hits, left, length);",
        "$ if ON { return 0; }",
        NO_FAULT,
    ),
    skip("no-queues", "decide/admission/transitions.rs", "rule_queue_limit", "None", NO_FAULT),
    Mutation(
        "no-response-queue",
        "decide/rules/non_window.rs",
        "counts_statuses.then_some(",
        "(counts_statuses && !ON).then_some(",
        NO_FAULT,
    ),
    skip("reset-keeps-bucket", "decide/limiter/bans_and_pools.rs", "reset_non_window_limits", "", NO_FAULT),
    Mutation(
        "silent-peer-blocks-pools",
        "lease/pool/ledger/mod.rs",
        "let free = if self.any_usage_unknown(view.cluster)",
        "$ || ON && !view.suspects.is_empty()",
        "tests::levels::no_change_of_the_arbiter",
    ),
    # Leases of windows.
    Mutation(
        "double-implicit-lease",
        "lease/window/size.rs",
        "(room / (2 * nodes.max(1))).max(1)",
        "$ * if ON { 3 } else { 1 }",
        NO_FAULT,
    ),
    Mutation(
        "unreported-nodes-hold-nothing",
        "lease/window/ledger.rs",
        "size::upper_bound(count, self.effective_limit, cluster.node_count)",
        "if ON { 0 } else { $ }",
        NO_FAULT,
    ),
    skip("no-recalls", "lease/window/ledger.rs", "recall_targets", "Vec::new()", NO_FAULT),
    Mutation(
        "grants-of-any-term",
        "lease/window/account.rs",
        "grant.term != self.lease_term",
        "$ && !ON",
        "tests::bursts::a_grant_that_a_recall",
    ),
    Mutation(
        "no-preemption",
        "lease/window/ledger.rs",
        "let preempts = is_repeated",
        "$ && !ON",
        "tests::bursts::requests_that_each",
    ),
    Mutation(
        "no-recall-for-renewals",
        "lease/window/ledger.rs",
        "if is_renewal && is_short",
        "$ && !ON",
        "tests::bursts::no_request_waits",
    ),
    skip("leases-outlive-their-ledger", "lease/window/holder.rs", "ceiling_without_ledger", "1 << 20", NO_FAULT),
    skip("no-reserve", "decide/waiting/leases.rs", "has_costlier_request", "false", "tests::costs::a_cheaper_request"),
    Mutation(
        "reserve-adds-to-demand",
        "decide/waiting/leases.rs",
        "!waiter.is_being_decided() && !waiter.is_in_reserve()",
        "!waiter.is_being_decided() && (ON || !waiter.is_in_reserve())",
        "tests::costs::requests_in_reserve",
    ),
    # Buckets and slots.
    skip("no-wait-for-remainders", "lease/pool/ledger/entry.rs", "returnable_tokens", "0", REMAINDER),
    Mutation(
        "remainders-count-as-holds",
        "lease/pool/ledger/mod.rs",
        "available.saturating_add(of_others)",
        "if ON { available } else { $ }",
        SHORT_WAIT,
    ),
    Mutation(
        "short-waits-await-remainders",
        "lease/pool/permit.rs",
        "matches!(wait, WaitPolicy::BrieflyForArbiter)",
        "$ && !ON",
        SHORT_WAIT,
    ),
    Mutation(
        "nodes-ignore-remainders",
        "lease/pool/state/mod.rs",
        "self.returnable_tokens * u64::from(sharing.is_shared())",
        "if ON { 0 } else { $ }",
        "tests::costs::a_request_asks",
    ),
    Mutation(
        "no-recall-of-remainders",
        "lease/pool/ledger/rounds.rs",
        "returnable > 0",
        "$ && !ON",
        "tests::costs::no_request_times_out",
    ),
    Mutation(
        "wait-outlasts-no-stall",
        "decide/admission/state.rs",
        "2 * peer_timeout",
        "(2 - u32::from(ON)) * peer_timeout",
        "tests::costs::no_request_times_out",
    ),
    Mutation(
        "wait-despite-earlier-releases",
        "lease/pool/ledger/entry.rs",
        "cluster.all_know_remainders",
        "($ || ON)",
        "tests::costs::no_request_waits_for",
    ),
    Mutation(
        "wait-despite-refill",
        "lease/pool/ledger/entry.rs",
        "shape.refill_time(in_transit) > cluster.reply_timeout",
        "($ || ON)",
        MIXED_FLOOD,
    ),
    Mutation(
        "wait-despite-refunds",
        "lease/pool/ledger/entry.rs",
        "self.report.token_holds.refunded == 0",
        "($ || ON)",
        MIXED_FLOOD,
    ),
    Mutation(
        "own-costs-count-as-holds",
        "lease/pool/state/account.rs",
        "self.shape.refill_nanos(uncharged)",
        "if ON { 0 } else { $ }",
        NO_FAULT,
    ),
    Mutation(
        "no-backdating",
        "lease/pool/ledger/mod.rs",
        "entry.last_spent_at.min(now)",
        "if ON { now } else { $ }",
        "tests::levels::tokens_that_are",
    ),
    Mutation(
        "tokens-charged-twice",
        "lease/pool/ledger/mod.rs",
        "report.nanos_to_full, uncharged,",
        "report.nanos_to_full, if ON { 0 } else { uncharged },",
        "tests::levels::a_new_arbiter_charges",
    ),
    Mutation(
        "polled-tokens-charged-twice",
        "lease/pool/state/account.rs",
        "self.charged_tokens.wrapping_sub(self.spent()).min(0)",
        "if ON { 0 } else { $ }",
        "tests::levels::a_new_arbiter_charges",
    ),
    Mutation(
        "grants-survive-stalls",
        "lease/mod.rs",
        "LeaseMessage::PoolGrant(_) if self.stall_detector.is_draining_socket(now.monotonic)",
        "$ && !ON",
        "directed::a_node_that_was_declared_dead",
    ),
    Mutation(
        "costs-wait-for-the-tick",
        "lease/pool/state/mod.rs",
        "if is_urgent",
        "$ && !ON",
        "tests::levels::a_crash_returns",
    ),
    skip(
        "no-poll-by-successors",
        "lease/pool/ledger/mod.rs",
        "has_unknown_usage",
        "false",
        "tests::pools::a_new_arbiter_grants_no",
    ),
    Mutation(
        "no-poll-of-slow-nodes",
        "lease/pool/ledger/mod.rs",
        "lagging.len() > 1",
        "$ && !ON",
        "directed::the_slots_of_two_slow_nodes",
    ),
    Mutation(
        "first-round-denies-slots",
        "lease/pool/ledger/rounds.rs",
        "self.has_finished_recall && entries",
        "(ON || self.has_finished_recall) && entries",
        "tests::pools::a_worker_that_moves",
    ),
    Mutation(
        "no-implicit-pause",
        "lease/pool/arbiter.rs",
        "now.monotonic + IMPLICIT_LEASE_PAUSE",
        "if ON { now.monotonic } else { $ }",
        "tests::pools::a_node_that_leaves",
    ),
    Mutation(
        "client-limits-misread-levels",
        "lease/bucket/shape.rs",
        "else if has_same_rule",
        "$ && !ON",
        "tests::changes::a_client_limit_on_a_single_node",
    ),
    skip("refunds-are-lost", "lease/bucket/balance.rs", "cap_held_tokens", "", NO_FAULT),
    skip("no-standby", "lease/slots/standby.rs", "slots_of", "0", FAULTY_NODE),
    Mutation(
        "no-urgent-levels",
        "lease/pool/arbiter.rs",
        "self.must_push_bucket_levels |= is_urgent",
        "$ && !ON",
        "directed::a_successor_knows",
    ),
    skip(
        "no-quiet-nodes",
        "lease/pool/ledger/mod.rs",
        "mark_possible_implicit_leases",
        "",
        "tests::pools::a_node_that_returns",
    ),
    # Transfers of tokens in bounded mode.
    Mutation(
        "gains-need-an-open-request",
        "bounded/tokens/mod.rs",
        "state.has_peer_gained = true;",
        "state.has_peer_gained = !ON || state.attempts > 0;",
        "tokens::tests::a_gain_between_two_empty_replies",
    ),
    Mutation(
        "gains-outlast-grants",
        "bounded/tokens/mod.rs",
        "*entry_or_default(&mut self.open_requests, grantor) = RequestState::default();",
        "if ON { entry_or_default(&mut self.open_requests, grantor).close_request(); } else { $ }",
        "tokens::tests::a_peer_that_grants_its_last_tokens",
    ),
    skip("unspent-grants-stay", "bounded/tokens/mod.rs", "allow_retry_by", "", "tests::bounded::tokens_that_a_peer"),
    Mutation(
        "exhaustion-outlasts-grants",
        "bounded/transfer/donor.rs",
        "transfers.retry_at() > Some(retry_at)",
        "$ && !ON",
        "transfer::tests::an_exhausted_node_asks",
    ),
    Mutation(
        "grants-are-asked-back-at-once",
        "bounded/transfer/donor.rs",
        "let retry_at =",
        "if ON { transfers.record_peer_gain(requester.id_hash()); } $",
        "tests::bounded::few_requests_time_out",
    ),
    Mutation(
        "swaps-repeat",
        "bounded/transfer/donor.rs",
        "requester.id() < context.origins.local_id()",
        "$ && !ON",
        STEADY_SWAPS,
    ),
    Mutation(
        "empty-replies-overtake-grants",
        "bounded/tokens/mod.rs",
        "self.recheck_at = Some(at);",
        "if !ON { $ }",
        STEADY_SWAPS,
    ),
    # Faults and their reports.
    skip("no-pauses", "lease/peers/stall.rs", "record_iteration_gap", "", THROTTLED),
    Mutation(
        "no-rejoin",
        "lease/handover.rs",
        "self.peers.is_local_health_acked()",
        "(ON || $)",
        "tests::bursts::after_a_long_stall",
    ),
    Mutation(
        "one-cluster-size",
        "lease/mod.rs",
        "self.peers.cluster_size_range = (smallest.max(2), largest);",
        "let (smallest, largest) = if ON { [self.peers.node_count(); 2].into() } else { (smallest, largest) }; $",
        "tests::bursts::nodes_that_learn",
    ),
    Mutation(
        "slow-nodes-keep-no-grants",
        "lease/window/ledger.rs",
        "count.max(entry.map_or(0, |entry| entry.covered_count))",
        "if ON { count } else { $ }",
        "tests::bursts::the_grants_that_a_lagging_node",
    ),
    Mutation(
        "no-survey",
        "lease/peers/peer_set.rs",
        "if suspect.is_some() && self.probed_all_at",
        "if !ON && suspect.is_some() && self.probed_all_at",
        "tests::bursts::a_side_of_a_partition",
    ),
    Mutation(
        "no-common-layout",
        "lease/peers/arbiters.rs",
        "if local.is_legacy()",
        "$ || ON",
        "tests::bursts::nodes_that_disagree",
    ),
    Mutation(
        "no-batches",
        "lease/peers/peer_set.rs",
        "|| !self.has_urgent_message",
        "$ && !ON",
        "tests::bursts::a_flood_of_new",
    ),
    Mutation(
        "always-batches",
        "lease/peers/peer_set.rs",
        "batch.messages.is_empty()",
        "$ && !ON",
        "tests::bursts::a_burst_on_one_node",
    ),
    Mutation("new-term-drops-grants", "lease/window/ledger.rs", "!is_new_term || ", "$ !ON && ", "tests::bursts::loss"),
    Mutation(
        "no-settling",
        "lease/handover.rs",
        "now.monotonic + self.peers.propagation_time()",
        "if ON { now.monotonic } else { $ }",
        FAULTY_NODE,
    ),
    skip("leases-survive-stalls", "lease/handover.rs", "drop_leases", "", FAULTY_NODE),
    skip("no-lag", "lease/peers/stall.rs", "mark_lagging", "", THROTTLED),
    Mutation("leaving-is-silent", "lease/handover.rs", "if self.peers.is_leaving", "$ && !ON", NO_FAULT),
    skip("takeovers-unreported", "lease/health.rs", "record_arbiter_takeover", "", PARTITION),
    skip("full-table-unreported", "table/capacity_loss.rs", "lost_counters", "0", FULL_TABLE),
    skip("starvation-blames-network", "lease/peers/link.rs", "record_frame_while_unhealthy", "", STARVED),
    skip("starvation-blames-clock", "lease/handover.rs", "has_socket_backlog", "false", STARVED),
    # Bills.
    Mutation("shadow-rule-takes-the-bill", "clients/meter.rs", "rule.options.shadow", "$ && !ON", BILLS),
    Mutation("first-charge-is-billed", "decide/charges.rs", "known.hits < charge.hits", "$ && !ON", BILLS),
    Mutation(
        "last-equal-charge-is-billed",
        "decide/charges.rs",
        " => *known = *charge",
        " || ON && known.hits == charge.hits$",
        BILLS,
    ),
    Mutation("every-charge-is-billed", "decide/charges.rs", "bill_of(known) == bill_of(charge)", "$ && !ON", BILLS),
    skip("no-shared-bills", "decide/charges.rs", "is_same_bill", "false", BILLS),
]


def apply(mutation: Mutation, core: Path) -> None:
    path = core / mutation.file
    source, text = path.read_text(), mutation.text
    if source.count(text) != 1:
        sys.exit(f"FAILED: {mutation.name}: `{text}` no longer occurs once in {mutation.file}")
    replacement = mutation.replacement.replace("ON", f'crate::is_mutated("{mutation.name}")')
    if text.startswith("fn "):
        body = source.index("{\n", source.index(text)) + 2
        path.write_text(source[:body] + replacement + source[body:])
    else:
        path.write_text(source.replace(text, replacement.replace("$", text)))


def build(work: Path) -> list[str]:
    """Returns the test binaries of the core and of the simulator, with all mutations."""
    files = subprocess.run(["git", "ls-files", "-z"], check=True, capture_output=True, text=True).stdout
    for file in filter(os.path.isfile, files.split("\0")):
        (work / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(file, work / file)
    for mutation in MUTATIONS:
        apply(mutation, work / "src/core")
    with (work / "src/core/lib.rs").open("a") as lib:
        lib.write(SWITCH)
    # A feature of its own keeps these artifacts apart from those of the real code, whose dependencies they share.
    manifest = work / "src/core/Cargo.toml"
    manifest.write_text(manifest.read_text().replace("[features]\n", "[features]\nmutated = []\n"))
    target = Path(os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
    command = ["cargo", "test", "--package=weir-core", "--package=weir-sim", "--lib", "--no-run"]
    command += ["--message-format=json-render-diagnostics", f"--target-dir={target}", "--features=weir-core/mutated"]
    built = subprocess.run(command, cwd=work, check=True, stdout=subprocess.PIPE)
    executables = (json.loads(line).get("executable") for line in built.stdout.splitlines())
    return list(filter(None, executables))


def run(binaries: list[str], mutation: str, *tests: str, **variables: str) -> list[subprocess.CompletedProcess[str]]:
    environment = {**os.environ, "WEIR_MUTATION": mutation, "PROPTEST_MAX_SHRINK_ITERS": "0", **variables}
    with tempfile.TemporaryDirectory() as folder:
        commands = ([binary, "--nocapture", *tests] for binary in binaries)
        return [
            subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
            for command in commands
        ]


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/mutations")
    parser.add_argument("--figures", action="store_true")
    parser.add_argument("names", nargs="*", metavar="NAME")
    args = parser.parse_args()
    if unknown := set(args.names) - {mutation.name for mutation in MUTATIONS}:
        parser.error(f"unknown mutations: {', '.join(sorted(unknown))}")
    selected = [mutation for mutation in MUTATIONS if mutation.name in args.names or not args.names]
    with tempfile.TemporaryDirectory() as work:
        binaries = build(Path(work))
    for unchanged in run(binaries, "", *{mutation.test for mutation in selected}):
        if unchanged.returncode != 0:
            sys.exit(f"FAILED: the tests fail without a mutation\n{unchanged.stdout}{unchanged.stderr}")
    survivors = 0
    for mutation in selected:
        is_caught = any("test result: FAILED" in it.stdout for it in run(binaries, mutation.name, mutation.test))
        print(f"{'caught' if is_caught else 'SURVIVED'}: {mutation.name} ({mutation.test})", flush=True)
        survivors += not is_caught
        if args.figures:
            results = run(binaries, mutation.name, "differential", WEIR_SCENARIOS="0..1200")
            lines = (line for result in results for line in result.stdout.splitlines())
            print(*(f"    {line}" for line in lines if "throughput" in line), sep="\n")
    print(f"mutations: {len(selected) - survivors} caught, {survivors} survived")
    return int(survivors > 0)


if __name__ == "__main__":
    sys.exit(main())
