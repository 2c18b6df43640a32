//! The list of changed rows: request threads push, and the gossip thread pops.
//!
//! It is an intrusive linked list through the slots, so it allocates nothing and is never longer than the table. A slot is
//! listed at most once, regardless of which row occupies it.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::{AcqRel, Acquire, Relaxed, Release, SeqCst};
use std::sync::{Mutex, PoisonError};

use super::slot_array::SlotArray;

/// A link is [`NOT_IN_LIST`] (not listed), [`END_OF_LIST`] (last in the list), or the next slot's index plus [`LINK_INDEX_OFFSET`].
const NOT_IN_LIST: u32 = 0;
const END_OF_LIST: u32 = 1;
const LINK_INDEX_OFFSET: u32 = 2;

pub(crate) struct ChangedSlotList {
    /// The head of the slots pushed since the gossip thread last took the list.
    pushed_head: AtomicU32,
    /// The head of the list that the gossip thread is draining. Request threads never lock it.
    draining_head: Mutex<u32>,
}

impl ChangedSlotList {
    pub(crate) fn new() -> Self {
        Self {
            pushed_head: AtomicU32::new(END_OF_LIST),
            draining_head: Mutex::new(END_OF_LIST),
        }
    }

    /// Adds the slot `index` to the list, unless it is already listed.
    ///
    /// No change is lost: the caller changes `state` and then reads the link; [`ChangedSlotList::pop`] unlinks and its caller then
    /// reads `state`. All four are SeqCst, so either the slot is seen as unlinked and is pushed again, or the consumer sees the
    /// change.
    #[inline]
    pub(crate) fn push(&self, slots: &SlotArray, index: u32) {
        let link = slots[index].changed_list_link();
        let try_claim = || link.compare_exchange(NOT_IN_LIST, END_OF_LIST, SeqCst, Relaxed);
        if link.load(SeqCst) != NOT_IN_LIST || try_claim().is_err() {
            return;
        }
        let mut head = self.pushed_head.load(Relaxed);
        loop {
            link.store(head, Relaxed);
            match self
                .pushed_head
                .compare_exchange_weak(head, index + LINK_INDEX_OFFSET, Release, Relaxed)
            {
                Ok(_) => return,
                Err(now) => head = now,
            }
        }
    }

    /// Removes one slot index from the list. Each batch is drained before later pushes, so busy rows cannot starve others.
    pub(crate) fn pop(&self, slots: &SlotArray) -> Option<u32> {
        // Nothing here panics while the list is inconsistent, so a poisoned lock is safe to use.
        let mut head = self.draining_head.lock().unwrap_or_else(PoisonError::into_inner);
        if *head == END_OF_LIST {
            *head = self.pushed_head.swap(END_OF_LIST, AcqRel);
        }
        let index = head.checked_sub(LINK_INDEX_OFFSET)?;
        let link = slots[index].changed_list_link();
        *head = link.load(Acquire);
        link.store(NOT_IN_LIST, SeqCst);
        Some(index)
    }
}
