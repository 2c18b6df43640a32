//! Tracks the HTTP/2 streams that a client has not ended yet.

/// Most of them that are remembered: more than may be open at once, since streams that Weir has reset stay as long as
/// their client does not end them.
const TRACKED_MAX: usize = 512;

/// The client's half of its streams (RFC 9113 §5.1). Pure.
#[derive(Debug, Default)]
pub(crate) struct ClientStreams {
    /// Streams that have begun and that the client has neither ended nor reset, in rising order.
    open: Vec<u32>,
    /// The last stream that has begun.
    last_id: u32,
    /// Nothing is known of streams up to this one.
    untracked_max: u32,
}

/// A frame for a stream that its sender has ended (RFC 9113 §5.1, STREAM_CLOSED).
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClosedStream;

impl ClientStreams {
    /// The last stream that has begun; 0 before any has.
    pub(crate) fn last_id(&self) -> u32 {
        self.last_id
    }

    /// HEADERS: the beginning of a request, or its trailers.
    pub(crate) fn on_headers(&mut self, stream: u32, ends: bool) -> Result<(), ClosedStream> {
        if stream <= self.last_id {
            return self.on_data(stream, ends);
        }
        if stream > self.last_id.saturating_add(2) {
            // What is passed over is closed, too, but by another error (RFC 9113 §5.1.1).
            self.untracked_max = stream - 2;
        }
        self.last_id = stream;
        if !ends {
            if self.open.len() >= TRACKED_MAX {
                self.untracked_max = self.open.remove(0);
            }
            self.open.push(stream);
        }
        Ok(())
    }

    /// DATA. What was never begun is left to who knows of it.
    pub(crate) fn on_data(&mut self, stream: u32, ends: bool) -> Result<(), ClosedStream> {
        match self.open.binary_search(&stream) {
            Ok(index) if ends => drop(self.open.remove(index)),
            Ok(_) => {}
            Err(_) if stream > self.last_id || stream <= self.untracked_max => {}
            Err(_) => return Err(ClosedStream),
        }
        Ok(())
    }

    /// RST_STREAM.
    pub(crate) fn on_reset(&mut self, stream: u32) {
        if let Ok(index) = self.open.binary_search(&stream) {
            self.open.remove(index);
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
        // One that was passed over is left to who has the error for it.
        assert_eq!(streams.on_headers(7, true), Ok(()));
        assert_eq!(streams.last_id(), 9);
    }

    #[test]
    fn streams_that_are_never_ended_are_forgotten_and_then_not_judged() {
        let mut streams = ClientStreams::default();
        for index in 0..10_000 {
            assert_eq!(streams.on_headers(2 * index + 1, false), Ok(()));
        }
        assert_eq!(streams.open.len(), TRACKED_MAX);
        assert_eq!(streams.on_data(1, true), Ok(()));
        assert_eq!(streams.on_data(19_999, true), Ok(()));
        assert_eq!(streams.on_data(19_999, true), Err(ClosedStream));
    }
}
