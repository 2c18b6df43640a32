//! Numbers as values of header fields. `HeaderValue::from` allocates twice for each.

use std::sync::LazyLock;

use http::HeaderValue;

/// Numbers below this are formatted once per process, so that cloning their values does not allocate.
const CACHED_HEADER_VALUE_COUNT: u64 = 1024;

/// Returns `number` as a decimal header value.
pub fn header_value(number: u64) -> HeaderValue {
    static SMALL: LazyLock<Vec<HeaderValue>> = LazyLock::new(|| {
        let digits = (0..CACHED_HEADER_VALUE_COUNT).map(|number| number.to_string().leak());
        digits.map(|digits| HeaderValue::from_static(digits)).collect()
    });
    let cached = usize::try_from(number).ok().and_then(|number| SMALL.get(number));
    cached.cloned().unwrap_or_else(|| {
        let mut digits = itoa::Buffer::new();
        HeaderValue::from_str(digits.format(number)).expect("digits are visible ASCII")
    })
}

#[cfg(test)]
mod tests {
    use super::{CACHED_HEADER_VALUE_COUNT, header_value};

    #[test]
    fn every_number_is_its_digits() {
        for number in [
            0,
            9,
            CACHED_HEADER_VALUE_COUNT - 1,
            CACHED_HEADER_VALUE_COUNT,
            u64::MAX,
        ] {
            assert_eq!(header_value(number), number.to_string().as_str());
        }
    }
}
