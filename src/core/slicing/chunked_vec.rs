//! A vector that grows without copying its elements. Doubling a `Vec` of a million indices takes as long as several slices.

const CHUNK_LEN: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct ChunkedVec<T> {
    /// No chunk is empty, and all except the last are full.
    chunks: Vec<Vec<T>>,
}

impl<T> ChunkedVec<T> {
    pub(crate) fn len(&self) -> usize {
        self.chunks
            .split_last()
            .map_or(0, |(last, full)| full.len() * CHUNK_LEN + last.len())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub(crate) fn get(&self, index: usize) -> Option<&T> {
        self.chunks.get(index / CHUNK_LEN)?.get(index % CHUNK_LEN)
    }

    pub(crate) fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        self.chunks.get_mut(index / CHUNK_LEN)?.get_mut(index % CHUNK_LEN)
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.chunks.iter().flatten()
    }

    pub(crate) fn push(&mut self, value: T) {
        match self.chunks.last_mut() {
            // The first chunk starts small, because most lists are short.
            None => self.chunks.push(vec![value]),
            Some(last) if last.len() < CHUNK_LEN => last.push(value),
            Some(_) => {
                let mut chunk = Vec::with_capacity(CHUNK_LEN);
                chunk.push(value);
                self.chunks.push(chunk);
            }
        }
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        let value = self.chunks.last_mut()?.pop();
        self.chunks.pop_if(|last| last.is_empty());
        value
    }

    /// Empties the vector, and returns its chunks so that they can be freed one at a time.
    pub(crate) fn take_chunks(&mut self) -> Vec<Vec<T>> {
        std::mem::take(&mut self.chunks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_equals_a_vec_while_it_grows_and_shrinks_across_chunks() {
        let (mut list, mut model) = (ChunkedVec::default(), Vec::new());
        for len in [1, CHUNK_LEN + 1, CHUNK_LEN, 3 * CHUNK_LEN, CHUNK_LEN - 1, 0, 2] {
            for value in model.len()..len {
                list.push(value + len);
                model.push(value + len);
            }
            while model.len() > len {
                assert_eq!(list.pop(), model.pop());
            }
            assert_eq!((list.len(), list.is_empty()), (len, len == 0));
            assert!(list.iter().eq(&model));
            for index in 0..=len {
                assert_eq!(list.get(index), model.get(index));
                assert_eq!(list.get_mut(index), model.get_mut(index));
            }
            assert!(list.chunks.iter().all(|chunk| chunk.capacity() <= CHUNK_LEN));
        }
    }
}
