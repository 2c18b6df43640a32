//! The entry point of the fuzz target for the parsers of this crate.

use crate::standalone::config;

/// Passes `bytes` to every parser of calls and configurations.
pub fn parse_for_fuzzing(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    drop(crate::protocol::protobuf::decode_call(bytes.to_vec().into()));
    crate::server::authority::filter_for_fuzzing(bytes);
    drop(crate::protocol::json::decode_call(bytes));
    let new_loader = || config::loader::DescriptorTreeLoader::new(config::loader::LoadOptions::default());
    drop(config::yaml::load(&mut new_loader(), "fuzz", &text));
    let resource = bytes.to_vec().into();
    drop(config::xds::load_resource(&mut new_loader(), resource));
}
