//! One node: the builder, `check` and their errors.

use weir_embed::{Error, RateLimiter};

use crate::{admits, loopback_node_builder};

#[tokio::test]
async fn each_key_gets_its_limit_and_the_tightest_window_is_reported() {
    let builder = loopback_node_builder("a").rule("users", "consumer", ["2/month", "9/year"]);
    let limiter = builder.start().await.unwrap();
    let mut seen = Vec::new();
    for key in ["alice", "alice", "alice", "bob"] {
        let decision = limiter.check("users", key).await.unwrap();
        assert!(!decision.reset_after().is_zero());
        seen.push((decision.is_admitted(), decision.remaining(), decision.limit()));
    }
    assert_eq!(seen, [(true, 1, 2), (true, 0, 2), (false, 0, 2), (true, 1, 2)]);
}

#[tokio::test]
async fn ipv6_clients_are_counted_by_network_and_other_text_is_an_error() {
    let limiter = loopback_node_builder("a")
        .rule("r", "ip", ["1/year"])
        .start()
        .await
        .unwrap();
    assert!(admits(&limiter, "r", "2001:db8::1").await);
    assert!(!admits(&limiter, "r", "2001:db8::2").await);
    assert!(admits(&limiter, "r", "2001:db8:1::1").await);
    assert!(matches!(
        limiter.check("r", "alice").await,
        Err(Error::InvalidKey(_))
    ));
    assert!(matches!(
        limiter.check("other", "::1").await,
        Err(Error::UnknownRule(_))
    ));
}

#[tokio::test]
async fn invalid_settings_are_reported_together_with_their_methods() {
    let builder = loopback_node_builder("a b")
        .rule("r", "ip", ["5/fortnight"])
        .seeds(["no-port"]);
    let error = builder.start().await.unwrap_err().to_string();
    for part in [
        "RateLimiter::builder",
        "Builder::rule",
        "fortnight",
        "Builder::seeds",
    ] {
        assert!(error.contains(part), "{part} is not in {error}");
    }
    let both = loopback_node_builder("a").config("rules: [{name: f, windows: [1/year]}]");
    let error = both.rule("r", "ip", ["1/year"]).start().await.unwrap_err();
    assert!(error.to_string().contains("cannot be combined"), "{error}");
    let error = loopback_node_builder("a")
        .key("not a key")
        .start()
        .await
        .unwrap_err();
    assert!(matches!(error, Error::Cluster(_)), "{error}");
}

#[tokio::test]
async fn a_rule_that_would_not_be_enforced_as_written_fails_the_start() {
    for (yaml, setting) in [
        (
            "rules: [{name: a, one_of: x, for: [192.0.2.1], windows: [9/year]}, {name: r, one_of: x, windows: [1/year]}]",
            "`one_of`",
        ),
        (
            "rules: [{name: r, windows: [1/year], deny: [192.0.2.1]}]",
            "`deny`",
        ),
        (
            "rules: [{name: r, windows: [1/year], exempt: [192.0.2.1]}]",
            "`exempt`",
        ),
        ("rules: [{name: r, windows: [1/year], for: [192.0.2.1]}]", "`for`"),
        ("rules: [{name: r, windows: [1/year], shadow: true}]", "`shadow`"),
        ("rules: [{name: r, windows: [1/year], by: path}]", "`path`"),
        (
            "{rules: [{name: r, windows: [1/year]}], limits: {deny: [192.0.2.1]}}",
            "`limits.deny`",
        ),
    ] {
        let error = loopback_node_builder("a").config(yaml).start().await.unwrap_err();
        assert!(matches!(error, Error::UnsupportedRule { .. }), "{error}");
        assert!(error.to_string().contains(setting), "{error}");
    }
}

#[tokio::test]
async fn a_shared_configuration_may_have_rules_that_the_application_does_not_use() {
    let yaml = "rules: [{name: app, windows: [1/year]}, {name: gateway, by: path, windows: [1/year]}]";
    for builder in [
        loopback_node_builder("a"),
        loopback_node_builder("a").uses(["app"]),
        RateLimiter::local().uses(["app"]),
    ] {
        let limiter = builder.config(yaml).start().await.unwrap();
        assert!(admits(&limiter, "app", "::1").await);
        let errors = [
            limiter.check("gateway", "/").await.unwrap_err(),
            limiter.layer(["gateway"], |_| None).unwrap_err(),
        ];
        assert!(
            errors
                .iter()
                .all(|error| matches!(error, Error::UnsupportedRule { .. }))
        );
    }
    for builder in [
        loopback_node_builder("a").uses(["gateway"]),
        loopback_node_builder("a").uses(["typo"]),
        RateLimiter::local(),
    ] {
        let error = builder.config(yaml).start().await.unwrap_err();
        assert!(matches!(
            error,
            Error::UnsupportedRule { .. } | Error::UnknownRule(_)
        ));
    }
}

#[tokio::test]
async fn a_shared_configuration_may_name_the_consumers_of_its_consumers_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("consumers.yaml");
    let start = async |plans: &str| {
        let yaml = format!(
            "consumers_file: {}\nupstreams: [{{name: app, targets: 'http://app'}}]\nall_routes: {{auth: on}}\n\
             rules: [{{name: r, by: consumer, windows: 1/year, {plans}}}]",
            path.display()
        );
        RateLimiter::local().config(yaml).start().await
    };
    let plans = "overrides: [{name: paid, for: ['group:paid', 'consumer:globex'], windows: 2/year}]";
    assert!(admits(&start("").await.unwrap(), "r", "acme").await);
    assert!(start(plans).await.unwrap_err().to_string().contains("paid"));
    let consumers =
        "consumers: [{name: acme, groups: [paid], keys: '${A_SECRET_OF_THE_GATEWAY}'}, {name: globex}]";
    std::fs::write(&path, consumers).unwrap();
    assert!(admits(&start(plans).await.unwrap(), "r", "acme").await);
}

#[tokio::test]
async fn local_limiters_are_independent_and_work_at_once_in_every_mode() {
    let mut limiters = Vec::new();
    for mode in ["local", "gossip", "bounded"].repeat(10) {
        let builder =
            RateLimiter::local().config(format!("{{sync: {{mode: {mode}}}, cluster: {{join_grace: 5m}}}}"));
        limiters.push(builder.rule("r", "all", ["1/hour"]).start().await.unwrap());
    }
    for limiter in &limiters {
        assert_eq!(limiter.check("r", "").await.unwrap().denial(), None);
        assert_eq!((limiter.gossip_address().port(), limiter.problems()), (0, vec![]));
        limiter.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn a_local_limiter_takes_no_peers_and_a_taken_port_points_to_it() {
    let address = ([127, 0, 0, 1], 7946).into();
    for builder in [
        RateLimiter::local().seeds([address]),
        RateLimiter::local().gossip(address),
    ] {
        let error = builder.start().await.unwrap_err().to_string();
        assert!(error.contains("a local limiter has no peers"), "{error}");
    }
    let first = loopback_node_builder("a").start().await.unwrap();
    let error = loopback_node_builder("b")
        .gossip(first.gossip_address())
        .start()
        .await
        .unwrap_err();
    assert!(format!("{error:?}").contains("RateLimiter::local"), "{error:?}");
}

#[tokio::test]
async fn nothing_is_admitted_after_shutdown() {
    // Spawned, so that this fails to compile unless the futures are `Send`.
    let limiter = tokio::spawn(async {
        let limiter = loopback_node_builder("a")
            .rule("r", "all", ["9/year"])
            .start()
            .await
            .unwrap();
        limiter.clone().shutdown().await.unwrap();
        limiter
    });
    let limiter = limiter.await.unwrap();
    assert!(matches!(limiter.check("r", "").await, Err(Error::Stopped)));
    assert!(matches!(limiter.shutdown().await, Err(Error::Stopped)));
}
