//! Packed storage of row states, whose size follows the rows in use and not the capacity of the table.

use super::row::RowReplicationState;
use crate::slicing::ChunkedVec;

/// A slab of row states. The index of a state is stable until the state is removed.
#[derive(Debug, Default)]
pub(crate) struct RowArena {
    states: ChunkedVec<RowReplicationState>,
    vacant_indices: ChunkedVec<u32>,
    /// The chunks of a past peak, which [`RowArena::free_unused_chunk`] frees.
    unused_chunks: Vec<Vec<RowReplicationState>>,
}

impl RowArena {
    /// Returns the number of stored states.
    pub(crate) fn len(&self) -> usize {
        self.states.len() - self.vacant_indices.len()
    }

    pub(crate) fn get(&self, index: u32) -> Option<&RowReplicationState> {
        self.states.get(index as usize)
    }

    pub(crate) fn get_mut(&mut self, index: u32) -> Option<&mut RowReplicationState> {
        self.states.get_mut(index as usize)
    }

    /// Stores `state` and returns its index.
    pub(crate) fn insert(&mut self, state: RowReplicationState) -> u32 {
        if let Some(index) = self.vacant_indices.pop() {
            if let Some(vacancy) = self.get_mut(index) {
                *vacancy = state;
            }
            return index;
        }
        self.states.push(state);
        u32::try_from(self.states.len() - 1).expect("no more rows than slots, which u32 counts")
    }

    /// Removes and returns the state at `index`. The index may then be reused.
    pub(crate) fn remove(&mut self, index: u32) -> Option<RowReplicationState> {
        let state = std::mem::take(self.get_mut(index)?);
        self.vacant_indices.push(index);
        if self.len() == 0 {
            self.unused_chunks.extend(self.states.take_chunks());
            self.vacant_indices = ChunkedVec::default();
        }
        Some(state)
    }

    /// Frees one of the chunks that the arena had when it last became empty.
    pub(crate) fn free_unused_chunk(&mut self) {
        self.unused_chunks.pop();
    }

    pub(crate) fn has_unused_chunks(&self) -> bool {
        !self.unused_chunks.is_empty()
    }
}
