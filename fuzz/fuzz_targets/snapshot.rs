//! The reader of snapshots, behind its checksum: no bytes make it panic, and what it reads is within bounds.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weir_cluster::snapshot::Reader;
use weir_core::gossip::codec::{COUNT_MAX, GRANTS_PER_ROW_MAX};

fuzz_target!(|bytes: &[u8]| {
    let Ok(mut reader) = Reader::new(bytes) else {
        return;
    };
    while let Ok(Some(rows)) = reader.next_rows() {
        for row in rows {
            assert!((1..=COUNT_MAX).contains(&row.count) && row.grants.len() <= GRANTS_PER_ROW_MAX);
            assert!(row.key.window.start < row.key.window.end);
        }
    }
});
