//! Lets the allocator return free memory to the system while the node is idle.
//!
//! mimalloc has no purge timer. It purges only when a thread releases a page, so an idle node would keep the memory of its last
//! reload, snapshot or export. Only the binary knows its allocator, so it provides the function.

use std::sync::OnceLock;

static PURGE: OnceLock<fn()> = OnceLock::new();

/// Sets the function that returns free memory to the system. Only the first call has an effect.
pub fn set_function(purge: fn()) {
    let _ = PURGE.set(purge);
}

/// Returns free memory to the system, if the program has set a function for that.
pub(crate) fn run() {
    if let Some(purge) = PURGE.get() {
        purge();
    }
}
