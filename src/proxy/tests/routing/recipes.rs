//! Pastes each recipe of the manual into configurations that already have authentication, a catch-all route and other rules.

use weir_config::Layer;

use crate::tests::*;

const RECIPES: &str = include_str!("../../../../docs/recipes.md");
/// The routes that recipes name without defining them.
const NAMED_ROUTES: [&str; 8] = [
    "app", "api", "reports", "builds", "chat", "login", "public", "search",
];
const PATHS: [&str; 14] = [
    "/",
    "/healthz",
    "/admin",
    "/api/x",
    "/login",
    "/search",
    "/signin",
    "/signin.json",
    "/Signin/",
    "/signin/code",
    "/signing-keys",
    "/tenants",
    "/tenants/acme/orders",
    "/tenants/acme/admin",
];

/// Returns a configuration in which only `protected` needs a key.
fn existing_config(upstream: SocketAddr, protected: &str) -> String {
    let named = NAMED_ROUTES
        .map(|name| format!("  - {{name: {name}, path_prefix: /{name}, auth: {{from: [jwt, header:x-api-key]}}, upstream: app}}\n"));
    format!(
        "upstreams: [{{name: app, targets: ['http://{upstream}']}}]
routing: {{tolerant_upstreams: true}}
consumers: [{{name: ann, groups: [red, blue, paid], keys: 'sha256:afacab3575137afa4e00d9cbcafcb14c9ae25f779d964eb0ea5b2c4eb5dfd163'}}]
limits:
  deny: 192.0.2.66
rules:
  - {{name: existing, windows: 1000/year}}
routes:
  - {{name: protected, path_starts_with: {protected}, auth: on, upstream: app}}
  - {{name: rest, upstream: app}}
{}",
        named.concat()
    )
}

/// Adds the entries of each section of `recipe` to that section of `config`.
fn paste(recipe: &str, config: &str) -> String {
    let recipe = recipe.replace("respond: {status: 401}", "upstream: app");
    let (mut config, mut at) = (config.to_owned(), 0);
    for line in recipe.split_inclusive('\n') {
        if line.starts_with(' ') {
            config.insert_str(at, line);
        } else {
            at = config.find(&format!("\n{line}")).expect("the section exists") + 1;
        }
        at += line.len();
    }
    // Ordinary requests stay below the limits, which the recipes keep tiny.
    config.replace("/day", "000/year").replace("/month", "000/year")
}

async fn statuses(config: &str, headers: &str) -> Vec<u16> {
    let gateway = Gateway::start_with_defaults(config, Arc::new(|| Box::pin(std::future::ready(()))));
    let mut all = Vec::new();
    for path in PATHS {
        let is_login = ["/signin", "/signin.json", "/Signin/"].contains(&path);
        let body = if is_login { "email=ann" } else { "code=1234" };
        let request = format!("POST {path} HTTP/1.1\r\nHost: a\r\n{headers}Content-Length: 9\r\n\r\n{body}");
        all.push(with_timeout(gateway.send_request(&request)).await.status());
    }
    all
}

#[tokio::test]
async fn no_recipe_opens_a_route_without_a_warning_or_fails_an_ordinary_request() {
    let upstream = MockUpstream::spawn_echo().await;
    let recipes = Vec::from_iter(
        RECIPES
            .split("```yaml\n")
            .skip(1)
            .filter_map(|rest| rest.split("```").next()),
    );
    let mut opened = 0;
    for protected in ["/admin", "/", "/sign", "/tenants", "/tenants/acme/admin"] {
        let existing = existing_config(upstream.address, protected);
        let before = statuses(&existing, "").await;
        for recipe in &recipes {
            let config = paste(recipe, &existing);
            assert_eq!(
                statuses(&config, "X-Api-Key: acme-key\r\n").await,
                [200; PATHS.len()],
                "{config}"
            );
            let after = statuses(&config, "").await;
            assert!(
                before
                    .iter()
                    .zip(&after)
                    .all(|pair| *pair.0 != 200 || *pair.1 == 200),
                "{config}"
            );
            let yaml = add_default_settings(&config);
            let warnings = Config::from_yaml("w", &yaml)
                .unwrap()
                .warnings(&Layer::from_yaml("w", &yaml).unwrap());
            let is_reported = warnings
                .iter()
                .any(|it| it.problem.contains("route `protected` are bypassed"));
            assert_eq!(is_reported, before != after, "{config}");
            opened += usize::from(is_reported);
        }
    }
    assert_eq!(opened, 5);
}

#[tokio::test]
async fn the_recipes_cover_a_format_suffix() {
    let upstream = MockUpstream::spawn_echo().await;
    let plans = include_str!("../../../../docs/examples/plans.yaml")
        .replace("127.0.0.1:9000", &upstream.address.to_string());
    let gateway = Gateway::start_with_defaults(
        &plans.replace("/day", "/year"),
        Arc::new(|| Box::pin(std::future::ready(()))),
    );
    for (path, expected) in [
        ("/signin", &[401, 401, 429][..]),
        ("/login", &[401, 401, 401, 429]),
        ("/tenants/acme", &[200, 200, 429]),
    ] {
        for (status, suffix) in expected.iter().zip(["", ".json"].into_iter().cycle()) {
            let request =
                format!("POST {path}{suffix} HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nemail=ann");
            assert_eq!(
                with_timeout(gateway.send_request(&request)).await.status(),
                *status,
                "{path}{suffix}"
            );
        }
    }
}
