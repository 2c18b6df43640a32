//! `jwt`, `acl` and `bot-detection`, and placeholders in credentials.

use serde_json::{Value, json};

use super::*;

/// Returns a Kong file with a service `s` that has one route and `plugins`, followed by `rest`.
fn kong_yaml_with_plugins(plugins: &str, rest: &str) -> String {
    format!(
        "_format_version: '3.0'\nservices: [{{name: s, url: 'http://h', plugins: [{plugins}], \
         routes: [{{name: r, paths: [/r]}}]}}]\n{rest}"
    )
}

fn convert_auth_and_consumers(text: &str) -> (Value, Value, Vec<String>) {
    let (config, findings) = convert_with_findings(text);
    let json = config.to_unredacted_json();
    (
        json["routes"][0]["auth"].clone(),
        json["consumers"].clone(),
        findings,
    )
}

#[test]
fn tokens_are_looked_for_and_checked_as_kong_does() {
    let consumers = "consumers: [{id: a, username: app, jwt_secrets: [{key: issuer, secret: hush}]}]\n\
                     jwt_secrets: [{consumer: app, key: other, secret: c2VjcmV0, algorithm: HS512}]";
    let (auth, consumers_json, findings) = convert_auth_and_consumers(&kong_yaml_with_plugins(
        "{name: jwt, config: {claims_to_verify: [exp]}}",
        consumers,
    ));
    assert_eq!(auth["from"], json!(["jwt", "jwt:query:jwt"]));
    assert_eq!(auth["tokens"]["verify"], json!(["exp"]));
    let tokens = &consumers_json[0]["tokens"];
    assert_eq!(
        tokens[0],
        json!({ "issuer": "issuer", "secret": ["hush"], "algorithm": "HS256" }),
        "{tokens}"
    );
    assert_eq!(
        (&tokens[1]["issuer"], &tokens[1]["algorithm"]),
        (&json!("other"), &json!("HS512"))
    );
    assert_eq!(findings, [""; 0]);
    let config = "{name: jwt, config: {uri_param_names: [], cookie_names: [session], header_names: [Authorization, X-Token], \
                  key_claim_name: kid, secret_is_base64: true, maximum_expiration: 3600, run_on_preflight: false, \
                  claims_to_verify: [exp, nbf]}}";
    let (auth, consumers, _) = convert_auth_and_consumers(&kong_yaml_with_plugins(config, consumers));
    assert_eq!(
        auth["from"],
        json!(["jwt", "jwt:header:x-token", "jwt:cookie:session"])
    );
    assert_eq!(
        auth["tokens"],
        json!({ "issuer_claim": "kid", "leeway": "0s", "verify": ["exp", "nbf"], "lifetime_max": "1h" })
    );
    assert_eq!(auth["options_pass"], true);
    assert_eq!(consumers[0]["tokens"][1]["secret"], json!(["base64:c2VjcmV0"]));
    // By default, Kong verifies no time claims of a token.
    let (auth, ..) = convert_auth_and_consumers(&kong_yaml_with_plugins("{name: jwt}", ""));
    assert_eq!(auth["tokens"]["verify"], "none");
}

#[test]
fn unusable_jwt_keys_are_skipped_and_reported() {
    let fixtures: Value = serde_json::from_str(include_str!("../../auth/jwt/tests/tokens.json")).unwrap();
    let pem = |text: &Value| json!(text.as_str().unwrap()).to_string();
    let secrets = [
        format!(
            "{{key: good, algorithm: RS256, rsa_public_key: {}}}",
            pem(&fixtures["signed"][0]["public_key"])
        ),
        format!(
            "{{key: short, algorithm: RS256, rsa_public_key: {}}}",
            pem(&fixtures["refused"]["short"])
        ),
        format!(
            "{{key: curve, algorithm: ES512, rsa_public_key: {}}}",
            pem(&fixtures["refused"]["curve"])
        ),
        "{key: none}".to_owned(),
        "{secret: hush}".to_owned(),
    ];
    let consumers = format!(
        "consumers: [{{id: a, username: app, jwt_secrets: [{}]}}]",
        secrets.join(", ")
    );
    let (_, consumers, findings) = convert_auth_and_consumers(&kong_yaml_with_plugins(
        "{name: jwt, config: {claims_to_verify: [exp]}}",
        &consumers,
    ));
    let issuers: Vec<_> = consumers[0]["tokens"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| &one["issuer"])
        .collect();
    assert_eq!(issuers, ["good"]);
    assert!(
        findings.len() == 4
            && findings
                .iter()
                .all(|one| one.ends_with("its tokens are rejected")),
        "{findings:?}"
    );
}

#[test]
fn acl_groups_control_access_and_are_not_limit_groups() {
    let rest = "consumers:\n- {id: a, username: app, keyauth_credentials: [{key: k}], acls: [{group: gold}]}\n\
                - {id: b, username: root, keyauth_credentials: [{key: l}], groups: [{name: gold}]}\n\
                acls: [{consumer: root, group: admins}]\n\
                consumer_groups: [{name: gold, plugins: [{name: rate-limiting, config: {minute: 5}}]}]";
    let (auth, consumers, findings) = convert_auth_and_consumers(&kong_yaml_with_plugins(
        "{name: key-auth}, {name: acl, config: {allow: [gold]}}",
        rest,
    ));
    assert_eq!(
        (&auth["allow"], &auth["deny"]),
        (&json!(["group:gold"]), &Value::Null)
    );
    assert_eq!(consumers[0]["groups"], json!(["gold"]));
    assert_eq!(consumers[1]["groups"], json!(["admins", "gold-limits"]));
    assert_eq!(findings, [""; 0]);
    let (auth, ..) = convert_auth_and_consumers(&kong_yaml_with_plugins(
        "{name: key-auth}, {name: acl, config: {deny: [nobody]}}",
        "",
    ));
    assert_eq!(auth["deny"], json!(["group:nobody"]), "a group may be empty");
    let found = conversion_errors(&kong_yaml_with_plugins("{name: key-auth}, {name: acl}", ""));
    assert!(
        found.contains("the `acl` plugin has no groups; set `allow` or `deny`"),
        "{found}"
    );
    // Without an authentication plugin, no request belongs to an ACL group, so all are denied.
    let (config, findings) = convert_with_findings(&kong_yaml_with_plugins(
        "{name: acl, config: {allow: [gold]}}",
        "",
    ));
    let RouteAction::Respond(response) = &find_route(&config, "r").action else {
        panic!("it is open")
    };
    assert_eq!(response.status, 401);
    assert!(
        findings[0].contains("no request belongs to an ACL group"),
        "{findings:?}"
    );
}

#[test]
fn groups_and_their_limits_are_found_as_kong_exports_them() {
    let (config, findings) = convert_with_findings(
        "_format_version: '3.0'\n_transform: false\nservices: [{id: s1, name: s, host: h}]\n\
         routes: [{id: r1, name: r, service: s1, paths: [/]}]\nplugins: [{id: p, name: key-auth, service: s1}]\n\
         consumers: [{id: c1, username: ann}]\nkeyauth_credentials: [{id: k1, consumer: c1, key: k}]\n\
         consumer_groups: [{id: g1, name: gold}]\nconsumer_group_consumers: [{consumer: c1, consumer_group: g1}]\n\
         consumer_group_plugins:\n- {id: q, name: rate-limiting, consumer_group: g1, config: {minute: 5}}",
    );
    let json = config.to_unredacted_json();
    assert_eq!(json["consumers"][0]["groups"], json!(["gold"]), "{findings:?}");
    assert_eq!(json["rules"][0]["for"], json!(["group:gold"]));
}

#[test]
fn bots_and_listed_user_agents_are_denied() {
    let (config, findings) = convert_with_findings(&kong_yaml_with_plugins(
        "{name: bot-detection, config: {deny: [badbot], allow: ['^goodbot']}}",
        "",
    ));
    let agents = find_route(&config, "r").terms.user_agents.as_ref().unwrap();
    let admitted =
        ["curl/8", "badbot/1", "goodbot/1", "Googlebot/2.1"].map(|agent| agents.admits(agent.as_bytes()));
    assert_eq!(admitted, [true, false, true, false]);
    assert_eq!(findings, [""; 0]);
}

#[test]
fn a_variable_may_hold_a_list() {
    let text = "_format_version: '3.0'\nroutes: [{name: r}]\nplugins: [{name: cors, config: {origins: $SITES, max_age: 5}}]";
    let source = KongFile {
        name: "kong.yml".to_owned(),
        text: text.to_owned(),
    };
    let sites = |name: &str| (name == "SITES").then(|| "[\"https://a.test\", \"https://b.test\"]".to_owned());
    let conversion = convert_all(&[source], SyncPolicyMapping::Followed, &sites).unwrap();
    let expected = "origins: [https://a.test, https://b.test]";
    assert!(conversion.yaml.contains(expected), "{}", conversion.yaml);
}

#[test]
fn a_placeholder_is_no_credential_unless_its_variable_is_set() {
    let text = kong_yaml_with_plugins(
        "{name: key-auth}",
        "consumers:\n- {id: a, username: app, keyauth_credentials: [{key: $API_KEY}, {key: $OPTIONAL_KEY}]}\n\
         - {id: b, username: admin, basicauth_credentials: [{username: '${ADMIN}', password: 'pa$$word'}]}",
    );
    let found = conversion_errors(&text);
    for name in ["`$API_KEY`", "`$OPTIONAL_KEY`", "`${ADMIN}`"] {
        assert!(
            found.contains(&format!("unresolved placeholder {name}; set the variable")),
            "{name}: {found}"
        );
    }
    assert_eq!(found.lines().count(), 3, "{found}");
    let sources = [KongFile {
        name: "kong.yml".to_owned(),
        text,
    }];
    let set = |name: &str| match name {
        "API_KEY" => Some("k1".to_owned()),
        "OPTIONAL_KEY" => Some(String::new()),
        "ADMIN" => Some("root".to_owned()),
        _ => None,
    };
    let conversion = convert_all(&sources, SyncPolicyMapping::Followed, &set).unwrap();
    let hash = weir_auth::CredentialHash::of_key(b"k1").to_string();
    assert!(
        conversion.yaml.contains(&hash) && conversion.yaml.contains("root:"),
        "{}",
        conversion.yaml
    );
    assert_eq!(conversion.findings.len(), 1, "{:?}", conversion.findings);
}

#[test]
fn a_ttl_becomes_an_expiry_if_the_file_determines_one() {
    for (fields, expires, is_reported) in [
        ("ttl: 1896048000", Some("2030-01-31T00:00:00Z"), false),
        (
            "ttl: 60, created_at: 1896048000",
            Some("2030-01-31T00:01:00Z"),
            false,
        ),
        ("ttl: 18960480000000000", Some("9999-01-01T00:00:00Z"), false),
        ("ttl: 0", None, false),
        ("ttl: null", None, false),
        ("ttl: 100000000", None, true),
    ] {
        let consumers =
            format!("consumers: [{{id: a, username: app, keyauth_credentials: [{{key: k, {fields}}}]}}]");
        let (config, findings) =
            convert_with_findings(&kong_yaml_with_plugins("{name: key-auth}", &consumers));
        let json = config.to_json();
        assert_eq!(
            json["consumers"][0]["keys"][0]["expires"].as_str(),
            expires,
            "{fields}"
        );
        assert_eq!(findings.len(), usize::from(is_reported), "{findings:?}");
    }
}
