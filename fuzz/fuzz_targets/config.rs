//! The configuration reader: no text makes it panic, and a valid configuration reads back from its JSON.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weir_config::{AddressFile, Config};

fuzz_target!(|text: &str| {
    let _ = AddressFile::parse("addresses.txt", text);
    match Config::from_yaml("w.yaml", text) {
        Ok(config) => assert_reads_back(&config),
        Err(errors) => {
            assert!(!errors.as_slice().is_empty());
            let _ = errors.to_string();
        }
    }
});

fn assert_reads_back(config: &Config) {
    let _ = (config.digest(), config.identity_key());
    let json = config.to_json().to_string();
    // Secrets are left out of it.
    if !json.contains("(redacted)") {
        let read = Config::from_yaml("json", &json).unwrap_or_else(|errors| panic!("{json}\n{errors}"));
        assert_eq!(&read, config, "{json}");
    }
}
