//! The reader of Kong's files: no text makes it panic, and what it writes is a valid configuration that says the same as
//! the layer that a node runs.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weir_settings::config::{Config, Surroundings};
use weir_kong::{Policies, convert};

fuzz_target!(|text: &str| {
    let Ok(conversion) = convert("kong.yml", text, Policies::Followed) else {
        return;
    };
    let here = Surroundings {
        host_name: Some("a".to_owned()),
        ..Surroundings::default()
    };
    let run = Config::resolve(conversion.layer, &here).expect("it was checked");
    let yaml = format!("node_id: a\n{}", conversion.yaml);
    let read = Config::from_yaml("w.yaml", &yaml).unwrap_or_else(|errors| panic!("{yaml}\n{errors}"));
    assert_eq!(read, run, "{yaml}");
});
