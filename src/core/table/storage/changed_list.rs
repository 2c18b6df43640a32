//! The list of changed rows: request threads push, the gossip thread takes.
//!
//! A linked list through the slots themselves, so it allocates nothing and can never be longer than the
//! table. A slot stands in it at most once, whoever its tenant is.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::{AcqRel, Acquire, Relaxed, Release, SeqCst};
use std::sync::{Mutex, PoisonError};

use super::slot_array::SlotArray;

/// Values of a link: not in the list, last of the list, or the slot of that index + [`INDEX_OFFSET`].
const UNLINKED: u32 = 0;
const END: u32 = 1;
const INDEX_OFFSET: u32 = 2;

pub(crate) struct ChangedList {
    /// What was pushed since the gossip thread last emptied it.
    pushed_head: AtomicU32,
    /// What the gossip thread is handing out. Only takers lock it, never a request thread.
    draining_head: Mutex<u32>,
}

impl ChangedList {
    pub(crate) fn new() -> Self {
        Self {
            pushed_head: AtomicU32::new(END),
            draining_head: Mutex::new(END),
        }
    }

    /// Puts `index` in the list unless it is there.
    ///
    /// No change is lost: the caller changes `state` and then reads the link; [`ChangedList::pop`] unlinks
    /// and its caller then reads `state`. All four are SeqCst, so either the link is seen as out, and
    /// the slot is pushed again, or the taker sees the change.
    #[inline]
    pub(crate) fn push(&self, slots: &SlotArray, index: u32) {
        let link = slots[index].next_changed();
        if link.load(SeqCst) != UNLINKED || link.compare_exchange(UNLINKED, END, SeqCst, Relaxed).is_err() {
            return;
        }
        let mut head = self.pushed_head.load(Relaxed);
        loop {
            link.store(head, Relaxed);
            match self
                .pushed_head
                .compare_exchange_weak(head, index + INDEX_OFFSET, Release, Relaxed)
            {
                Ok(_) => return,
                Err(now) => head = now,
            }
        }
    }

    /// Takes one index out of the list. All that was pushed before the list was last emptied comes
    /// before anything later, so no row waits for ever behind busier ones.
    pub(crate) fn pop(&self, slots: &SlotArray) -> Option<u32> {
        // Nothing in here panics while the list is half changed.
        let mut head = self.draining_head.lock().unwrap_or_else(PoisonError::into_inner);
        if *head == END {
            *head = self.pushed_head.swap(END, AcqRel);
        }
        let index = head.checked_sub(INDEX_OFFSET)?;
        let link = slots[index].next_changed();
        *head = link.load(Acquire);
        link.store(UNLINKED, SeqCst);
        Some(index)
    }
}
