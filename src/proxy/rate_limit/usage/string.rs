//! Finds the end of a JSON string, for the scanners of requests and responses. Does no I/O.

/// The bytes that are tested at once after an escaped quote.
const SCAN_BLOCK_BYTES: usize = 32;

/// Splits `bytes`, which start inside a JSON string, at the closing quote. Returns the string's content and the bytes after the
/// quote, or `None` for the latter if the string continues. `is_escaped` carries a trailing backslash over to the next call.
#[inline(always)]
pub(super) fn split<'b>(bytes: &'b [u8], is_escaped: &mut bool) -> (&'b [u8], Option<&'b [u8]>) {
    let start = usize::from(!bytes.is_empty() && std::mem::take(is_escaped));
    if let Some(end) = short_string_end(bytes).filter(|_| start == 0) {
        return (&bytes[..end], Some(&bytes[end + 1..]));
    }
    let follows_escape = |at: usize| {
        let backslashes = bytes[start..at].iter().rev().take_while(|byte| **byte == b'\\');
        backslashes.count() % 2 == 1
    };
    let mut at = start;
    while let Some(found) = memchr::memchr(b'"', &bytes[at..]) {
        at += found;
        if !follows_escape(at) {
            return (&bytes[..at], Some(&bytes[at + 1..]));
        }
        at += 1;
        // Prompts often quote JSON, and one search for each of its quotes would be ten times slower.
        let block = |at: usize| bytes[at.checked_sub(4)?..].first_chunk();
        while block(at).is_some_and(has_only_escaped_quotes) {
            at += SCAN_BLOCK_BYTES;
        }
    }
    *is_escaped |= follows_escape(bytes.len());
    (bytes, None)
}

/// Returns the end of a string of less than 16 bytes without escapes, such as a key. This costs less than a call of `memchr`.
#[inline]
fn short_string_end(bytes: &[u8]) -> Option<usize> {
    const LOW_BIT_PER_BYTE: u128 = u128::MAX / 0xff;
    let word = u128::from_le_bytes(*bytes.first_chunk()?);
    // The lowest set bit marks the first `byte` (Hacker's Delight, section 6.1).
    let find = |byte: u8| {
        let differences = word ^ (LOW_BIT_PER_BYTE * u128::from(byte));
        differences.wrapping_sub(LOW_BIT_PER_BYTE) & !differences & (LOW_BIT_PER_BYTE << 7)
    };
    let at = (find(b'"') | find(b'\\')).trailing_zeros() as usize / 8;
    (at < 16 && bytes[at] == b'"').then_some(at)
}

/// Returns whether every quote in `block` is escaped by one or three backslashes. The first four bytes are only context, and
/// are not checked. The code has no branches, so that the compiler vectorizes it.
#[inline]
fn has_only_escaped_quotes(block: &[u8; SCAN_BLOCK_BYTES + 4]) -> bool {
    let may_end = |at: usize| {
        let has = |before: usize| block[at - before] == b'\\';
        (block[at] == b'"') & !(has(1) & (!has(2) | (has(3) & !has(4))))
    };
    !(4..block.len()).fold(false, |any, at| any | may_end(at))
}
