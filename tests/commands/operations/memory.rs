//! The resident memory of a node with a large configuration: at rest, during a reload, and after it.

use std::fs;
use std::path::Path;

use rustix::process::Signal;

use crate::node::{Node, wait_for};

/// The base configuration. Port 0 makes the node store a second `Config`, which has the addresses that it actually bound.
const BASE: &str = "node_id: a\nlisten: 127.0.0.1:0\nadmin: {listen: 127.0.0.1:0}\nlog: {json: true}\n\
    proxy: {workers: 1}\nupstreams: [{name: app, targets: 'http://127.0.0.1:9'}]\n\
    rules: [{name: all, by: ip, windows: 100/minute}]\n";

/// Returns the current and the peak anonymous memory of `node`, in bytes.
fn usage(node: &Node) -> (usize, usize) {
    let status = fs::read_to_string(format!("/proc/{}/status", node.process_id())).unwrap();
    let bytes = |name: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        value.trim_end_matches("kB").trim().parse::<usize>().unwrap() * 1024
    };
    (bytes("RssAnon:"), bytes("VmHWM:") - bytes("RssFile:"))
}

fn reload(node: &Node) {
    node.signal(Signal::HUP);
    node.logged("configuration reloaded");
}

/// Checks the memory used per item of a configuration list, which starts with the YAML text `head`. Compares a node that has
/// `count` items with a node that has one. `rest_max` and `peak_max` are the allowed bytes per item at rest and at the peak.
fn check(head: &str, item: fn(usize) -> String, count: usize, [rest_max, peak_max]: [usize; 2]) {
    let start = |count| {
        let items: String = (0..count).map(item).collect();
        // With a delay, timing decides how much freed memory is reused, and thus stays resident, before it is purged.
        let variables = [("MIMALLOC_PURGE_DELAY", Path::new("0"))];
        let node = Node::with(format!("{BASE}{head}{items}"), &variables);
        node.becomes_ready();
        node
    };
    let small = start(1);
    reload(&small);
    let (_, base) = usage(&small);
    let node = start(count);
    let each = |bytes: usize| bytes.saturating_sub(base) / count;
    let settle = |when: &str| {
        wait_for(|| match each(usage(&node).0) {
            rest if rest <= rest_max => Ok(()),
            rest => Err(format!("{rest} bytes each after {when}")),
        });
    };
    settle("the start");
    reload(&node);
    settle("a reload");
    let peak = each(usage(&node).1);
    assert!(peak <= peak_max, "{peak} bytes each at the peak");
}

const CONSUMERS: &str = "all_routes: {auth: on}\nconsumers:\n";

fn consumer(n: usize) -> String {
    format!(
        "- {{name: c{n}, groups: [g{}], keys: ['sha256:{n:064x}']}}\n",
        n % 5
    )
}

#[test]
fn a_consumer_takes_at_most_1100_bytes_and_2500_during_a_reload() {
    check(CONSUMERS, consumer, 20_000, [1_100, 2_500]);
}

#[test]
fn an_idle_node_returns_the_memory_of_a_reload_with_the_default_purge_delay() {
    let consumers: String = (0..20_000).map(consumer).collect();
    let node = Node::with(format!("{BASE}{CONSUMERS}{consumers}"), &[]);
    node.becomes_ready();
    reload(&node);
    // The previous configuration and the parsed file are about half of the peak.
    wait_for(|| match usage(&node) {
        (rest, peak) if rest <= peak / 5 * 4 => Ok(()),
        (rest, peak) => Err(format!("{rest} of {peak} bytes are still resident")),
    });
}

#[test]
fn a_route_takes_at_most_5000_bytes_and_10000_during_a_reload() {
    let route = |n| format!("- {{name: r{n}, hosts: [a.test], path_prefix: /api/{n}, upstream: app}}\n");
    check("routes:\n", route, 3_000, [5_000, 10_000]);
}

fn allows_huge_pages(process: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    status.contains("THP_enabled:\t1")
}

#[test]
#[expect(unsafe_code, reason = "the setting is inherited from the parent process")]
#[cfg(target_os = "linux")]
fn huge_pages_stay_disabled_if_the_operator_has_disabled_them() {
    use std::os::unix::process::CommandExt as _;

    let disable = || Ok(rustix::thread::disable_transparent_huge_pages(true)?);
    // SAFETY: the closure only makes a system call.
    let by_parent = Node::start(BASE, |command| unsafe { command.pre_exec(disable) });
    let by_variable = Node::with(BASE, &[("MIMALLOC_ALLOW_THP", Path::new("0"))]);
    for node in [by_parent, by_variable] {
        assert!(!allows_huge_pages(node.process_id()));
    }
}

#[test]
fn the_allocator_neither_asks_for_huge_pages_nor_denies_them_to_the_counter_table() {
    let node = Node::with(BASE, &[]);
    node.becomes_ready();
    assert_eq!(
        allows_huge_pages(node.process_id()),
        allows_huge_pages(std::process::id())
    );
    let mappings = fs::read_to_string(format!("/proc/{}/smaps", node.process_id())).unwrap();
    let mut kib = 0;
    for line in mappings.lines() {
        if let Some(size) = line.strip_prefix("Size:") {
            kib = size.trim_end_matches("kB").trim().parse().unwrap();
        } else if line.starts_with("VmFlags:") && line.contains(" hg") {
            // An arena of the allocator has 1 GiB.
            assert!(kib < 512 << 10, "a mapping of {kib} KiB asks for huge pages");
        }
    }
}
