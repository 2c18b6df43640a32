//! The reader of Kong's files: no text makes it panic, and what it writes is a valid configuration that says the same as
//! the layer that a node runs.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weir_config::{Config, HostInfo, Layer, SecretSources};
use weir_kong::{SyncPolicyMapping, convert};

fuzz_target!(|text: &str| {
    let Ok(conversion) = convert("kong.yml", text, SyncPolicyMapping::Followed) else {
        return;
    };
    let here = HostInfo {
        host_name: Some("a".to_owned()),
        ..HostInfo::default()
    };
    let run = Config::resolve(conversion.layer, &here).expect("it was checked");
    let yaml = format!("node_id: a\n{}", conversion.yaml);
    let mut layer = Layer::from_yaml("w.yaml", &yaml).unwrap_or_else(|errors| panic!("{yaml}\n{errors}"));
    let sources = SecretSources {
        env_lookup: &|name| panic!("the output reads the variable {name}"),
        file_reader: &|path, _| panic!("the output reads the file {path:?}"),
    };
    layer.expand_secrets(&["w.yaml"], sources, |_| false);
    let read =
        Config::resolve(layer, &HostInfo::default()).unwrap_or_else(|errors| panic!("{yaml}\n{errors}"));
    assert_eq!(read, run, "{yaml}");
});
