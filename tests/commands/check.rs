//! Tests `weir check` as a process, with a configuration file, environment variables and flags.

use std::process::{Command, Output};

fn check(file: &str, variables: &[(&str, &str)], flags: &[&str]) -> Output {
    let root = env!("CARGO_MANIFEST_DIR");
    Command::new(env!("CARGO_BIN_EXE_weir"))
        .args(["check", "--config", &format!("{root}/docs/examples/{file}")])
        .args(flags)
        .env_clear()
        .envs(variables.iter().copied())
        .output()
        .expect("the binary was built with this test")
}

fn config(output: &Output) -> serde_json::Value {
    let json: serde_json::Value = serde_json::from_slice(&output.stdout).expect("a JSON document");
    assert_eq!(json["ok"], true, "{json}");
    json["config"].clone()
}

#[test]
fn a_flag_beats_the_environment_which_beats_the_file() {
    let variables = [
        ("WEIR_TICK", "300ms"),
        ("WEIR_DRAIN_TIMEOUT", "7s"),
        ("WEIR_SEED", "a:1,b:2"),
        ("WEIR_LOG_JSON", "1"),
        ("WEIR_NODE_ID", ""),
        ("WEIR_IDENTITY_SECRET", "hush"),
    ];
    let output = check("routes.yaml", &variables, &["--json", "--tick", "400ms"]);
    let config = config(&output);
    assert_eq!(config["sync"]["tick"], "400ms");
    assert_eq!(config["proxy"]["drain_timeout"], "7s");
    assert_eq!(config["proxy"]["header_bytes_max"], 32768);
    assert_eq!(config["cluster"]["seeds"], serde_json::json!(["a:1", "b:2"]));
    assert_eq!(config["log"]["json"], true);
    assert_eq!(config["node_id"], "a");
    assert_eq!(config["cluster"]["identity_secret"], "(redacted)");
}

#[test]
fn a_valid_file_exits_with_0_and_a_summary() {
    let output = check("routes.yaml", &[], &[]);
    assert_eq!(output.status.code(), Some(0));
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.ends_with("routes.yaml: ok (3 rules, 3 routes, 2 upstreams)\n"),
        "{text}"
    );
}

#[test]
fn an_ineffective_setting_is_a_warning_and_exits_with_0() {
    let output = Command::new(env!("CARGO_BIN_EXE_weir"))
        .args([
            "check",
            "--upstream",
            "http://127.0.0.1:1",
            "--limit",
            "5/minute",
            "--limit-by",
            "consumer",
        ])
        .env_clear()
        .output()
        .unwrap();
    let text = String::from_utf8(output.stderr).unwrap();
    assert!(
        output.status.success() && text.contains("counted by IP address instead of `consumer`"),
        "{text}"
    );
}

#[test]
fn an_invalid_setting_exits_with_1_and_every_error() {
    let variables = [("WEIR_TICK", "soon"), ("WEIR_GOSSIP", "0.0.0.0:1")];
    let output = check("minimal.yaml", &variables, &["--workers", "0"]);
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8(output.stderr).unwrap();
    let starts: Vec<_> = text
        .lines()
        .map(|line| line.split_once(": ").unwrap().0)
        .collect();
    let expected = [
        "--gossip (or WEIR_GOSSIP)",
        "--gossip (or WEIR_GOSSIP)",
        "--tick (or WEIR_TICK)",
        "--workers (or WEIR_WORKERS)",
    ];
    assert_eq!(starts, expected, "{text}");
}

/// A temporary directory with generated certificates and a configuration file that refers to them.
struct Files(tempfile::TempDir);

impl Files {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("the temporary directory is writable"))
    }

    /// Writes a certificate that expires in the year `ends` to `NAME.pem`, and its key to `NAME.key`.
    fn place(&self, name: &str, ends: i32) {
        let key = rcgen::KeyPair::generate().expect("there is entropy");
        let mut params = rcgen::CertificateParams::new(["a.test".to_owned()]).expect("a valid name");
        params.not_before = rcgen::date_time_ymd(2020, 1, 1);
        params.not_after = rcgen::date_time_ymd(ends, 1, 1);
        let certificate = params.self_signed(&key).expect("the key signs");
        self.write(&format!("{name}.pem"), &certificate.pem());
        self.write(&format!("{name}.key"), &key.serialize_pem());
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).expect("it is writable");
    }

    /// Runs `weir check` on the configuration `text` in this directory, and returns its output.
    fn check(&self, text: &str, flags: &[&str]) -> Output {
        self.write("weir.yaml", text);
        Command::new(env!("CARGO_BIN_EXE_weir"))
            // Port 0 cannot conflict with another process.
            .args(["check", "--config", "weir.yaml", "--admin", "127.0.0.1:0"])
            .args(flags)
            .current_dir(self.0.path())
            .env_clear()
            .output()
            .expect("the binary was built with this test")
    }
}

#[test]
fn a_ca_file_that_trusts_less_or_more_than_expected_gets_a_warning() {
    let files = Files::new();
    files.place("good", 4000);
    let ca = |ends| {
        let mut params = rcgen::CertificateParams::default();
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, format!("ca-{ends}"));
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(ends, 1, 1);
        params
            .self_signed(&rcgen::KeyPair::generate().unwrap())
            .unwrap()
            .pem()
    };
    let overlap =
        "`CN=ca-4000` can issue a certificate with the same `client_cert` name as a client of `CN=ca-3000`";
    for (second, keys, expected) in [
        (3000, "by: client_cert", Some(overlap)),
        (3000, "exempt: ['client_cert:CN=paid']", Some(overlap)),
        (3000, "by: ip", None),
        (
            2021,
            "by: client_cert",
            Some("`CN=ca-2021` verifies no peer: its validity ends on 2021-01-01"),
        ),
    ] {
        files.write("ca.pem", &[ca(4000), ca(second)].concat());
        let config = format!(
            "node_id: a\nupstreams: [{{name: up, targets: ['http://h']}}]\nrules: [{{name: r, windows: [5/minute], {keys}}}]\n\
             listen: [{{address: '127.0.0.1:0', tls: {{certificates: [{{cert: good.pem, key: good.key}}], client_ca: ca.pem}}}}]\n"
        );
        let output = files.check(&config, &["--json"]);
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let warnings = report["warnings"].as_array().unwrap().iter();
        let warnings: Vec<_> = warnings
            .filter(|it| it["key"] == "listen[0].tls.client_ca")
            .collect();
        assert_eq!(warnings.len(), expected.iter().len(), "{report:#}");
        assert!(
            expected.is_none_or(|text| warnings[0].to_string().contains(text)),
            "{report:#}"
        );
    }
}

#[test]
fn files_that_a_configuration_names_are_judged_at_the_setting_that_names_them() {
    let files = Files::new();
    files.place("good", 4000);
    files.place("other", 4000);
    files.place("ended", 2021);
    files.write("empty.pem", "");
    files.write("keys", "no key\n");
    let config = "\
node_id: a
listen:
- address: 127.0.0.1:0
  tls:
    certificates:
    - {cert: good.pem, key: other.key}
    - {cert: missing.pem, key: good.key}
    - {cert: ended.pem, key: ended.key}
    client_ca: empty.pem
cluster: {key_file: keys}
upstreams:
- name: up
  targets: [https://h]
  tls: {ca_file: missing-ca.pem, certificate: good.pem, key: good.pem}
";
    let output = files.check(config, &["--json"]);
    assert_eq!(output.status.code(), Some(1));
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("a JSON document");
    let places = |kind: &str| -> Vec<String> {
        let findings = report[kind].as_array().expect("a list");
        let place =
            |finding: &serde_json::Value| format!("{} {}", finding["line"], finding["key"].as_str().unwrap());
        findings.iter().map(place).collect()
    };
    let expected = [
        "6 listen[0].tls.certificates[0].key",
        "7 listen[0].tls.certificates[1].cert",
        "9 listen[0].tls.client_ca",
        "10 cluster.key_file",
        "14 upstreams[0].tls.ca_file",
        "14 upstreams[0].tls.key",
    ];
    let mut errors = places("errors");
    errors.sort_by_key(|place| place.split(' ').next().and_then(|line| line.parse::<u32>().ok()));
    assert_eq!(errors, expected, "{report:#}");
    assert_eq!(
        places("warnings"),
        ["8 listen[0].tls.certificates[2].cert"],
        "{report:#}"
    );
    let mismatch = &report["errors"][0];
    assert_eq!(
        mismatch["remedy"],
        "use the private key that matches the certificate"
    );

    let output = files.check(config, &["--skip-files"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let sound = config
        .replace("other.key", "good.key")
        .replace("missing.pem", "good.pem")
        .replace("empty.pem", "good.pem")
        .replace("missing-ca.pem", "good.pem")
        .replace("key: good.pem", "key: good.key")
        .replace("cluster: {key_file: keys}", "");
    let output = files.check(&sound, &[]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let warnings = String::from_utf8(output.stderr).unwrap();
    let start = "warning: weir.yaml:8:14: listen[0].tls.certificates[2].cert: the certificate in `ended.pem` expired on";
    assert!(
        warnings.starts_with(start) && warnings.lines().count() == 1,
        "{warnings}"
    );
}

#[test]
fn a_misspelt_variable_is_an_error_and_any_other_unknown_one_a_warning() {
    let output = check(
        "minimal.yaml",
        &[("WEIR_HOME", "/opt"), ("WEIR_PORT", "tcp://10.0.0.1:80")],
        // Skip the checks of addresses and files, which could add further warnings.
        &["--skip-files"],
    );
    assert_eq!(output.status.code(), Some(0));
    let warnings = String::from_utf8(output.stderr).unwrap();
    assert_eq!(
        warnings,
        "warning: WEIR_HOME: ignoring unknown environment variable\n"
    );
    let output = check("minimal.yaml", &[("WEIR_LISTENS", "127.0.0.1:1")], &[]);
    assert_eq!(output.status.code(), Some(1));
    let errors = String::from_utf8(output.stderr).unwrap();
    assert_eq!(
        errors,
        "WEIR_LISTENS: unknown environment variable; did you mean `WEIR_LISTEN`?\n"
    );
}

#[test]
#[cfg(feature = "kubernetes")]
fn passing_encoded_slashes_to_ingresses_is_a_warning() {
    let files = Files::new();
    for (slashes, warns) in [("pass", true), ("check", false)] {
        let text = format!("kubernetes: {{enabled: true}}\nrouting: {{escaped_slashes: {slashes}}}\n");
        let output = files.check(&text, &[]);
        let warnings = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{warnings}");
        assert_eq!(
            warnings.contains("routing.escaped_slashes: with `pass`"),
            warns,
            "{warnings}"
        );
    }
}

#[test]
fn a_file_for_an_access_log_that_is_off_is_warned_of() {
    let files = Files::new();
    files.write("w.yaml", "access_log: {path: a.log}");
    let output = Command::new(env!("CARGO_BIN_EXE_weir"))
        .args(["check", "--config", "w.yaml", "--upstream", "http://127.0.0.1:9"])
        .current_dir(files.0.path())
        .output()
        .unwrap();
    let told = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && told.contains("set `access_log.format`"),
        "{told}"
    );
}

/// Runs `weir check --manifests` with `input` on standard input.
fn check_manifests(arguments: &[&str], input: &str) -> Output {
    let stdin = tempfile::tempfile().expect("a temporary file");
    std::os::unix::fs::FileExt::write_all_at(&stdin, input.as_bytes(), 0).expect("a writable file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_weir"));
    let command = command.args(["check", "--manifests"]).args(arguments);
    command
        .env_clear()
        .stdin(stdin)
        .output()
        .expect("the binary was built with this test")
}

fn ingress(name: &str, annotation: &str) -> String {
    format!(
        "apiVersion: networking.k8s.io/v1\nkind: Ingress\n\
         metadata: {{name: {name}, annotations: {{nginx.ingress.kubernetes.io/{annotation}}}}}\n\
         spec: {{ingressClassName: nginx, rules: [{{host: {name}.test}}], defaultBackend: {{service: {{name: app, port: {{number: 80}}}}}}}}\n"
    )
}

#[test]
fn manifests_come_from_directories_and_standard_input_and_only_strict_fails_on_closed_ones() {
    let folder = tempfile::tempdir().unwrap();
    for (path, text) in [
        ("apps/shop.YML", ingress("shop", "proxy-body-size: 8m")),
        ("apps/README.md", "{{".to_owned()),
        (".github/ci.yaml", "{{".to_owned()),
    ] {
        let path = folder.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let (folder, closed) = (
        folder.path().to_str().unwrap(),
        ingress("waf", "enable-modsecurity: 'true'"),
    );
    let output = check_manifests(&[folder, "-"], &closed);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(
        text.contains("closed     Ingress default/waf (stdin)\n"),
        "{text}"
    );
    assert!(
        text.ends_with("1 working, 0 different, 1 closed, 0 skipped\n"),
        "{text}"
    );
    assert!(
        text.contains("minor difference: HTTPS gets no self-signed"),
        "{text}"
    );
    assert_eq!(text.matches("responses get `Via`").count(), 1, "{text}");
    let output = check_manifests(&[folder, "-", "--strict", "--json"], &closed);
    let json: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &json["ok"]), (Some(1), &false.into()));
    assert_eq!(json["objects"][1]["result"], "closed");
    assert!(json["differences"][0].is_string() && json["objects"][0]["differences"][0].is_string());
    assert!(check_manifests(&[folder, "--strict"], "").status.success());
}

#[test]
fn unusable_manifests_are_errors() {
    for (path, input, expected) in [
        ("-", "", "no Kubernetes objects"),
        ("-", "NAME   CLASS\nshop   nginx\n", "no Kubernetes objects"),
        ("-", "a: [", "stdin: invalid YAML"),
        ("/nonexistent.yaml", "", "file not found"),
    ] {
        let output = check_manifests(&[path], input);
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(
            output.status.code() == Some(1) && errors.contains(expected),
            "{errors}"
        );
    }
}
