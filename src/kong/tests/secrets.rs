//! A converted file behaves like the Kong file, and contains none of its secrets.

use std::borrow::Cow;
use std::collections::BTreeMap;

use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use weir_auth::TokenKey;
use weir_config::{ConfigErrors, Layer, SecretSources, Template, TemplateContext};

use super::*;

type Environment = BTreeMap<String, String>;

fn environment(pairs: &[(&str, &str)]) -> Environment {
    let pairs = pairs.iter();
    pairs
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
}

fn to_kong_files(kong: &Value) -> [KongFile; 1] {
    [KongFile {
        name: "kong.yml".to_owned(),
        text: kong.to_string(),
    }]
}

fn resolve_config(layer: Layer) -> Config {
    let host = HostInfo {
        host_name: Some("a".to_owned()),
        ..HostInfo::default()
    };
    Config::resolve(layer, &host).unwrap_or_else(|errors| panic!("{errors}"))
}

/// Returns the configuration that `weir run --kong` would use.
fn config_from_kong(kong: &Value, environment: &Environment) -> Config {
    let conversion = convert_all(&to_kong_files(kong), SyncPolicyMapping::Followed, &|name| {
        environment.get(name).cloned()
    });
    resolve_config(conversion.unwrap_or_else(|errors| panic!("{errors}")).layer)
}

/// Returns the configuration that `weir run --config` would use.
fn config_from_yaml(yaml: &str, environment: &Environment) -> Config {
    let mut layer = Layer::from_yaml("w.yaml", yaml).unwrap();
    let sources = SecretSources {
        env_lookup: &|name| environment.get(name).map(Into::into),
        file_reader: &|path, _| panic!("{} is read by\n{yaml}", path.display()),
    };
    layer.expand_secrets(&["w.yaml"], sources, |_| false);
    resolve_config(layer)
}

fn export_with_environment(kong: &Value, environment: &Environment) -> Result<Conversion, ConfigErrors> {
    export(&to_kong_files(kong), &|name| environment.get(name).cloned())
}

/// Builds a Kong file with `values` in every setting in which Weir expands variables, and with `public` in some other settings.
fn kong_json_with_values(
    [header, appended, query, key, password, jwt, health, condition]: [&str; 8],
    public: &str,
) -> Value {
    json!({
        "_format_version": "3.0",
        "upstreams": [{"name": "u", "targets": [{"target": "h:80"}], "healthchecks": {"active": {
            "http_path": format!("/health?token={health}"),
            "healthy": {"interval": 5}, "unhealthy": {"http_failures": 2}}}}],
        "services": [{"name": "s", "host": "u", "routes": [{"name": "r", "headers": {"x-token": [condition, "other"]}}]}],
        "plugins": [
            {"name": "request-transformer", "config": {
                "add": {"headers": [format!("x-a:{header}")], "querystring": [format!("q:{query}")]},
                "append": {"headers": [format!("x-b:{appended}"), "x-b:second"]}}},
            {"name": "response-transformer", "config": {"add": {"headers": [format!("x-c:{public}")]}}},
            {"name": "rate-limiting", "config": {"minute": 5, "error_message": public, "redis": {"password": "{vault://env/redis}"}}},
        ],
        "consumers": [{"id": "1", "username": "app",
            "keyauth_credentials": [{"key": key, "ttl": 1_896_048_000}],
            "basicauth_credentials": [{"username": "app", "password": password}],
            "jwt_secrets": [{"key": "app", "secret": jwt}]}],
    })
}

/// Strings that are literals in Kong but resemble Weir's syntax.
const TRICKY_LITERALS: [&str; 12] = [
    "${file:/etc/passwd}",
    "${env:PRIVATE}",
    "$${env:PRIVATE}",
    "$$${file:x}",
    "${file:",
    "}",
    "$",
    "$(headers.a",
    "base64:",
    "plain:",
    "a",
    "'",
];

/// Builds a string from `parts`. Each part is an index into `TRICKY_LITERALS`. An index past the end selects one of the
/// placeholder syntaxes for `variable`.
fn join_literals_and_placeholders(parts: &[usize], variable: &str) -> String {
    let placeholders = [
        format!("{{vault://env/{}}}", variable.to_lowercase().replace('_', "-")),
        format!("${{{{ env \"{variable}\" }}}}"),
        format!("${{{variable}}}"),
    ];
    let parts = parts.iter().map(|index| match TRICKY_LITERALS.get(*index) {
        Some(literal) => *literal,
        None => &placeholders[index % placeholders.len()],
    });
    // A credential that is only a placeholder is an error.
    parts.chain(["."]).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(70), ..ProptestConfig::default() })]

    #[test]
    fn a_converted_file_equals_the_kong_file_and_has_no_secret(
        parts in prop::array::uniform8(prop::collection::vec(0..TRICKY_LITERALS.len() + 6, 1..4)),
        values in prop::array::uniform8("hush[a-z0-9]{8}"),
        public in prop::collection::vec(0..TRICKY_LITERALS.len(), 1..4),
        is_set in any::<bool>(),
    ) {
        let names: [_; 8] = std::array::from_fn(|index| format!("DECK_S{index}"));
        let texts: [_; 8] = std::array::from_fn(|index| join_literals_and_placeholders(&parts[index], &names[index]));
        let kong = kong_json_with_values(texts.each_ref().map(String::as_str), &join_literals_and_placeholders(&public, ""));
        let mut secrets: Environment = names.iter().cloned().zip(values).collect();
        secrets.extend(environment(&[("PRIVATE", "hush-private"), ("REDIS", "hush-redis")]));

        // During the conversion, the variables are unset or have different values than when the gateway runs.
        let earlier = secrets.keys().filter(|_| is_set).map(|name| (name.clone(), format!("hush{name}")));
        let conversion = export_with_environment(&kong, &earlier.collect()).unwrap_or_else(|errors| panic!("{errors}"));
        let output = format!("{}{:?}", conversion.yaml, conversion.findings);
        prop_assert!(!output.contains("hush"), "{}", output);

        // Set each derived variable to the value that its finding describes.
        let expected = config_from_kong(&kong, &secrets);
        for (index, name) in names.iter().enumerate() {
            let derived = format!("{name}_VALUE");
            let finding = conversion.findings.iter().find(|finding| finding.problem.contains(&derived));
            let Some(Some(remedy)) = finding.map(|finding| finding.remedy.rsplit(", ").next()) else { continue };
            let filled = parts[index].iter().map(|part| TRICKY_LITERALS.get(*part).copied().unwrap_or(&secrets[name]));
            let filled: String = filled.chain(["."]).collect();
            let value = match remedy {
                "in base64" => base64::Engine::encode(&base64::engine::general_purpose::STANDARD, filled),
                "escaped as a regular expression" => regex::escape(&filled),
                _ if remedy.starts_with("with `$(") => filled.replace("$(", "$('$(')"),
                _ if index == 6 => format!("token={filled}"),
                _ => filled,
            };
            secrets.insert(derived, value);
        }
        prop_assert_eq!(config_from_yaml(&conversion.yaml, &secrets), expected, "{}", conversion.yaml);
    }
}

const PLAIN_VALUES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];

#[test]
fn references_keep_their_variables_even_if_the_values_are_equal() {
    let mut values = PLAIN_VALUES;
    values[0] = "Bearer ${{ env \"DECK_A\" }}";
    values[3] = "{vault://env/api-key}";
    values[5] = "$JWT";
    let equal = environment(&[("DECK_A", "same"), ("API_KEY", "same"), ("JWT", "same")]);
    let conversion = export_with_environment(&kong_json_with_values(values, "x"), &equal).unwrap();
    for reference in [
        "'Bearer ${env:DECK_A}'",
        "'plain:${env:API_KEY}'",
        "['${env:JWT}']",
    ] {
        assert!(conversion.yaml.contains(reference), "{}", conversion.yaml);
    }
    assert!(!format!("{:?}", conversion.findings).contains("the output"));
}

#[test]
fn a_variable_that_holds_a_whole_header_is_replaced_by_one_for_its_value() {
    let mut kong = kong_json_with_values(PLAIN_VALUES, "x");
    for (headers, value) in [
        (json!(["{vault://env/auth}"]), "Authorization:Bearer hush"),
        (json!("$AUTH"), "['Authorization:Bearer hush']"),
    ] {
        kong["plugins"][0]["config"]["add"]["headers"] = headers;
        let original = environment(&[("AUTH", value)]);
        let conversion = export_with_environment(&kong, &original).unwrap();
        assert!(!conversion.yaml.contains("hush"), "{}", conversion.yaml);
        assert!(format!("{:?}", conversion.findings).contains("set `AUTH_VALUE`"));
        let derived = environment(&[("AUTH_VALUE", "Bearer hush")]);
        assert_eq!(
            config_from_yaml(&conversion.yaml, &derived),
            config_from_kong(&kong, &original)
        );
    }
}

#[test]
fn a_value_that_must_be_written_is_reported_and_that_of_a_vault_is_refused() {
    let set = environment(&[("V", "hush")]);
    let errors = export_with_environment(&kong_json_with_values(PLAIN_VALUES, "{vault://env/v}"), &set)
        .unwrap_err()
        .to_string();
    assert!(
        errors.contains("vault secret `V`") && !errors.contains("hush"),
        "{errors}"
    );
    export_with_environment(&kong_json_with_values(PLAIN_VALUES, "${V}"), &Environment::new()).unwrap_err();

    let mut with_default = PLAIN_VALUES;
    with_default[5] = "${UNSET:-development}";
    for (kong, written) in [
        (kong_json_with_values(PLAIN_VALUES, "${V}"), "hush"),
        (kong_json_with_values(with_default, "x"), "development"),
    ] {
        let conversion = export_with_environment(&kong, &set).unwrap();
        assert!(conversion.yaml.contains(written), "{}", conversion.yaml);
        assert!(format!("{:?}", conversion.findings).contains("is written into the output"));
    }
}

/// A mock request in which every header, parameter, capture and claim has the value `sent`.
struct MockRequest;

impl TemplateContext for MockRequest {
    fn header(&self, _: &str) -> Option<Cow<'_, [u8]>> {
        Some(Cow::Borrowed(b"sent"))
    }
    fn parameter(&self, name: &str) -> Option<Cow<'_, [u8]>> {
        self.header(name)
    }
    fn capture(&self, name: &str) -> Option<Cow<'_, [u8]>> {
        self.header(name)
    }
    fn claim(&self, name: &str) -> Option<Cow<'_, [u8]>> {
        self.header(name)
    }
}

#[test]
fn only_text_that_kong_evaluates_is_evaluated() {
    for (written, sent) in [
        ("$(headers.a)", "sent"),
        ("$(headers.a", "$(headers.a"),
        ("(a)$((b)", "(a)$((b)"),
    ] {
        let mut values = PLAIN_VALUES;
        (values[0], values[5]) = (written, "base64:YQ==");
        let config = config_from_kong(&kong_json_with_values(values, written), &Environment::new());
        let route = &config.to_unredacted_json()["routes"][0];
        let template = Template::parse(route["request_headers"]["default"]["x-a"].as_str().unwrap());
        assert_eq!(template.unwrap().unwrap().work_out(&MockRequest), sent.as_bytes());
        assert_eq!(route["response_headers"]["default"]["x-c"], written);
        // `printf base64:YQ== | base64`
        let literal = TokenKey::of_secret("base64:YmFzZTY0OllRPT0=").unwrap();
        assert_eq!(config.consumers[0].issuers[0].keys, [literal]);
    }
}
