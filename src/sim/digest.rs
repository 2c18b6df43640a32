//! Hashes all datagrams and decisions of each test. Equal hashes before and after a refactoring show that behavior is
//! unchanged.
//!
//! With `WEIR_DIGESTS=FILE`, each test thread appends its name and its hash to the file. A thread's hash is the sum of its
//! event hashes. The total over all unnamed worker threads therefore does not depend on how they were scheduled.

use std::cell::Cell;
use std::fs::File;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::io::Write;
use std::time::Duration;

use weir_core::decide::Decision;

struct EventChecksum {
    thread_name: String,
    checksum: Cell<u32>,
}

thread_local! {
    static DIGEST: EventChecksum = EventChecksum {
        thread_name: std::thread::current().name().unwrap_or("worker").to_owned(),
        checksum: Cell::new(0),
    };
}

pub(crate) fn record_event(event: impl Hash) {
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(event) as u32;
    DIGEST.with(|digest| digest.checksum.set(digest.checksum.get().wrapping_add(hash)));
}

pub(crate) fn record_decision(now: Duration, node: usize, decision: &Decision) {
    record_event((
        now,
        node,
        std::mem::discriminant(&decision.outcome),
        decision.due.is_due(),
    ));
    for state in &decision.windows {
        record_event((
            now,
            state.rule,
            state.window,
            state.limit,
            state.remaining,
            state.reset_seconds,
        ));
    }
}

impl Drop for EventChecksum {
    fn drop(&mut self) {
        if let Some(path) = std::env::var_os("WEIR_DIGESTS") {
            let mut file = File::options().create(true).append(true).open(path).unwrap();
            let line = format!("{} {}\n", self.thread_name, self.checksum.get());
            file.write_all(line.as_bytes()).unwrap();
        }
    }
}
