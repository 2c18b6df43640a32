//! Scanners that validate a stream of messages without parsing it, for programs that have their own parser. Does no I/O.

use super::chunk::ChunkScanner;
use super::fields::Framing;
use super::head::{HeadScanner, ScannedHead};
use super::limits::Limits;
use super::violation::Violation;

/// The result of one scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScanResult {
    /// The number of leading bytes that may be forwarded. Scan the rest again when more input arrives.
    pub pass: usize,
    /// The reason why the scan stopped.
    pub stop: StopReason,
}

/// Why a scan ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// More input is needed. Any remaining bytes are an incomplete head.
    More,
    /// The request asks to switch protocols. The response determines whether the remaining bytes are HTTP.
    Upgrade,
    /// The remaining bytes begin with an invalid request.
    Refused(Violation),
    /// The next byte is invalid, in a request body or a response.
    Broken(Violation),
}

/// Validates the requests that a client sends. The accepted bytes do not depend on how the input is split.
#[derive(Clone, Debug)]
pub struct RequestScanner {
    limits: Limits,
    state: RequestState,
    head_count: u32,
    /// Whether the current request asks to switch protocols.
    is_upgrade: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum RequestState {
    Head(HeadScanner),
    Length(u64),
    Chunked(ChunkScanner),
    Upgrade,
    InvalidHead(Violation),
    InvalidBody(Violation),
}

impl RequestScanner {
    /// Creates a scanner for a new connection.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            state: RequestState::Head(HeadScanner::for_requests()),
            head_count: 0,
            is_upgrade: false,
        }
    }

    /// Scans `bytes`: those that the previous scan did not accept, followed by new ones.
    ///
    /// If an invalid body arrives together with its head, the whole request is rejected and no part of it is accepted.
    pub fn scan(&mut self, bytes: &[u8]) -> ScanResult {
        let mut pass = 0;
        let mut head_at = None;
        loop {
            let rest = bytes.get(pass..).unwrap_or_default();
            let stop = match &mut self.state {
                RequestState::Head(head) => match head.scan(rest, &self.limits) {
                    Ok(Some(head)) => {
                        head_at = Some(pass);
                        pass += head.size_bytes;
                        self.begin_body(head);
                        continue;
                    }
                    Ok(None) => StopReason::More,
                    Err(violation) => {
                        self.state = RequestState::InvalidHead(violation);
                        StopReason::Refused(violation)
                    }
                },
                RequestState::Length(left) => {
                    pass += consume_remaining_bytes(left, rest.len());
                    if *left == 0 {
                        self.end_body();
                        continue;
                    }
                    StopReason::More
                }
                RequestState::Chunked(chunks) => {
                    let (taken, result) = chunks.scan(rest, &self.limits);
                    pass += taken;
                    if let Err(violation) = result {
                        if let Some(at) = head_at {
                            return self.reject_request(at, violation);
                        }
                        self.state = RequestState::InvalidBody(violation);
                        StopReason::Broken(violation)
                    } else if chunks.is_done() {
                        self.end_body();
                        continue;
                    } else {
                        StopReason::More
                    }
                }
                RequestState::Upgrade => StopReason::Upgrade,
                RequestState::InvalidHead(violation) => StopReason::Refused(*violation),
                RequestState::InvalidBody(violation) => StopReason::Broken(*violation),
            };
            return ScanResult { pass, stop };
        }
    }

    /// Resumes scanning HTTP after a protocol upgrade was declined.
    pub fn decline_upgrade(&mut self) {
        if self.state == RequestState::Upgrade {
            self.state = RequestState::Head(HeadScanner::for_requests());
        }
    }

    /// Returns the size limits of a request.
    #[must_use]
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Returns the number of request heads accepted so far.
    #[must_use]
    pub fn heads(&self) -> u32 {
        self.head_count
    }

    /// Returns whether the scanner is in the middle of a request body.
    #[must_use]
    pub fn is_in_body(&self) -> bool {
        matches!(self.state, RequestState::Length(_) | RequestState::Chunked(_))
    }

    fn reject_request(&mut self, pass: usize, violation: Violation) -> ScanResult {
        self.head_count = self.head_count.wrapping_sub(1);
        self.state = RequestState::InvalidHead(violation);
        let stop = StopReason::Refused(violation);
        ScanResult { pass, stop }
    }

    fn begin_body(&mut self, head: ScannedHead) {
        self.head_count = self.head_count.wrapping_add(1);
        self.is_upgrade = head.has_upgrade;
        match head.framing {
            Framing::None | Framing::Length(0) => self.end_body(),
            Framing::Length(length) => self.state = RequestState::Length(length),
            Framing::Chunked => self.state = RequestState::Chunked(ChunkScanner::default()),
        }
    }

    fn end_body(&mut self) {
        self.state = if std::mem::take(&mut self.is_upgrade) {
            RequestState::Upgrade
        } else {
            RequestState::Head(HeadScanner::for_requests())
        };
    }
}

/// Validates the responses of an upstream. Each request must be announced with [`Self::ask`].
#[derive(Clone, Debug)]
pub struct ResponseScanner {
    limits: Limits,
    state: ResponseState,
    /// Whether the current response answers a HEAD request.
    is_head_request: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum ResponseState {
    Idle,
    Head(HeadScanner),
    Length(u64),
    Chunked(ChunkScanner),
    /// In a body that ends when the connection closes.
    UntilClose,
    /// The connection has switched to another protocol.
    Switched,
    Failed(Violation),
}

impl ResponseScanner {
    /// Creates a scanner for a new connection. Only the head limits in `limits` apply.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        let limits = Limits {
            body_bytes_max: u64::MAX,
            ..limits
        };
        Self {
            limits,
            state: ResponseState::Idle,
            is_head_request: false,
        }
    }

    /// Records that a request is being sent, so that a response is expected. `is_head` is true for a HEAD request.
    pub fn ask(&mut self, is_head: bool) {
        if self.state == ResponseState::Idle {
            self.is_head_request = is_head;
            self.state = ResponseState::Head(HeadScanner::for_responses());
        }
    }

    /// Returns whether no response is expected: the last one is complete, or no request was sent.
    #[must_use]
    pub fn is_unasked(&self) -> bool {
        self.state == ResponseState::Idle
    }

    /// Returns whether the connection has switched from HTTP to another protocol.
    #[must_use]
    pub fn has_switched(&self) -> bool {
        self.state == ResponseState::Switched
    }

    /// Scans `bytes`: those that the previous scan did not accept, followed by new ones.
    pub fn scan(&mut self, bytes: &[u8]) -> ScanResult {
        let mut pass = 0;
        loop {
            let rest = bytes.get(pass..).unwrap_or_default();
            let violation = match &mut self.state {
                ResponseState::Idle if rest.is_empty() => return need_more_input(pass),
                ResponseState::Idle => Violation::Unexpected,
                ResponseState::Head(head) => match head.scan(rest, &self.limits) {
                    Ok(Some(head)) => {
                        pass += head.size_bytes;
                        self.begin_body(head);
                        continue;
                    }
                    Ok(None) => return need_more_input(pass),
                    Err(violation) => violation,
                },
                ResponseState::Length(left) => {
                    pass += consume_remaining_bytes(left, rest.len());
                    if *left > 0 {
                        return need_more_input(pass);
                    }
                    self.state = ResponseState::Idle;
                    continue;
                }
                ResponseState::Chunked(chunks) => {
                    let (taken, result) = chunks.scan(rest, &self.limits);
                    pass += taken;
                    match result {
                        Err(violation) => violation,
                        Ok(()) if chunks.is_done() => {
                            self.state = ResponseState::Idle;
                            continue;
                        }
                        Ok(()) => return need_more_input(pass),
                    }
                }
                ResponseState::UntilClose | ResponseState::Switched => return need_more_input(bytes.len()),
                ResponseState::Failed(violation) => *violation,
            };
            self.state = ResponseState::Failed(violation);
            let stop = StopReason::Broken(violation);
            return ScanResult { pass, stop };
        }
    }

    /// Selects the framing of the body, by the rules of RFC 9112 §6.3 in their order.
    fn begin_body(&mut self, head: ScannedHead) {
        self.state = match (head.start_line.status, head.framing) {
            (101, _) => ResponseState::Switched,
            (..200, _) => ResponseState::Head(HeadScanner::for_responses()),
            (204 | 304, _) => ResponseState::Idle,
            _ if self.is_head_request => ResponseState::Idle,
            (_, Framing::Chunked) => ResponseState::Chunked(ChunkScanner::for_response()),
            (_, Framing::Length(0)) => ResponseState::Idle,
            (_, Framing::Length(length)) => ResponseState::Length(length),
            (_, Framing::None) => ResponseState::UntilClose,
        };
    }
}

fn need_more_input(pass: usize) -> ScanResult {
    ScanResult {
        pass,
        stop: StopReason::More,
    }
}

/// Subtracts up to `available` bytes from `left`, and returns the amount subtracted.
fn consume_remaining_bytes(left: &mut u64, available: usize) -> usize {
    let taken = usize::try_from(*left).unwrap_or(usize::MAX).min(available);
    *left -= taken as u64;
    taken
}

#[cfg(test)]
mod tests;
