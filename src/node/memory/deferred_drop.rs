//! Frees large values, such as a configuration with a hundred thousand consumers, on another thread.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use super::purge;

/// How long the freeing thread sleeps before it purges. It must exceed the purge delay in `src/allocator.rs`.
const ALLOCATOR_PURGE_WAIT: Duration = Duration::from_millis(250);

/// Frees `value` on a new thread, and then lets the allocator return all free memory to the system.
///
/// The monitor also purges, but only once a second, and until then the memory counts toward the memory budget.
pub fn drop_in_background(value: impl Send + 'static) {
    // If the spawn fails, the value is dropped here together with the closure.
    let _ = std::thread::Builder::new()
        .name("weir-free".to_owned())
        .spawn(move || {
            drop(value);
            std::thread::sleep(ALLOCATOR_PURGE_WAIT);
            purge::run();
        });
}

/// An [`Arc`] whose value is freed on a separate thread, because the last owner may be a thread that serves requests.
#[derive(Debug)]
pub struct DeferredDropArc<T: Send + Sync + 'static> {
    value: Arc<T>,
    /// Holds the last reference to the value. Fields are dropped in declaration order, so each owner drops `value` before
    /// `guard`.
    guard: Arc<DropGuard<T>>,
}

#[derive(Debug)]
struct DropGuard<T: Send + Sync + 'static>(Option<Arc<T>>);

impl<T: Send + Sync> From<Arc<T>> for DeferredDropArc<T> {
    fn from(value: Arc<T>) -> Self {
        Self {
            guard: Arc::new(DropGuard(Some(Arc::clone(&value)))),
            value,
        }
    }
}

impl<T: Send + Sync> From<T> for DeferredDropArc<T> {
    fn from(value: T) -> Self {
        Arc::new(value).into()
    }
}

impl<T: Send + Sync> Clone for DeferredDropArc<T> {
    fn clone(&self) -> Self {
        Self {
            value: Arc::clone(&self.value),
            guard: Arc::clone(&self.guard),
        }
    }
}

impl<T: Send + Sync> Deref for DeferredDropArc<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: Send + Sync> Drop for DropGuard<T> {
    fn drop(&mut self) {
        drop_in_background(self.0.take());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};
    use std::thread::{self, ThreadId};

    use super::*;

    /// Reports the ID of the thread that drops it.
    struct DropThreadReporter(Sender<ThreadId>);

    impl Drop for DropThreadReporter {
        fn drop(&mut self) {
            self.0.send(thread::current().id()).unwrap();
        }
    }

    #[test]
    fn whoever_lets_go_last_does_not_free_it() {
        let (freeing, freed) = channel();
        let first = DeferredDropArc::from(DropThreadReporter(freeing));
        let second = first.clone();
        drop(first);
        assert!(freed.try_recv().is_err(), "somebody has it still");
        drop(second);
        assert_ne!(freed.recv().unwrap(), thread::current().id());
    }
}
