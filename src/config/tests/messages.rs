//! Tests the exact error messages for invalid configurations.

use super::{collect_config_errors, prepend_base_yaml};
use crate::Config;
use crate::load::yaml_parser::FILE_BYTES_MAX;

#[test]
fn each_wrong_value_is_reported_with_its_place_key_and_remedy() {
    for (text, expected) in [
        (
            "lisen: x",
            "w.yaml:3:1: lisen: unknown key `lisen`; did you mean `listen`?",
        ),
        (
            "admin: {port: 1}",
            "w.yaml:3:9: admin.port: unknown key `port`; did you mean `listen`?",
        ),
        (
            "log: info",
            "w.yaml:3:6: log: expected a mapping, found a single value; add indented `KEY: VALUE` lines \
             below it",
        ),
        (
            "log: {filter: [info]}",
            "w.yaml:3:15: log.filter: expected a single value, found a list; put the value directly after \
             the colon",
        ),
        (
            "log: {filter: inof}",
            "w.yaml:3:15: log.filter: unknown log level `inof`; did you mean `info`?",
        ),
        (
            "log:\n  json:",
            "w.yaml:4:7: log.json: has no value; set a value or remove the key",
        ),
        (
            "log: {json: yes}",
            "w.yaml:3:13: log.json: invalid value `yes`: expected `true` or `false`",
        ),
        (
            "node_id: b",
            "w.yaml:3:1: node_id: duplicate key, first set at w.yaml:1:1; remove one of them",
        ),
        (
            "listen: localhost",
            "w.yaml:3:9: listen: invalid socket address `localhost`; use ADDRESS:PORT, such as \
             `127.0.0.1:8000` or `[::1]:8000`",
        ),
        (
            "listen: []",
            "w.yaml:3:9: listen: must not be empty; add an address, such as `127.0.0.1:8000`",
        ),
        (
            "listen: ['0.0.0.0:80', '127.0.0.1:80']",
            "w.yaml:3:24: listen[1]: duplicate listener address `127.0.0.1:80`; remove one of them",
        ),
        (
            "listen: 127.0.0.1:8001",
            "w.yaml:3:9: listen: the proxy and the admin API both listen on port 8001; use different ports",
        ),
        (
            "admin: {listen: '0.0.0.0:8001'}",
            "w.yaml:3:17: admin.listen: the admin API listens on non-loopback address `0.0.0.0:8001` \
             without an admin token; set `admin.token` (WEIR_ADMIN_TOKEN), or listen on 127.0.0.1",
        ),
        (
            "cluster: {gossip: '10.0.0.1:7946'}",
            "w.yaml:3:19: cluster.gossip: gossip listens on non-loopback address `10.0.0.1:7946` without \
             a gossip key; set `cluster.key_file` to a file created by `weir keygen`, or \
             `insecure_gossip: true` on a trusted network",
        ),
        (
            "cluster: {gossip: '0.0.0.0:7946', insecure_gossip: true}",
            "w.yaml:3:19: cluster.gossip: peers cannot reach this node at `0.0.0.0:7946`; set \
             `cluster.advertise` (--advertise) or POD_IP to an address that they can reach",
        ),
        (
            "cluster: {gossip: '0.0.0.0:7946', insecure_gossip: true, advertise: '[fd00::1]:7946'}",
            "w.yaml:3:19: cluster.gossip: `0.0.0.0:7946` does not accept IPv6, but this node advertises \
             an IPv6 address; listen on `[::]:7946`, which accepts IPv4 and IPv6",
        ),
        (
            "cluster: {key: s3cret}",
            "w.yaml:3:16: cluster.key: gossip keys are not allowed in the configuration file; use \
             `cluster.key_file` or WEIR_GOSSIP_KEY",
        ),
        (
            "cluster: {seeds: ['10.0.0.2:7946', 10.0.0.3]}",
            "w.yaml:3:36: cluster.seeds[1]: invalid seed address `10.0.0.3`; use HOST:PORT, such as \
             `10.0.0.2:7946` or `weir-0.weir:7946`",
        ),
        (
            "cluster: {dns: weir-peers}",
            "w.yaml:3:16: cluster.dns: invalid DNS name and port `weir-peers`; use NAME:PORT, such as \
             `weir-peers:7946`",
        ),
        (
            "cluster: {dns: '10.0.0.2:7946'}",
            "w.yaml:3:16: cluster.dns: expected a DNS name, found IP address `10.0.0.2:7946`; move it to \
             `cluster.seeds` (--seed)",
        ),
        (
            "sync: {tick: 100}",
            "w.yaml:3:14: sync.tick: invalid duration `100`; use a number and a unit, such as `100ms`, \
             `2s` or `1m`",
        ),
        (
            "sync: {tick: 1h}",
            "w.yaml:3:14: sync.tick: `1h` is out of range; use 5ms to 10s",
        ),
        (
            "sync: {alpha: 1}",
            "w.yaml:3:15: sync.alpha: `1` is out of range; use 0.001 to 0.999",
        ),
        (
            "sync: {alpha: 0.2001}",
            "w.yaml:3:15: sync.alpha: `0.2001` has more than three decimal places; round it to a multiple \
             of 0.001",
        ),
        (
            "sync: {epsilon: NaN}",
            "w.yaml:3:17: sync.epsilon: `NaN` is out of range; use 0 to 0.5",
        ),
        (
            "sync: {datagram_bytes: 511}",
            "w.yaml:3:24: sync.datagram_bytes: `511` is out of range; use 512 to 65000",
        ),
        (
            "limits: {max_keys: 1e6}",
            "w.yaml:3:20: limits.max_keys: invalid integer `1e6`",
        ),
        (
            "limits: {max_keys: 1023}",
            "w.yaml:3:20: limits.max_keys: `1023` is out of range; use 1024 to 100000000",
        ),
        (
            "proxy: {workers: 0}",
            "w.yaml:3:18: proxy.workers: `0` is out of range; use 1 to 256",
        ),
        (
            "proxy: {body_bytes_max: big}",
            "w.yaml:3:25: proxy.body_bytes_max: invalid size `big`; use a number of bytes, or a size such as \
             `10MB` or `512Mi`, or `unlimited`",
        ),
        (
            "proxy: {connections_per_client_max: 0}",
            "w.yaml:3:37: proxy.connections_per_client_max: `0` is out of range; \
             use 1 to 1000000, or `unlimited`",
        ),
        (
            "proxy: {request_line_bytes_max: 65001}",
            "w.yaml:3:33: proxy.request_line_bytes_max: `65001` is out of range; use 1024 to 65000",
        ),
        (
            "proxy: {send_timeout: 2h}",
            "w.yaml:3:23: proxy.send_timeout: `2h` is out of range; use 100ms to 1h",
        ),
        (
            "proxy: {trusted_proxies: 10.0.0.0/33}",
            "w.yaml:3:26: proxy.trusted_proxies: invalid CIDR range `10.0.0.0/33`; use ADDRESS/BITS, such \
             as `10.0.0.0/8`",
        ),
    ] {
        assert_eq!(
            collect_config_errors(&prepend_base_yaml(text)),
            [expected],
            "{text}"
        );
    }
}

#[test]
fn each_wrong_rule_upstream_and_route_is_reported() {
    for (text, expected) in [
        (
            "",
            "w.yaml:1:1: upstreams: missing; add an upstream to the file, or pass --upstream \
             http://HOST:PORT",
        ),
        (
            "upstreams: {}",
            "w.yaml:2:12: upstreams: expected a list, found a mapping; start each item with `- `",
        ),
        (
            "upstreams:\n- name: u",
            "w.yaml:3:3: upstreams[0].targets: missing; add at least one target, such as \
             `http://127.0.0.1:9000`",
        ),
        (
            "upstreams: [{name: u, targets: h:1}]",
            "w.yaml:2:32: upstreams[0].targets: invalid server URL `h:1`; use `http://h:1`",
        ),
        (
            "upstreams: [{name: u, targets: 'http://10.0.0.300'}]",
            "w.yaml:2:32: upstreams[0].targets: invalid server URL `http://10.0.0.300`; use \
             http://HOST:PORT or http://HOST:PORT/PATH",
        ),
        (
            "upstreams: [{name: u, targets: 'http://a'}, {name: u, targets: 'http://b'}]\n\
          routes: [{name: r, upstream: u}]",
            "w.yaml:2:52: upstreams[1].name: duplicate name `u`, first used by upstreams[0].name at \
             w.yaml:2:20; choose a different name",
        ),
        (
            "upstreams: [{name: u, targets: 'http://a'}, {name: v, targets: 'http://b'}]",
            "w.yaml:1:1: routes: 2 upstreams are defined, but no route selects one; add at least one route",
        ),
    ] {
        let actual = collect_config_errors(&format!("node_id: a\n{text}"));
        assert_eq!(actual, [expected], "{text}");
    }
    for (text, expected) in [
        (
            "routes: [{upstream: app}]",
            "w.yaml:3:10: routes[0].name: missing; set a unique name",
        ),
        (
            "routes: [{name: r}]",
            "w.yaml:3:10: routes[0].upstream: missing; set `upstream`, `upstreams`, `redirect` or `respond`",
        ),
        (
            "routes: [{name: r, upstream: ap}]",
            "w.yaml:3:30: routes[0].upstream: unknown upstream `ap`; did you mean `app`?",
        ),
        (
            "routes: [{name: r, upstream: app, path_prefix: api}]",
            "w.yaml:3:48: routes[0].path_prefix: invalid path `api`; use an absolute path, such as `/api`",
        ),
        (
            "routes: [{name: r, upstream: app}, {name: s, upstream: app, path_prefix: /}]",
            "w.yaml:3:43: routes[1].name: same match as route `r`: any host and `/`; remove one of them",
        ),
        (
            "rules: [{name: r, windows: []}]",
            "w.yaml:3:28: rules[0].windows: must not be empty; add at least one window, such as `5/minute`, or set `rate` or `concurrent`",
        ),
        (
            "rules: [{name: r, windows: [10/second, 5/minute]}]",
            "w.yaml:3:40: rules[0].windows[1]: the limit of 5 in this longer window makes the limit of 10 \
             in rules[0].windows[0] unreachable; raise this limit or lower the other",
        ),
        (
            "rules: [{name: r, windows: [5/minute, 6/60s]}]",
            "w.yaml:3:39: rules[0].windows[1]: same period as rules[0].windows[0]; remove one of them",
        ),
        (
            "rules: [{name: r, windows: 5/minute, hits: 6}]",
            "w.yaml:3:44: rules[0].hits: a cost of 6 per request exceeds the limit of 5; lower the cost \
             or raise the limit",
        ),
        (
            "rules: [{name: r, windows: 5/minute, route: x, upstream: app}]\n\
          routes: [{name: x, upstream: app}]",
            "w.yaml:3:58: rules[0].upstream: `route` and `upstream` are mutually exclusive; remove one of \
             them",
        ),
        (
            "rules: [{name: r, windows: 5/minute, route: defalt}]",
            "w.yaml:3:45: rules[0].route: unknown route `defalt`; did you mean `default`?",
        ),
        (
            "rules: [{name: r, windows: 5/minute, mode: gosip}]",
            "w.yaml:3:44: rules[0].mode: \
              unknown sync mode `gosip`: expected `local`, `gossip` or `bounded`; did you mean `gossip`?",
        ),
    ] {
        assert_eq!(
            collect_config_errors(&prepend_base_yaml(text)),
            [expected],
            "{text}"
        );
    }
    for (text, place, nearest) in [
        ("windows: 5/minit", "w.yaml:3:28: rules[0].windows: ", "`minute`"),
        (
            "by: upsteram, windows: 5/minute",
            "w.yaml:3:23: rules[0].by: ",
            "`upstream`",
        ),
    ] {
        let errors = collect_config_errors(&prepend_base_yaml(&format!("rules: [{{name: r, {text}}}]")));
        assert_eq!(errors.len(), 1, "{errors:?}");
        assert!(
            errors[0].starts_with(place) && errors[0].contains(nearest),
            "{errors:?}"
        );
    }
    for window in ["0/minute", "1000000000001/minute", "5", "x/minute"] {
        let errors = collect_config_errors(&prepend_base_yaml(&format!(
            "rules: [{{name: r, windows: {window}}}]"
        )));
        assert!(
            errors[0].starts_with("w.yaml:3:28: rules[0].windows: "),
            "{errors:?}"
        );
    }
}

#[test]
fn all_errors_of_a_file_come_at_once_in_its_order() {
    let text = "sync: {tick: 1}\nnodeid: a\nrules: [{windows: 0/day}]\nlimits: {max_keys: 1}\n";
    let keys: Vec<_> = Config::from_yaml("w.yaml", text)
        .unwrap_err()
        .as_slice()
        .iter()
        .map(|e| e.key.clone())
        .collect();
    let expected = [
        "node_id",
        "upstreams",
        "sync.tick",
        "nodeid",
        "rules[0].name",
        "rules[0].windows",
        "limits.max_keys",
    ];
    assert_eq!(keys, expected);
}

#[test]
fn invalid_or_excessive_yaml_is_rejected_with_its_position() {
    let deep = format!("a: {}{}", "[".repeat(70), "]".repeat(70));
    let bomb = (1..9).fold(
        "a0: &a0 [x, x, x, x, x, x, x, x, x]\n".to_owned(),
        |text, level| {
            let below = format!("*a{}", level - 1);
            format!("{text}a{level}: &a{level} [{}]\n", [below.as_str(); 9].join(", "))
        },
    );
    let huge = format!("# {}", "x".repeat(FILE_BYTES_MAX));
    for (text, expected) in [
        (
            "a: [\n",
            "w.yaml:1:4: invalid YAML: unclosed bracket '[' (in `a: …`); close each `[` and `{`, and separate the \
             items with commas",
        ),
        (
            "a: *nowhere",
            "w.yaml:1:4: invalid YAML: while parsing node, found unknown anchor (in `a: …`); define the anchor \
             above with `&NAME`, or quote a value that starts with `*`",
        ),
        (
            "a: &x [*x]",
            "w.yaml:1:8: recursive YAML alias; replace the alias with a value",
        ),
        (
            "a: !!str b",
            "w.yaml:1:10: YAML tags are not supported; remove the tag",
        ),
        (
            "[a]: b",
            "w.yaml:1:1: expected a string as key, found a list; use `name: value`",
        ),
        (
            "a: {<<: b}",
            "w.yaml:1:9: `<<` expects a mapping, found a single value; use an alias of a mapping (`<<: \
             *name`), or a list of such aliases",
        ),
        (
            "a: b\n---\nc: d",
            "w.yaml:2:1: multiple YAML documents are not supported; use one document per file",
        ),
        (&deep, "w.yaml:1:67: YAML nesting exceeds 64 levels"),
        (
            &bomb,
            "w.yaml:6:35: the file has more than 500000 values after expanding aliases",
        ),
        (&huge, "w.yaml:1:1: the file is larger than 8388608 bytes"),
        (
            "- a",
            "w.yaml:1:1: expected a mapping, found a list; add indented `KEY: VALUE` lines below it",
        ),
    ] {
        assert_eq!(collect_config_errors(text)[0], expected);
    }
    // A top-level list must fail during parsing. Otherwise, merging it with flags would treat it as an empty file.
    crate::load::layer::Layer::from_yaml("w.yaml", "- a").unwrap_err();
}

#[test]
fn lists_are_bounded_and_errors_are_counted_beyond_a_hundred() {
    let rules = |count: usize| {
        let rules = (0..count).map(|index| format!("- {{name: r{index}, windows: 5/minute}}\n"));
        prepend_base_yaml(&format!("rules:\n{}", rules.collect::<String>()))
    };
    assert_eq!(
        Config::from_yaml("w.yaml", &rules(10_000))
            .unwrap()
            .limits
            .rules
            .len(),
        10_000
    );
    assert_eq!(
        collect_config_errors(&rules(10_001)),
        ["w.yaml:4:3: rules: too many items (10001); the maximum is 10000"]
    );
    let wrong = prepend_base_yaml(&format!("cluster: {{seeds: [{}]}}", "x, ".repeat(150)));
    let errors = Config::from_yaml("w.yaml", &wrong).unwrap_err();
    assert_eq!(errors.as_slice().len(), 100);
    assert!(errors.to_string().ends_with("\nand 50 more"));
}

#[test]
fn a_log_filter_with_a_leading_space_and_a_multibyte_character_is_an_error() {
    let errors = collect_config_errors(&prepend_base_yaml("log: {filter: ' é=debug'}\n"));
    assert!(errors[0].contains("invalid log filter"), "{errors:?}");
}
