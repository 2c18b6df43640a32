//! Interprets the `Expect` header (RFC 9110 §10.1.1). Does no I/O.

use http::{HeaderMap, header};

use super::hop_by_hop::has_header;

const CONTINUE: &[u8] = b"100-continue";

/// Returns whether the client waits for `100 Continue` before it sends its body.
pub(crate) fn has_expect_continue(headers: &HeaderMap) -> bool {
    expectations(headers).any(is_continue)
}

/// Returns whether `Expect` has a value other than `100-continue`.
pub(crate) fn has_unsupported_expect(headers: &HeaderMap) -> bool {
    expectations(headers).any(|member| !is_continue(member))
}

/// Returns the nonempty members of the `Expect` list (RFC 9110 §5.6.1).
fn expectations(headers: &HeaderMap) -> impl Iterator<Item = &[u8]> {
    let lines = has_header(headers, &header::EXPECT).then(|| headers.get_all(header::EXPECT));
    let lines = lines.into_iter().flatten();
    let members = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
    let members = members.map(<[u8]>::trim_ascii);
    members.filter(|member| !member.is_empty())
}

fn is_continue(member: &[u8]) -> bool {
    member.eq_ignore_ascii_case(CONTINUE)
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn an_expectation_is_a_list() {
        for (lines, waits, unknown) in [
            (&[][..], false, false),
            (&["100-Continue"], true, false),
            (&["100-continue, ,100-continue,"], true, false),
            (&["", " , "], false, false),
            (&["100-continue", "other"], true, true),
            (&["100-continue; x=1"], false, true),
        ] {
            let mut headers = HeaderMap::new();
            for line in lines {
                headers.append(header::EXPECT, HeaderValue::from_static(line));
            }
            assert_eq!(has_expect_continue(&headers), waits, "{lines:?}");
            assert_eq!(has_unsupported_expect(&headers), unknown, "{lines:?}");
        }
    }
}
