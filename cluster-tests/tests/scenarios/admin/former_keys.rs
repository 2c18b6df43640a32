//! Bans and client limits under keys that keep the accents and spaces of a name, as those of version 0.6.0 do.
//!
//! A rule that also counts successes still has such keys, so it stands in for that version.

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::{Cluster, binary};

const LIMIT: usize = 2;

/// One node with snapshots.
struct Logins {
    cluster: Cluster,
    name_bytes: usize,
    _snapshots: tempfile::TempDir,
}

impl Logins {
    /// Starts a node with the former keys.
    async fn start(name_bytes: usize) -> Self {
        let snapshots = tempfile::tempdir().expect("a directory");
        let path = snapshots.path().join("snapshot").display().to_string();
        let builder = Cluster::with_limit(1)
            .without_rate_limit()
            .node_count(1)
            .worker_threads(1);
        let builder = builder.environment(0, vec![("WEIR_SNAPSHOT".to_owned(), path)]);
        let cluster = builder.config_yaml(&config(name_bytes, "401, 201")).start().await;
        Self {
            cluster,
            name_bytes,
            _snapshots: snapshots,
        }
    }

    async fn restart_counting(&mut self, statuses: &str) {
        self.cluster.write_config(&config(self.name_bytes, statuses));
        self.cluster.nodes[0].restart_gracefully().await;
        self.cluster.await_formed().await;
    }

    /// Runs `weir limits` with `args`, in which `+` is a space within a name, and returns all that it prints.
    async fn limits(&self, args: &str) -> String {
        let args = Vec::from_iter(args.split(' ').map(|it| it.replace('+', " ")));
        let args = Vec::from_iter(["limits"].into_iter().chain(args.iter().map(String::as_str)));
        let output = binary::run_weir_with_admin(self.cluster.nodes[0].admin_address(), &args).await;
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    /// Returns how many of `attempts` to sign in as `name` are admitted.
    async fn admitted(&self, name: &str, attempts: usize) -> usize {
        let (target, mut admitted) = (format!("?email={}", name.replace('é', "%C3%A9")), 0);
        for _ in 0..attempts {
            let mut connection = RawConnection::open(self.cluster.nodes[0].proxy_address())
                .await
                .expect("the node listens");
            match connection.get(&target, "", "").await.expect("the node answers") {
                401 => admitted += 1,
                status => assert_eq!(status, 429),
            }
        }
        admitted
    }
}

fn config(name_bytes: usize, statuses: &str) -> String {
    format!(
        "limits: {{name_bytes: {name_bytes}}}
routes: [{{name: signin, read_body: 1KiB, respond: {{status: 401}}}}]
rules: [{{name: r, by: 'body:email', windows: {LIMIT}/year, hits: {{statuses: [{statuses}]}}, ban: {{after: 5/year, for: 1d}}}}]"
    )
}

#[tokio::test]
async fn records_with_whole_cut_or_missing_names_apply_until_they_are_removed() {
    for name_bytes in [128, 6, 0] {
        let mut node = Logins::start(name_bytes).await;
        for change in [
            "ban r josé+luis --for 1d",
            "ban r mary+jane --for 1d",
            "set r 4/year --client renée+ann",
        ] {
            node.limits(change).await;
        }
        assert_eq!(node.admitted("zoé+guesser", 9).await, LIMIT);

        node.restart_counting("401").await;
        for (name, admitted) in [
            ("josé+luis", 0),
            ("MARY+jane", 0),
            ("zoé+guesser", 0),
            ("renée+ann", 4),
            ("andré", LIMIT),
        ] {
            assert_eq!(
                node.admitted(name, 5).await,
                admitted,
                "{name}, {name_bytes} bytes"
            );
        }
        assert_eq!(node.admitted("bob&email=josé+luis", 1).await, 0);
        assert_eq!(node.admitted("bob", 3).await, LIMIT);
        assert_eq!(node.limits("bans").await.lines().count(), 1 + 3);
        assert_eq!(node.limits("clients").await.lines().count(), 1 + 1);
        assert!(node.limits("show mary+jane").await.contains("ban"));
        for change in [
            "unban r josé+luis",
            "unban r zoé+guesser",
            "unset r --client renée+ann",
        ] {
            node.limits(change).await;
        }
        assert_eq!(node.admitted("zoé+guesser", 1).await, 1);

        // The changes outlast a restart and a rollback.
        for statuses in ["401", "401, 201"] {
            node.restart_counting(statuses).await;
            assert_eq!(
                [
                    node.admitted("josé+luis", 1).await,
                    node.admitted("mary+jane", 1).await
                ],
                [1, 0]
            );
            assert_eq!(node.limits("clients").await, "no client limits are set\n");
        }
    }
}

#[tokio::test]
async fn a_record_that_a_later_change_has_replaced_is_shown_as_inactive() {
    let mut node = Logins::start(128).await;
    for change in [
        "ban r josé --for 1d",
        "ban r jose --for 1d",
        "unban r jose",
        "set r 5/year --client josé",
        "set r 3/year --client jose",
    ] {
        node.limits(change).await;
    }
    node.restart_counting("401").await;
    for list in ["bans", "clients"] {
        let text = node.limits(list).await;
        assert!(text.contains("\"josé\" is inactive"), "{text}");
        assert_eq!(node.admitted("josé", 1).await, 1);
        let remedy = text
            .split('`')
            .find_map(|it| it.strip_prefix("weir limits "))
            .unwrap();
        node.limits(remedy).await;
        assert!(!node.limits(list).await.contains("inactive"));
    }
    assert_eq!(node.admitted("josé", 3).await, 1);
}
