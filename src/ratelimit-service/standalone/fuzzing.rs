//! The entry point of the fuzz target for the parsers of this crate.

use crate::standalone::config;

/// Passes `bytes` to every parser of calls and configurations.
pub fn parse_for_fuzzing(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    drop(crate::protocol::protobuf::decode_call(bytes.to_vec().into()));
    crate::server::authority::filter_for_fuzzing(bytes);
    drop(crate::protocol::json::decode_call(bytes));
    drop(config::yaml::load(
        &mut config::loader::DescriptorTreeLoader::new(false),
        "fuzz",
        &text,
    ));
    drop(config::xds::load_resource(
        &mut config::loader::DescriptorTreeLoader::new(false),
        bytes.to_vec().into(),
    ));
}
