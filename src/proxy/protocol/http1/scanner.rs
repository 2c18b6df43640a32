//! Scanners that validate a stream of messages without parsing it, for programs that have their own parser. Pure.

use super::chunk::ChunkScanner;
use super::fields::Framing;
use super::head::{ScannedHead, HeadScanner};
use super::limits::Limits;
use super::violation::Violation;

/// What became of bytes that were scanned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScanResult {
    /// So many of them, from the first, may pass. Scan the others again when there are more.
    pub pass: usize,
    /// Why no more.
    pub stop: StopReason,
}

/// Why a scan ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// What is left, if anything, is part of a head.
    More,
    /// A request to switch protocols: whether what is left is HTTP depends on the answer.
    Upgrade,
    /// What is left begins a head that breaks a rule.
    Refused(Violation),
    /// The next byte breaks a rule in a body.
    Broken(Violation),
}

/// Follows what a client sends. Split the bytes as you like: what passes is the same.
#[derive(Clone, Debug)]
pub struct RequestScanner {
    limits: Limits,
    state: RequestState,
    heads: u32,
    /// The request in progress asks to switch protocols.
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
    /// Before the first byte.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            state: RequestState::Head(HeadScanner::for_requests()),
            heads: 0,
            is_upgrade: false,
        }
    }

    /// Goes on with `bytes`: those that the last step did not let pass, and new ones.
    ///
    /// A request whose body breaks a rule right after its head is refused as a whole: then no part of it
    /// goes further.
    pub fn scan(&mut self, bytes: &[u8]) -> ScanResult {
        let mut pass = 0;
        let mut head_at = None;
        loop {
            let rest = bytes.get(pass..).unwrap_or_default();
            let stop = match &mut self.state {
                RequestState::Head(head) => match head.scan(rest, &self.limits) {
                    Ok(Some(head)) => {
                        head_at = Some(pass);
                        pass += head.bytes;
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
                    pass += consume(left, rest.len());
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

    /// The switch of protocols was declined: what follows is HTTP.
    pub fn decline_upgrade(&mut self) {
        if self.state == RequestState::Upgrade {
            self.state = RequestState::Head(HeadScanner::for_requests());
        }
    }

    /// The most that a request may have.
    #[must_use]
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// How many heads have passed.
    #[must_use]
    pub fn heads(&self) -> u32 {
        self.heads
    }

    /// A body has begun, and not ended.
    #[must_use]
    pub fn is_in_body(&self) -> bool {
        matches!(self.state, RequestState::Length(_) | RequestState::Chunked(_))
    }

    fn reject_request(&mut self, pass: usize, violation: Violation) -> ScanResult {
        self.heads = self.heads.wrapping_sub(1);
        self.state = RequestState::InvalidHead(violation);
        let stop = StopReason::Refused(violation);
        ScanResult { pass, stop }
    }

    fn begin_body(&mut self, head: ScannedHead) {
        self.heads = self.heads.wrapping_add(1);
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

/// Follows what an upstream sends in answer to requests that it is told of.
#[derive(Clone, Debug)]
pub struct ResponseScanner {
    limits: Limits,
    state: ResponseState,
    /// The response answers a HEAD.
    is_head: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum ResponseState {
    Idle,
    Head(HeadScanner),
    Length(u64),
    Chunked(ChunkScanner),
    /// A body until the connection ends.
    UntilClose,
    /// Another protocol until the connection ends.
    Switched,
    Failed(Violation),
}

impl ResponseScanner {
    /// Before the first request. Of `limits`, heads' are used.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        let limits = Limits {
            body_bytes_max: u64::MAX,
            ..limits
        };
        Self {
            limits,
            state: ResponseState::Idle,
            is_head: false,
        }
    }

    /// The next response answers a request that is now sent: a HEAD, or another.
    pub fn ask(&mut self, is_head: bool) {
        if self.state == ResponseState::Idle {
            self.is_head = is_head;
            self.state = ResponseState::Head(HeadScanner::for_responses());
        }
    }

    /// No response is awaited: the last one has arrived whole, or none was asked for.
    #[must_use]
    pub fn is_unasked(&self) -> bool {
        self.state == ResponseState::Idle
    }

    /// What is sent now is not HTTP any more.
    #[must_use]
    pub fn has_switched(&self) -> bool {
        self.state == ResponseState::Switched
    }

    /// Goes on with `bytes`: those that the last step did not let pass, and new ones.
    pub fn scan(&mut self, bytes: &[u8]) -> ScanResult {
        let mut pass = 0;
        loop {
            let rest = bytes.get(pass..).unwrap_or_default();
            let violation = match &mut self.state {
                ResponseState::Idle if rest.is_empty() => return need_more(pass),
                ResponseState::Idle => Violation::Unexpected,
                ResponseState::Head(head) => match head.scan(rest, &self.limits) {
                    Ok(Some(head)) => {
                        pass += head.bytes;
                        self.begin_body(head);
                        continue;
                    }
                    Ok(None) => return need_more(pass),
                    Err(violation) => violation,
                },
                ResponseState::Length(left) => {
                    pass += consume(left, rest.len());
                    if *left > 0 {
                        return need_more(pass);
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
                        Ok(()) => return need_more(pass),
                    }
                }
                ResponseState::UntilClose | ResponseState::Switched => return need_more(bytes.len()),
                ResponseState::Failed(violation) => *violation,
            };
            self.state = ResponseState::Failed(violation);
            let stop = StopReason::Broken(violation);
            return ScanResult { pass, stop };
        }
    }

    /// RFC 9112 §6.3, the cases in their order.
    fn begin_body(&mut self, head: ScannedHead) {
        self.state = match (head.start_line.status, head.framing) {
            (101, _) => ResponseState::Switched,
            (..200, _) => ResponseState::Head(HeadScanner::for_responses()),
            (204 | 304, _) => ResponseState::Idle,
            _ if self.is_head => ResponseState::Idle,
            (_, Framing::Chunked) => ResponseState::Chunked(ChunkScanner::for_response()),
            (_, Framing::Length(0)) => ResponseState::Idle,
            (_, Framing::Length(length)) => ResponseState::Length(length),
            (_, Framing::None) => ResponseState::UntilClose,
        };
    }
}

fn need_more(pass: usize) -> ScanResult {
    ScanResult {
        pass,
        stop: StopReason::More,
    }
}

/// Takes up to `available` bytes of those `left`, and answers how many.
fn consume(left: &mut u64, available: usize) -> usize {
    let taken = usize::try_from(*left).unwrap_or(usize::MAX).min(available);
    *left -= taken as u64;
    taken
}

#[cfg(test)]
mod tests;
