//! The syntax of references to variables and files. `reference/tests/secrets.rs` tries them in every secret setting.

use std::io;
use std::os::unix::ffi::OsStringExt as _;

use super::{collect_config_errors, prepend_base_yaml};
use crate::diagnostics::error::{ConfigErrors, Origin};
use crate::document::Item;
use crate::load::layer::Layer;
use crate::load::secrets::SecretSources;
use crate::model::config::Config;
use crate::model::surroundings::HostInfo;

/// Loads `text`, where the variable `S` and the file `s` hold `secret`.
pub(crate) fn load_with_secret(text: &str, secret: Option<&[u8]>) -> Result<(Config, Layer), ConfigErrors> {
    let mut layer = Layer::from_yaml("w.yaml", text)?;
    let secret = || secret.map(<[u8]>::to_vec);
    let sources = SecretSources {
        env_lookup: &|name| secret().filter(|_| name == "S").map(std::ffi::OsString::from_vec),
        file_reader: &|path, _| {
            secret()
                .filter(|_| path == "s")
                .ok_or(io::ErrorKind::NotFound.into())
        },
    };
    layer.expand_secrets(&["w.yaml"], sources, |_| false);
    Ok((Config::resolve(layer.clone(), &HostInfo::default())?, layer))
}

/// Returns the value of a request header written as `value`, and the number of warnings.
fn resolve_header_counting_warnings(value: &str) -> (String, usize) {
    let text = prepend_base_yaml(&format!(
        "all_routes: {{request_headers: {{set: {{x-a: '{value}'}}}}}}"
    ));
    let (config, layer) = load_with_secret(&text, Some(b"\xef\xbb\xbfhush${S}\r\n")).unwrap();
    let value = &config.to_unredacted_json()["routes"][0]["request_headers"]["set"]["x-a"];
    (value.as_str().unwrap().to_owned(), config.warnings(&layer).len())
}

#[test]
fn references_are_expanded_once_and_can_be_escaped() {
    for (written, expected) in [
        ("Bearer ${S}", "Bearer hush${S}"),
        ("a-${S}:${file:s}", "a-hush${S}:hush${S}"),
        ("a${env:S}b", "ahush${S}b"),
        ("$${S} $${file:s}", "${S} ${file:s}"),
    ] {
        assert_eq!(
            resolve_header_counting_warnings(written),
            (expected.to_owned(), 0)
        );
    }
}

#[test]
fn other_dollar_signs_stay_literal() {
    for literal in [
        "pa$$word",
        "$5",
        "$",
        "a${",
        "${1}",
        "$2y$05$abc",
        "$(headers.x_a)",
        "$ecret",
        "x$AB",
    ] {
        assert_eq!(resolve_header_counting_warnings(literal), (literal.to_owned(), 0));
    }
    for suspicious in ["k3${S}9x", "Hello ${name}", "Bearer $TOKEN", "${S:-default}"] {
        assert_eq!(
            resolve_header_counting_warnings(suspicious),
            (suspicious.to_owned(), 1)
        );
    }
}

#[test]
fn responses_and_capture_groups_never_read_secrets() {
    let text = prepend_base_yaml(
        "routes:\n- {name: a, path: /a, respond: {body: 'echo ${S} ${file:s}'}, response_headers: {set: {x-a: '${S}'}}}\n\
         - {name: b, upstream: app, rewrite: {regex: '/(?<S>.*)', replacement: '/b/${S}'}}",
    );
    let (config, layer) = load_with_secret(&text, Some(b"hush")).unwrap();
    assert_eq!(config, Config::from_yaml("w.yaml", &text).unwrap());
    let warnings = config.warnings(&layer);
    assert!(
        matches!(&warnings[..], [one] if one.key == "routes[0].response_headers.set.x-a"),
        "{warnings:?}"
    );
}

#[test]
fn only_the_named_files_can_refer_to_secrets() {
    let value = serde_json::json!({"all_routes": {"request_headers": {"set": {"x-a": "${S} ${file:s}"}}}});
    let sources = SecretSources {
        env_lookup: &|name| panic!("read {name}"),
        file_reader: &|path, _| panic!("read {}", path.display()),
    };
    let object = Item::of_json(&Origin::Object("w.yaml".into()), &value).into_layer();
    for mut layer in [object, Layer::from_yaml("kong.yml", &value.to_string()).unwrap()] {
        let before = layer.root.clone();
        layer.expand_secrets(&["w.yaml"], sources, |_| false);
        assert!(layer.root == before);
    }
}

#[test]
fn a_placeholder_is_never_a_credential() {
    let placeholders = [
        "${TOKEN}",
        "${token}",
        "${TOKEN:-dev}",
        "$(TOKEN)",
        "{{.Values.token}}",
        "${{env}}",
        "{$TOKEN}",
        "{env.TOKEN}",
        "{vault://env/token}",
    ];
    for placeholder in placeholders {
        for setting in [
            "admin: {listen: '0.0.0.0:1', token: 'X'}",
            "ratelimit: {token: 'X'}",
            "cluster: {identity_secret: 'X'}",
            "consumers: [{name: a, tokens: [{issuer: a, secret: 'X'}]}]",
        ] {
            let found = collect_config_errors(&prepend_base_yaml(&setting.replace('X', placeholder)));
            assert!(
                matches!(&found[..], [one] if one.contains("unexpanded placeholder")),
                "{found:?}"
            );
        }
    }
}

#[test]
fn a_credential_that_resembles_a_variable_causes_a_warning_without_its_value() {
    let settings = [
        "admin: {token: 'X'}",
        "cluster: {identity_secret: 'X'}",
        "all_routes: {auth: {from: jwt}}\nconsumers: [{name: a, tokens: [{issuer: a, secret: 'X'}]}]",
        "rules: [{name: a, windows: 5/minute, exempt: 'header:x-key=X'}]",
    ];
    let warnings = |setting: &str, secret: &str| {
        let (config, layer) =
            load_with_secret(&prepend_base_yaml(&setting.replace('X', secret)), None).unwrap();
        config
            .warnings(&layer)
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    for setting in settings {
        for secret in [
            "$JWT_SECRET",
            "${JWT_SECRET",
            "$JWT_SECRET}",
            "$jwt_secret",
            "${file:/run/jwt",
        ] {
            let found = warnings(setting, secret);
            assert!(
                matches!(&found[..], [one] if one.contains("resembles a variable") && !one.contains(secret)),
                "{setting} {secret}: {found:?}"
            );
        }
        for secret in ["pa$$word", "$9x!kq2", "%3Dab", "_abc_"] {
            assert_eq!(warnings(setting, secret), [""; 0], "{setting} {secret}");
        }
    }
    for secret in ["%JWT_SECRET%", "<your-secret>", "__JWT_SECRET__", "{JWT_SECRET}"] {
        assert_eq!(warnings(settings[2], secret).len(), 1, "{secret}");
    }
}

#[test]
fn an_unset_variable_in_a_forwarded_value_is_literal_unless_the_value_is_a_credential() {
    for literal in ["${NAME}", "Hello ${NAME} ${S}"] {
        assert_eq!(resolve_header_counting_warnings(literal), (literal.to_owned(), 1));
    }
    for setting in [
        "request_headers: {set: {Authorization: 'Bearer ${NAME}'}}",
        "request_query: {set: {api_key: '${NAME}'}}",
        "request_headers: {set: {x-a: '${env:NAME}'}}",
        "headers: {x-a: '${NAME}'}",
    ] {
        let text = prepend_base_yaml(&format!("routes: [{{name: r, upstream: app, {setting}}}]"));
        let errors = load_with_secret(&text, None).unwrap_err().to_string();
        assert!(errors.contains("`NAME` is not set"), "{errors}");
    }
}

#[test]
fn an_unset_variable_is_reported_once_with_the_other_errors() {
    let text =
        prepend_base_yaml("admin: {listen: '0.0.0.0:1', token: '${ADMIN_TOKEN}'}\nsync: {tick: '${S}'}");
    let errors = load_with_secret(&text, Some(b"1s")).unwrap_err().to_string();
    let starts = [
        "w.yaml:3:37: admin.token: environment variable `ADMIN_TOKEN` is not set",
        "w.yaml:4:14: sync.tick: invalid duration `${S}`",
        "w.yaml:4:14: sync.tick: `${…}` is used literally",
    ];
    assert_eq!(errors.lines().count(), starts.len(), "{errors}");
    assert!(
        errors
            .lines()
            .zip(starts)
            .all(|(line, start)| line.starts_with(start)),
        "{errors}"
    );
}

#[test]
fn an_htpasswd_file_provides_one_user_per_line() {
    let text = prepend_base_yaml("all_routes: {basic_auth: {users: ['c:{PLAIN}3', '${file:s}']}}");
    let (config, _) = load_with_secret(&text, Some(b"# staff\r\na:{PLAIN}1\r\n\r\nb:{PLAIN}2\r\n")).unwrap();
    let users = config.routes[0].terms.basic_auth.as_ref().unwrap();
    assert!([b"a", b"b", b"c"].iter().all(|name| users.user(*name).is_ok()));
    let errors = load_with_secret(&text, Some(b"# a:{PLAIN}1\n")).unwrap_err();
    assert!(errors.to_string().contains("has only comments"), "{errors}");
}

#[test]
fn the_size_of_secrets_is_bounded() {
    let users = |count| {
        format!(
            "all_routes: {{basic_auth: {{users: [{}]}}}}",
            vec!["'${file:s}'"; count].join(",")
        )
    };
    let comment = |bytes: usize| format!("a:{{PLAIN}}1\n{}", "#".repeat(bytes - 11));
    let load =
        |count, bytes| load_with_secret(&prepend_base_yaml(&users(count)), Some(comment(bytes).as_bytes()));
    load(1, 2 << 20).unwrap();
    assert!(
        load(1, (2 << 20) + 1)
            .unwrap_err()
            .to_string()
            .contains("exceeds 2 MiB")
    );
    assert!(
        load(33, 2 << 20)
            .unwrap_err()
            .to_string()
            .contains("exceed 64 MiB")
    );
}
