//! Runs programs through the released types in `src/compat`.

use std::ffi::OsString;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use clap::Parser as _;
use weir::cli::args::{Cli, Command, LimitsCommand, RunArgs};
use weir::config::{Config, Settings};
use weir::gateway::{Gateway, Load};

fn yaml(limit: u32) -> String {
    format!(
        "node_id: a\nlisten: [127.0.0.1:0]\nadmin: {{listen: 127.0.0.1:0}}\ncluster: {{gossip: 127.0.0.1:0}}\nproxy: {{workers: 1}}\n\
         routes: [{{name: r, respond: {{status: 200}}}}]\nrules: [{{name: r, windows: [{limit}/year]}}]\n"
    )
}

async fn is_admitted(address: SocketAddr) -> bool {
    let request = move || {
        let (mut stream, mut response) = (TcpStream::connect(address)?, String::new());
        stream.write_all(b"GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")?;
        stream.read_to_string(&mut response).map(|_| response)
    };
    let response = tokio::task::spawn_blocking(request)
        .await
        .expect("no panic")
        .expect("a response");
    match &response[..12] {
        "HTTP/1.1 200" => true,
        "HTTP/1.1 429" => false,
        _ => panic!("{response}"),
    }
}

#[tokio::test]
async fn a_node_starts_and_reloads_from_either_configuration_type() {
    let mut config = Config::from_yaml("test", &yaml(9)).unwrap();
    config.limits = Config::from_yaml("test", &yaml(1)).unwrap().limits;
    let mut gateway = Gateway::start(config).await.unwrap();
    let address = gateway.addresses().listen[0];
    assert_eq!(
        [is_admitted(address).await, is_admitted(address).await],
        [true, false]
    );

    let load: Load = Arc::new(|| Config::from_yaml("test", &yaml(2)));
    assert!(gateway.reload(&load).await);
    assert_eq!(
        [is_admitted(address).await, is_admitted(address).await],
        [true, false]
    );

    assert!(
        gateway
            .reload_with(|| Settings::from_yaml("test", &yaml(3)))
            .await
    );
    assert_eq!(
        [is_admitted(address).await, is_admitted(address).await],
        [true, false]
    );
    gateway.stop().await;
}

#[test]
fn the_released_configuration_gives_newer_settings_their_defaults() {
    let released = Config::from_yaml("test", &yaml(1)).unwrap();
    assert_eq!(
        Settings::from(released),
        Settings::from_yaml("test", &yaml(1)).unwrap()
    );
}

#[test]
fn a_newer_setting_is_rejected_by_the_released_configuration_and_accepted_by_the_opaque_one() {
    let text = yaml(1) + "kubernetes: {exclusive_hosts: true}\n";
    let error = Config::from_yaml("test", &text).unwrap_err().to_string();
    assert!(error.starts_with("test:8:"), "{error}");
    assert!(
        error.contains("kubernetes.exclusive_hosts: this setting is newer"),
        "{error}"
    );
    let settings = Settings::from_yaml("test", &text).unwrap();
    assert_eq!(settings.to_json()["kubernetes"]["exclusive_hosts"], true);
}

#[test]
fn the_released_command_line_types_parse_and_load() {
    let line = "weir run --node-id a --upstream http://h --limit 5/minute --admin-token hush";
    let mut cli = Cli::parse_from(line.split(' '));
    cli.update_from("weir run --node-id b".split(' '));
    assert!(!format!("{cli:?}").contains("hush"));
    let Command::Run(args) = cli.command else {
        panic!("{cli:?}")
    };
    let args = RunArgs {
        sync_mode: Some("local".to_owned()),
        ..*args
    };
    let config = args.load().unwrap().config;
    assert_eq!((config.node_id.as_str(), config.limits.rules.len()), ("b", 1));
    assert!(!config.counts_together());

    let Command::Limits(args) = Cli::parse_from(["weir", "limits", "top", "-n", "3"]).command else {
        panic!("another command");
    };
    assert!(matches!(
        args.command,
        Some(LimitsCommand::Top {
            count: 3,
            watch: false
        })
    ));
}

#[test]
fn a_command_that_the_released_types_cannot_hold_is_rejected_by_name() {
    for line in ["weir ratelimit", "weir limits bans"] {
        let words: Vec<_> = line.split(' ').map(OsString::from).collect();
        let error = Cli::read(&words).unwrap_err().to_string();
        assert!(error.contains(&format!("`{line}` is not available")), "{error}");
    }
}
