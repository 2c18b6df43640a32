//! Tests that depend on how quickly counts reach the other nodes. They run one at a time, because concurrent tests would slow
//! each other's gossip.

use tokio::sync::Mutex;

/// Gives these tests a common name prefix, which `scripts/test` uses to run them separately from other tests.
#[path = "."]
mod undisturbed {
    mod bursts;
    mod compare;
    mod demo;
    mod sequential;
}

/// The lock that each test holds, so that only one runs at a time.
static SERIAL_TEST_LOCK: Mutex<()> = Mutex::const_new(());
