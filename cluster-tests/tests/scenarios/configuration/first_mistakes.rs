//! Following the error for a mistake in a first configuration leads to the behavior that its author meant.

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::{Cluster, Upstream, binary};
use tokio::net::TcpListener;

/// A mistake, and its correction.
struct Mistake {
    /// The file, with the text before and after the correction as `«before|after»`. `URL` stands for a server.
    file: &'static str,
    /// The part of the error that names the correction.
    remedy: &'static str,
    /// Requests to the corrected node: the path, further header lines, and the status.
    requests: &'static [(&'static str, &'static str, u16)],
}

const MISTAKES: [Mistake; 10] = [
    Mistake {
        file: "routes: [{name: a, «paths: [/api]|path_prefix: /api», respond: {}}]",
        remedy: "use `path_prefix: PATH`",
        requests: &[("api", "", 200), ("api/users", "", 200), ("other", "", 404)],
    },
    Mistake {
        file: "rules: [{name: a, «windows|rate»: 1/hour, burst: 2}]",
        remedy: "replace `windows` with `rate`",
        requests: &[("", "", 200), ("", "", 200), ("", "", 429)],
    },
    Mistake {
        file: "«limits|rules»: [{name: a, windows: 1/year}]",
        remedy: "limits go in the top-level list `rules`",
        requests: &[("", "", 200), ("", "", 429)],
    },
    Mistake {
        file: "«trusted_proxies: [127.0.0.1]|proxy: {trusted_proxies: [127.0.0.1]}»\nrules: [{name: a, windows: 1/year}]",
        remedy: "move it to `proxy.trusted_proxies`",
        requests: &[
            ("", "x-forwarded-for: 192.0.2.1\r\n", 200),
            ("", "x-forwarded-for: 192.0.2.2\r\n", 200),
            ("", "x-forwarded-for: 192.0.2.1\r\n", 429),
        ],
    },
    Mistake {
        file: "routes: [{name: b, respond: {}}, {name: a, path: /a, respond: {}\
               «, rules: [{name: a, windows: 1/year}]}]|}]\nrules: [{name: a, route: a, windows: 1/year}]»",
        remedy: "top-level list `rules`; name this route in the rule's `route`",
        requests: &[("a", "", 200), ("a", "", 429), ("b", "", 200)],
    },
    Mistake {
        file: "rules: [{name: a, windows: 1/year, «path: /a|matches: [{path: /a}]»}]",
        remedy: "`matches: [{path: PATH}]` for that path alone",
        requests: &[("a", "", 200), ("a", "", 429), ("b", "", 200)],
    },
    Mistake {
        file: "routes: [{name: a, respond: {}, «deny: [127.0.0.1]|ip_restriction: {deny: [127.0.0.1]}»}]",
        remedy: "move it into `ip_restriction` for addresses",
        requests: &[("", "", 403)],
    },
    Mistake {
        file: "rules: [{name: a, windows: 1/year, «paths: [/a]|matches: [{path_prefix: /a}]»}]",
        remedy: "use `matches: [{path_prefix: PATH}]`",
        requests: &[("a", "", 200), ("a/b", "", 429), ("b", "", 200)],
    },
    Mistake {
        file: "routes: [{name: a, upstream: «URL}]|app}]\nupstreams: [{name: app, targets: [URL]}]»",
        remedy: "as in `upstreams: [{name: app, targets: [URL]}]`",
        requests: &[("", "", 200)],
    },
    Mistake {
        file: "rules: [{name: a, windows: 1/year«, hits: {by_method: {HEAD: 0}}|»}]\n\
               routes: [{name: a, respond: {}}«|, {name: b, path: /quota, respond: {quota: true}}»]",
        remedy: "add a route with `respond: {quota: true}`",
        requests: &[
            ("quota", "", 200),
            ("", "", 200),
            ("", "", 429),
            ("quota", "", 200),
        ],
    },
];

impl Mistake {
    /// Returns the file before and after the correction.
    fn versions(&self, upstream: &Upstream) -> [String; 2] {
        let file = self
            .file
            .replace("URL", &format!("http://{}", upstream.address()));
        [0, 1].map(|version| {
            let parts = file.split(['«', '»']);
            parts
                .map(|part| part.split('|').nth(version).unwrap_or(part))
                .collect()
        })
    }
}

fn error_of(args: &[&str]) -> String {
    let output = binary::run_weir(args);
    assert!(!output.status.success(), "{args:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).expect("the output is text")
}

fn error_of_file(text: &str) -> String {
    let file = tempfile::NamedTempFile::new().expect("the temporary directory is writable");
    std::fs::write(&file, text).expect("the file is writable");
    let path = file.path().to_str().expect("a plain path");
    error_of(&["check", "--upstream", "http://127.0.0.1:1", "--config", path])
}

async fn assert_statuses(cluster: &Cluster, requests: &[(&str, &str, u16)], context: &str) {
    let connection = RawConnection::open(cluster.nodes[0].proxy_address()).await;
    let mut connection = connection.expect("the node listens");
    for (path, headers, expected) in requests {
        let status = connection
            .get(path, "client", headers)
            .await
            .expect("the node answers");
        assert_eq!(status, *expected, "/{path}: {context}");
    }
}

#[tokio::test]
async fn a_corrected_file_does_what_its_author_meant() {
    let upstream = Upstream::start().await;
    for mistake in MISTAKES {
        let [wrong, corrected] = mistake.versions(&upstream);
        let error = error_of_file(&wrong);
        assert!(error.contains(mistake.remedy), "{error}");
        let builder = Cluster::with_limit(1).without_rate_limit().node_count(1);
        let cluster = builder.config_yaml(&corrected).start().await;
        assert_statuses(&cluster, mistake.requests, &corrected).await;
    }
}

#[tokio::test]
async fn the_advice_on_the_burst_flag_allows_the_burst() {
    let error = error_of(&[
        "check",
        "--upstream",
        "http://127.0.0.1:1",
        "--limit",
        "1/hour",
        "--burst",
        "2",
    ]);
    assert!(error.contains("`--limit` with `--rate`"), "{error}");
    let builder = Cluster::with_limit(1).without_rate_limit().node_count(1);
    let cluster = builder.args(&["--rate", "1/hour", "--burst", "2"]).start().await;
    assert_statuses(&cluster, MISTAKES[1].requests, "flags").await;
}

#[tokio::test]
async fn seeds_are_sent_to_the_section_in_which_they_join_a_cluster() {
    let builder = Cluster::with_limit(1).node_count(2).seeds_from_config();
    let mut cluster = builder.config_yaml("{}").start_without_waiting().await;
    cluster.nodes[0].kill();
    let seeds = format!("seeds: ['{}']", cluster.nodes[1].gossip_address());
    let error = error_of_file(&seeds);
    assert!(error.contains("move it to `cluster.seeds`"), "{error}");

    cluster.nodes[1].await_ready().await;
    cluster.write_config(&format!("cluster: {{{seeds}}}"));
    cluster.nodes[0].start();
    cluster.await_formed().await;
    assert_statuses(&cluster, &[("", "", 200)], &seeds).await;
    cluster.await_hits_replicated("client").await;
}

#[tokio::test]
async fn a_port_that_is_taken_is_named_once_with_the_flag_that_changes_it() {
    let other_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let taken = other_listener.local_addr().unwrap().to_string();
    let others = [
        "--admin",
        "127.0.0.1:0",
        "--gossip",
        "127.0.0.1:0",
        "--upstream",
        "http://127.0.0.1:1",
    ];
    let error = error_of(&[&["run", "--log", "error", "--listen", &taken], &others[..]].concat());
    for text in [&taken, "cannot listen", "already in use", "`--listen`"] {
        assert_eq!(error.matches(text).count(), 1, "{text}: {error}");
    }
}
