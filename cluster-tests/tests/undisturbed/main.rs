//! What depends on how soon the news of a request reaches the other nodes. One of these runs at a time: two at once would slow
//! each other's gossip.

use tokio::sync::Mutex;

/// The common prefix of their names, by which `scripts/test` keeps them apart from other tests.
#[path = "."]
mod undisturbed {
    mod bursts;
    mod compare;
    mod demo;
    mod sequential;
}

/// Held by whoever runs.
static SERIAL_TEST_LOCK: Mutex<()> = Mutex::const_new(());
