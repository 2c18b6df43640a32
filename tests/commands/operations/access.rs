//! Secrets from files, and access rules whose files become empty, missing or unreadable.

use std::process::Output;

use super::*;

const BASE: &str = "node_id: a\nlog: {json: true}\n";
const UPSTREAM: &str = "upstreams: [{name: app, targets: 'http://127.0.0.1:9'}]\n";

/// Each setting that names an input file, in a configuration where that file is `FILE`.
const INPUTS: [(&str, &str); 10] = [
    (
        "listen[].tls.certificates[].cert",
        "listen: [{address: '127.0.0.1:0', tls: {certificates: [{cert: FILE, key: a.key}]}}]",
    ),
    (
        "listen[].tls.certificates[].key",
        "listen: [{address: '127.0.0.1:0', tls: {certificates: [{cert: a.pem, key: FILE}]}}]",
    ),
    (
        "listen[].tls.client_ca",
        "listen: [{address: '127.0.0.1:0', tls: {certificates: [{cert: a.pem, key: a.key}], client_ca: FILE}}]",
    ),
    ("cluster.key_file", "cluster: {key_file: FILE}"),
    (
        "consumers[].tokens[].ca",
        "consumers: [{name: a, tokens: [{issuer: a, jwks: 'https://127.0.0.1:9/keys', ca: FILE}]}]",
    ),
    ("consumers_file", "consumers_file: FILE"),
    (
        "rules[].denied.template_file",
        "rules: [{name: page, windows: 5/minute, denied: {content_type: text/plain, template_file: FILE}}]",
    ),
    (
        "upstreams[].tls.ca_file",
        "upstreams: [{name: app, targets: 'https://127.0.0.1:9', tls: {ca_file: FILE}}]",
    ),
    (
        "upstreams[].tls.certificate",
        "upstreams: [{name: app, targets: 'https://127.0.0.1:9', tls: {certificate: FILE, key: a.key}}]",
    ),
    (
        "upstreams[].tls.key",
        "upstreams: [{name: app, targets: 'https://127.0.0.1:9', tls: {certificate: a.pem, key: FILE}}]",
    ),
];

/// The file settings that are not read at startup: files that Weir writes, and the token for JWKS requests. Without that token,
/// no key is fetched, so no JWT is accepted.
const NOT_READ_AT_STARTUP: [&str; 4] = [
    "access_log.path",
    "limits.snapshot.path",
    "kubernetes.copy",
    "consumers[].tokens[].bearer_token_file",
];

fn weir(directory: &Path, arguments: &[&str], variables: &[(&str, &str)]) -> (bool, String) {
    let Output {
        status,
        stdout,
        stderr,
    } = Command::new(env!("CARGO_BIN_EXE_weir"))
        .args(arguments)
        .current_dir(directory)
        .env_clear()
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    (
        status.success(),
        String::from_utf8([stdout, stderr].concat()).unwrap(),
    )
}

#[test]
fn every_input_file_of_the_reference_is_rejected_if_missing_empty_or_unreadable() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let pair = rcgen::generate_simple_self_signed(["a.test".to_owned()]).unwrap();
    fs::write(path("a.pem"), pair.cert.pem()).unwrap();
    fs::write(path("a.key"), pair.signing_key.serialize_pem()).unwrap();
    fs::write(path("empty"), "").unwrap();
    fs::write(path("commented"), "# removed\n").unwrap();
    fs::create_dir(path("unreadable")).unwrap();
    let rows = include_str!("../../../docs/configuration.md").lines();
    let rows = rows.filter(|row| {
        row.split('|')
            .nth(2)
            .is_some_and(|values| values.contains("file path"))
    });
    let settings: Vec<_> = rows.filter_map(|row| row.split('`').nth(1)).collect();
    assert!(
        settings.len() >= INPUTS.len() + NOT_READ_AT_STARTUP.len(),
        "{settings:?}"
    );
    for setting in settings.iter().filter(|key| !NOT_READ_AT_STARTUP.contains(key)) {
        let found = INPUTS.iter().find(|(key, _)| key == setting);
        let (_, yaml) = found.unwrap_or_else(|| panic!("add `{setting}` to INPUTS in {}", file!()));
        let upstream = if yaml.starts_with("upstreams") {
            ""
        } else {
            UPSTREAM
        };
        for file in ["missing", "empty", "commented", "unreadable"] {
            fs::write(
                path("weir.yaml"),
                [BASE, upstream, &yaml.replace("FILE", file)].concat(),
            )
            .unwrap();
            let (is_valid, text) = weir(directory.path(), &["check", "-c", "weir.yaml"], &[]);
            if setting.ends_with("template_file") && file == "commented" {
                assert!(is_valid, "a template has no comments: {text}");
            } else {
                assert!(!is_valid && text.contains(file), "{setting}: {file}: {text}");
            }
        }
    }
}

#[test]
fn secret_variables_have_a_file_variant_and_empty_ones_are_reported() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("secret"), "hush\n").unwrap();
    let check = |flags: &[&str], variables: &[(&str, &str)]| {
        let arguments = [&["check", "--json", "--upstream", "http://127.0.0.1:9"], flags].concat();
        weir(directory.path(), &arguments, variables)
    };
    for variable in ["WEIR_ADMIN_TOKEN", "WEIR_RATELIMIT_TOKEN", "WEIR_IDENTITY_SECRET"] {
        let file = format!("{variable}_FILE");
        let (is_valid, text) = check(&[], &[(&file, "secret")]);
        assert!(
            is_valid && text.contains("(redacted)") && !text.contains("hush"),
            "{text}"
        );
        for (variables, is_accepted, expected) in [
            (&[(&*file, "missing")][..], false, "not found"),
            (&[(&file, "secret"), (variable, "a")], false, "cannot be combined"),
            (&[(variable, "${SECRET}")], false, "unexpanded placeholder"),
            (&[(variable, "")], true, "sets no secret"),
        ] {
            let (is_valid, text) = check(&[], variables);
            assert!(is_valid == is_accepted && text.contains(expected), "{text}");
        }
    }
    assert!(check(&[], &[("WEIR_LIMIT", "")]).1.contains("sets no limit"));
    let (is_valid, text) = check(&["--admin-token", ""], &[]);
    assert!(!is_valid && text.contains("the secret is empty"), "{text}");
}

#[test]
fn a_rotated_secret_file_is_reloaded_and_a_lost_one_keeps_the_protection() {
    let directory = tempfile::tempdir().unwrap();
    let (key, token) = (directory.path().join("key"), directory.path().join("token"));
    fs::write(&key, "hush-one\n").unwrap();
    fs::write(&token, "hush-admin\n").unwrap();
    let yaml = format!(
        "{BASE}listen: 127.0.0.1:0\nadmin: {{listen: '127.0.0.1:0'}}\nreload: {{interval: 1s}}\n\
         routes:\n- name: private\n  respond: {{status: 200}}\n  query:\n    key: ${{file:{}}}\n",
        key.display()
    );
    let node = Node::with(yaml, &[("WEIR_ADMIN_TOKEN_FILE", &token)]);
    node.becomes_ready();
    let admits = |key: &str| Node::get(node.listen, &format!("/?key={key}")).starts_with("HTTP/1.1 200 ");
    assert!(admits("hush-one") && !admits("hush-two"));

    fs::write(&key, "hush-two\n").unwrap();
    node.logged("configuration reloaded");
    let is_protected = || admits("hush-two") && !admits("hush-one") && !admits("");
    assert!(is_protected());
    fs::write(&key, "").unwrap();
    node.signal(Signal::HUP);
    node.logged("` is empty");
    assert!(is_protected());
    fs::remove_file(&key).unwrap();
    node.signal(Signal::HUP);
    node.logged("` not found");
    assert!(is_protected());
    node.reload("");
    node.logged("the file is empty");
    assert!(is_protected());

    assert!(Node::get(node.admin, "/v1/config").starts_with("HTTP/1.1 401 "));
    let admin = format!(":{}", node.admin.port());
    let variables = [("WEIR_ADMIN_TOKEN_FILE", "token"), ("WEIR_ADMIN", &admin)];
    let (is_changed, text) = weir(directory.path(), &["mode", "local"], &variables);
    assert!(is_changed, "{text}");
    let change = node.logged("change made through the admin API").to_string();
    assert!(
        change.contains(r#""caller":"127.0.0.1:"#) && change.contains("/v1/mode"),
        "{change}"
    );
}

#[test]
fn an_untrusted_load_balancer_an_evadable_rule_and_a_ban_are_reported() {
    let yaml = format!(
        "{BASE}listen: 127.0.0.1:0\nadmin: {{listen: '127.0.0.1:0'}}\nroutes: [{{name: r, respond: {{status: 200}}}}]\n\
         rules: [{{name: per-ip, windows: 1/year, exempt: 'header:x-real-ip=10.0.0.1', ban: {{after: 2/year, for: 1h}}}}]\n"
    );
    let node = Node::with(yaml, &[]);
    node.becomes_ready();
    for client in 1..=5 {
        let mut stream = TcpStream::connect(node.listen).unwrap();
        let head = format!("GET / HTTP/1.0\r\nHost: a\r\nX-Forwarded-For: 203.0.113.{client}\r\n\r\n");
        stream.write_all(head.as_bytes()).unwrap();
        stream.read_to_end(&mut Vec::new()).unwrap();
    }
    assert_eq!(node.logged("client banned")["fields"]["client"], "127.0.0.1");
    let (status, metrics) = (
        Node::get(node.admin, "/v1/status"),
        Node::get(node.admin, "/metrics"),
    );
    for expected in [
        "127.0.0.1 forwards requests",
        "proxy.trusted_proxies",
        "rules[0].exempt: clients can evade",
    ] {
        assert!(status.contains(expected), "{status}");
    }
    for expected in [
        "weir_untrusted_forwarded_requests_total 5",
        "proxy-not-trusted",
        "rule-evadable",
    ] {
        assert!(metrics.contains(expected), "{expected}");
    }
}

#[test]
fn a_trusted_proxy_without_a_usable_client_address_is_reported() {
    assert_client_address_is_reported("127.0.0.1:0");
    assert_client_address_is_reported("[{address: '127.0.0.1:0', forward_auth: true}]");
}

fn assert_client_address_is_reported(listen: &str) {
    let yaml = format!(
        "{BASE}listen: {listen}\nadmin: {{listen: '127.0.0.1:0'}}\nroutes: [{{name: r, respond: {{status: 200}}}}]\n\
         proxy: {{trusted_proxies: 127.0.0.1}}\nrules: [{{name: per-ip, windows: 1/minute}}]\n"
    );
    let node = Node::with(yaml, &[]);
    node.becomes_ready();
    let lines = [
        "X-Forwarded-For: 127.0.0.1",
        "Accept: */*",
        "X-Forwarded-For: unknown",
        "X-Real-IP: 192.0.2.1",
    ];
    for line in lines.repeat(3) {
        let mut stream = TcpStream::connect(node.listen).unwrap();
        write!(stream, "GET / HTTP/1.0\r\n{line}\r\n\r\n").unwrap();
        stream.read_to_end(&mut Vec::new()).unwrap();
    }
    let status = Node::get(node.admin, "/v1/status");
    assert!(status.contains("client-ip-unusable"), "{status}");
    let metrics = Node::get(node.admin, "/metrics");
    for (outcome, count) in [("found", 3), ("absent", 3), ("unusable", 6)] {
        let sample = format!("weir_client_ip_lookups_total{{outcome=\"{outcome}\"}} {count}");
        assert!(metrics.contains(&sample), "{sample}");
    }
}
