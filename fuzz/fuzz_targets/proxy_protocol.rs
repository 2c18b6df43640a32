//! The reader of PROXY headers: no bytes make it panic, a header reads the same however it is cut, and what follows one
//! changes nothing.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weir_proxy::proxy_protocol::{HEADER_BYTES_MAX, ParseStatus, parse};

fuzz_target!(|bytes: &[u8]| {
    let bytes = &bytes[..bytes.len().min(2 * HEADER_BYTES_MAX)];
    let whole = parse(bytes);
    for end in 0..=bytes.len() {
        let part = parse(&bytes[..end]);
        match whole {
            Ok(ParseStatus::Complete { length, .. }) if end >= length => assert_eq!(part, whole),
            Ok(_) => assert_eq!(part, Ok(ParseStatus::Partial)),
            Err(error) => {
                let _ = error.to_string();
                assert!(part == whole || part == Ok(ParseStatus::Partial));
            }
        }
    }
    match whole {
        Ok(ParseStatus::Complete { length, .. }) => {
            assert!(length <= HEADER_BYTES_MAX && length <= bytes.len())
        }
        Ok(ParseStatus::Partial) => assert!(bytes.len() < HEADER_BYTES_MAX),
        Err(_) => {}
    }
});
