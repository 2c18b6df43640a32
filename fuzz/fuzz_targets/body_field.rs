//! The reader of `body:FIELD`: it never panics, and an accepted body has the value that `serde_json` and `form_urlencoded` find.
#![no_main]

#[path = "../../src/proxy/rate_limit/body/reference.rs"]
mod reference;

use libfuzzer_sys::fuzz_target;
use weir_proxy::body_field::{FieldError, FieldValue, Folding, normalize};

fuzz_target!(|body: &[u8]| reference::assert_matches_other_parsers(body));
