//! The causes that are not rows of this module's tables, and the check that every code is accounted for.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::{burst_protection, capacity, configuration, membership, proxy, service};

/// The causes for which a test in another file provokes the finding, follows its remedy and sees it clear. Each entry has the
/// code, the file and the function.
#[rustfmt::skip]
const COVERED_ELSEWHERE: &[(&str, &str, &str)] = &[
    ("alone", MISTAKES, "stateless_firewalls_drop_all_gossip"),
    ("alone", MISTAKES, "seeds_have_the_wrong_port"),
    ("alone", MISTAKES, "gossip_listens_on_loopback"),
    ("alone", MISTAKES, "one_node_lacks_the_cluster_section"),
    ("alone", NAMES, "seeds_have_only_ipv6_addresses"),
    ("seed-silent", "cluster-tests/tests/scenarios/hosts/seeds.rs", "a_node_that_never_connected_is_missing_from_every_report"),
    ("name-not-found", NAMES, "a_discovery_name_without_a_record_is_urgent_until_it_has_one"),
    ("name-not-found", NAMES, "a_mistyped_seed_of_a_complete_cluster_is_less_urgent"),
    ("gossip-rejected", MISTAKES, "one_node_has_another_gossip_key"),
    ("gossip-rejected", MISTAKES, "one_node_has_another_cluster_id"),
    ("duplicate-node-id", MISTAKES, "all_nodes_have_one_id"),
    ("configuration-differs", MISTAKES, "one_node_has_another_limit"),
    ("configuration-differs", MISTAKES, "one_node_lacks_the_identity_secret"),
    ("credentials-differ", MISTAKES, "one_node_misses_the_reload_that_protects_a_route"),
    ("credentials-differ", "cluster-tests/tests/scenarios/configuration/consumers.rs", "a_key_that_one_node_has_not_revoked_is_reported_until_that_node_reloads"),
    ("modes-differ", MISTAKES, "one_node_is_in_local_mode"),
    ("proxy-not-trusted", MISTAKES, "the_load_balancer_is_not_trusted"),
    ("burst-protection-unreachable", MISTAKES, "all_nodes_advertise_one_address"),
    ("burst-protection-unreachable", "cluster-tests/tests/scenarios/hosts/addresses.rs", "a_node_behind_nat_is_diagnosed_and_works_with_an_explicit_address"),
    ("burst-protection-unreachable", "cluster-tests/tests/scenarios/limits/burst_protection.rs", "one_blocked_link_is_reported_by_every_node_until_it_is_open_again"),
    ("burst-protection-old-version", "scripts/python/upgrade/__main__.py", "roll"),
    ("no-allowance", SWITCHING, "an_outage_is_reported_and_an_immediate_switch_ends_it_for_the_whole_window"),
    ("no-allowance", "cluster-tests/tests/scenarios/bounded/start.rs", "a_silent_seed_is_named_until_it_is_forgotten_and_delays_no_rolling_restart"),
    ("allowance-lost", SWITCHING, "allowance_that_a_crash_has_lost_is_reported_after_the_node_is_back"),
    ("upstream-fails", NAMES, "the_name_of_an_upstream_never_had_a_record"),
    ("upstream-fails", NAMES, "the_name_of_an_upstream_loses_its_record"),
    ("policy-not-enforced", CONTROLLER, "an_invalid_file_blocks_no_change_and_an_invalid_window_is_reported"),
    ("kubernetes-forbidden", CONTROLLER, "a_missing_permission_is_reported_until_it_is_granted"),
    ("kubernetes-stalled", "scripts/python/controller/releases.py", "check_outage"),
    ("no-configuration", "scripts/python/ratelimit/xds.py", "run"),
    ("xds-disconnected", "scripts/python/ratelimit/xds.py", "run"),
    ("change-ignored", "scripts/python/ratelimit/interface.py", "swapped_root"),
];

const MISTAKES: &str = "cluster-tests/tests/scenarios/hosts/mistakes.rs";
const NAMES: &str = "cluster-tests/tests/scenarios/hosts/names.rs";
const SWITCHING: &str = "cluster-tests/tests/scenarios/bounded/switching.rs";
const CONTROLLER: &str = "cluster-tests/tests/scenarios/kubernetes/controller.rs";

/// The codes that no test provokes, each with the reason.
///
/// Two causes of `upstream-fails` have no row either: a full connection pool, and a lack of files or ports on the node.
/// Both need requests that stay in flight while others fail, which no step provides.
#[rustfmt::skip]
const NOT_PROVOKED: &[(&str, &str)] = &[
    ("too-many-members", "needs about 1,000 running nodes"),
    ("too-many-replicas", "needs 30,720 restarts within one window"),
    ("too-many-windows", "needs 28,672 windows in use at once, which takes thousands of rules and traffic for each"),
    ("send-queue-full", "needs counts that change faster than a socket sends, which depends on the machine"),
    ("burst-protection-lagging", "needs a node that runs but lacks CPU time, which depends on the machine"),
    ("versions-differ", "needs the binary of another release, which the scenarios do not have"),
    ("peers-ignore-clients", "needs the binary of version 0.3.0 or earlier, which the scenarios do not have"),
];

fn repository_path(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// Returns the codes in Weir's source. A code is a single lowercase word or phrase with hyphens, after an urgency or a `=>`.
fn defined_codes() -> BTreeSet<String> {
    let directory = fs::read_dir(repository_path("src/telemetry/problem")).expect("the directory exists");
    let files = directory.map(|entry| entry.expect("it is readable").path());
    let mut codes = BTreeSet::new();
    for file in files.chain([repository_path("src/admin/status.rs")]) {
        let source = fs::read_to_string(file).expect("the file is readable");
        let pieces = Vec::from_iter(source.split('"'));
        for pair in pieces.windows(2) {
            let (before, text) = (pair[0].trim_end(), pair[1]);
            let is_code = ["Now,", "Soon,", "Note,", "(urgency,", "=>"]
                .iter()
                .any(|it| before.ends_with(it))
                && !text.is_empty()
                && text.chars().all(|it| it.is_ascii_lowercase() || it == '-');
            codes.extend(is_code.then(|| text.to_owned()));
        }
    }
    codes
}

#[test]
fn every_code_has_a_test_of_its_remedy_or_a_reason_why_not() {
    let tables = [
        burst_protection::CASES,
        capacity::CASES,
        configuration::CASES,
        membership::CASES,
        proxy::CASES,
        service::CASES,
    ];
    let rows = tables.into_iter().flatten().map(|case| case.code);
    let tested = BTreeSet::from_iter(rows.chain(COVERED_ELSEWHERE.iter().map(|(code, ..)| *code)));
    for (code, reason) in NOT_PROVOKED {
        assert!(!tested.contains(code), "{code} has a test, although it {reason}");
    }
    let listed = tested
        .into_iter()
        .chain(NOT_PROVOKED.iter().map(|(code, _)| *code));
    let (listed, defined) = (BTreeSet::from_iter(listed.map(str::to_owned)), defined_codes());
    let differing = Vec::from_iter(listed.symmetric_difference(&defined));
    assert!(
        differing.is_empty(),
        "these codes have no row, or no longer exist: {differing:?}"
    );
}

#[test]
fn the_tests_in_other_files_exist() {
    for (code, file, function) in COVERED_ELSEWHERE {
        let source = fs::read_to_string(repository_path(file)).unwrap_or_default();
        let is_defined = ["fn", "def"]
            .iter()
            .any(|keyword| source.contains(&format!("{keyword} {function}(")));
        assert!(is_defined, "{code}: {file} has no {function}");
    }
}
