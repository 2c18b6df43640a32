//! Tracks the HTTP/2 streams that a client has not ended yet.

/// The maximum number of tracked streams. It exceeds the concurrency limit, because streams that Weir has reset stay until the
/// client ends them.
const TRACKED_STREAMS_MAX: usize = 512;

/// The state of the client's sending side of each stream (RFC 9113 §5.1). Pure.
#[derive(Debug, Default)]
pub(crate) struct ClientStreams {
    /// The IDs of the streams that the client has opened and neither ended nor reset, in ascending order.
    open_ids: Vec<u32>,
    /// The ID of the last stream that the client opened.
    last_id: u32,
    /// The state of streams up to this ID is unknown.
    last_untracked_id: u32,
}

/// The error for a frame on a stream that its sender has ended (RFC 9113 §5.1, STREAM_CLOSED).
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClosedStream;

impl ClientStreams {
    /// Returns the ID of the last stream that the client opened, or 0 if there is none.
    pub(crate) fn last_id(&self) -> u32 {
        self.last_id
    }

    /// Records a HEADERS frame, which opens a stream or carries its trailers.
    pub(crate) fn on_headers(&mut self, stream: u32, ends: bool) -> Result<(), ClosedStream> {
        if stream <= self.last_id {
            return self.on_data(stream, ends);
        }
        if stream > self.last_id.saturating_add(2) {
            // Skipped stream IDs are closed too, but require a different error (RFC 9113 §5.1.1).
            self.last_untracked_id = stream - 2;
        }
        self.last_id = stream;
        if !ends {
            if self.open_ids.len() >= TRACKED_STREAMS_MAX {
                self.last_untracked_id = self.last_untracked_id.max(self.open_ids.remove(0));
            }
            self.open_ids.push(stream);
        }
        Ok(())
    }

    /// Records a DATA frame. Frames on streams that were never opened are left for h2 to reject.
    pub(crate) fn on_data(&mut self, stream: u32, ends: bool) -> Result<(), ClosedStream> {
        match self.open_ids.binary_search(&stream) {
            Ok(index) if ends => drop(self.open_ids.remove(index)),
            Ok(_) => {}
            Err(_) if stream > self.last_id || stream <= self.last_untracked_id => {}
            Err(_) => return Err(ClosedStream),
        }
        Ok(())
    }

    /// Records a RST_STREAM frame.
    pub(crate) fn on_reset(&mut self, stream: u32) {
        if let Ok(index) = self.open_ids.binary_search(&stream) {
            self.open_ids.remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_follows_the_end_of_a_stream_is_found_and_nothing_else() {
        let mut streams = ClientStreams::default();
        assert_eq!(streams.on_data(1, false), Ok(()));
        assert_eq!(streams.on_headers(1, true), Ok(()));
        assert_eq!(streams.on_data(1, false), Err(ClosedStream));
        assert_eq!(streams.on_headers(1, true), Err(ClosedStream));
        for (stream, trailers) in [(3, false), (5, true)] {
            assert_eq!(streams.on_headers(stream, false), Ok(()));
            assert_eq!(streams.on_data(stream, false), Ok(()));
            if trailers {
                assert_eq!(streams.on_headers(stream, true), Ok(()));
            } else {
                assert_eq!(streams.on_data(stream, true), Ok(()));
            }
            assert_eq!(streams.on_data(stream, true), Err(ClosedStream));
        }
        assert_eq!(streams.on_headers(9, false), Ok(()));
        streams.on_reset(9);
        assert_eq!(streams.on_data(9, false), Err(ClosedStream));
        // A skipped stream ID is accepted here, because h2 rejects it with the correct error.
        assert_eq!(streams.on_headers(7, true), Ok(()));
        assert_eq!(streams.last_id(), 9);
    }

    #[test]
    fn streams_that_are_never_ended_are_forgotten_and_then_not_judged() {
        let mut streams = ClientStreams::default();
        for index in 0..10_000 {
            assert_eq!(streams.on_headers(2 * index + 1, false), Ok(()));
        }
        assert_eq!(streams.open_ids.len(), TRACKED_STREAMS_MAX);
        assert_eq!(streams.on_data(1, true), Ok(()));
        assert_eq!(streams.on_data(19_999, true), Ok(()));
        assert_eq!(streams.on_data(19_999, true), Err(ClosedStream));
    }

    #[test]
    fn a_skipped_stream_stays_untracked_when_an_older_one_is_evicted() {
        let mut streams = ClientStreams::default();
        assert_eq!(streams.on_headers(1, false), Ok(()));
        for stream in (5..).step_by(2).take(TRACKED_STREAMS_MAX) {
            assert_eq!(streams.on_headers(stream, false), Ok(()));
        }
        assert_eq!(streams.open_ids[0], 5);
        assert_eq!(streams.on_headers(3, true), Ok(()));
    }
}
