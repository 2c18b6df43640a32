//! Generates correlation IDs in the formats of Kong's `correlation-id` plugin. Does no I/O.

use std::cell::{Cell, OnceCell};

use http::HeaderValue;
use rand::RngCore;
use weir_config::IdGenerator;

/// Generates the correlation IDs of one worker's requests.
#[derive(Default)]
pub(crate) struct CorrelationIdGenerator {
    /// The UUID with which all of this worker's counter-based IDs begin.
    prefix: OnceCell<String>,
    count: Cell<u64>,
}

impl CorrelationIdGenerator {
    /// Returns a new ID in the format that `generator` selects.
    pub(crate) fn next(&self, generator: IdGenerator, rng: &mut impl RngCore) -> HeaderValue {
        let text = match generator {
            IdGenerator::Uuid => uuid(rng),
            IdGenerator::Counter => {
                let prefix = self.prefix.get_or_init(|| uuid(rng));
                self.count.set(self.count.get() + 1);
                format!("{prefix}#{}", self.count.get())
            }
        };
        HeaderValue::try_from(text).expect("hexadecimal, dashes and `#` are visible ASCII")
    }
}

/// A random UUID: version 4, variant 10 (RFC 9562 §5.4).
fn uuid(rng: &mut impl RngCore) -> String {
    let mut bits = [0; 16];
    rng.fill_bytes(&mut bits);
    let number = u128::from_be_bytes(bits);
    let number = number & !(0xf << 76) | 0x4 << 76;
    let number = number & !(0x3 << 62) | 0x2 << 62;
    let text = format!("{number:032x}");
    [
        &text[..8],
        &text[8..12],
        &text[12..16],
        &text[16..20],
        &text[20..],
    ]
    .join("-")
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    use super::*;

    #[test]
    fn names_are_random_uuids_or_numbers_of_one() {
        let (names, mut rng) = (CorrelationIdGenerator::default(), StdRng::seed_from_u64(1));
        let mut next = |generator| names.next(generator, &mut rng).to_str().unwrap().to_owned();
        let form = regex::Regex::new("^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$");
        let form = form.unwrap();
        let (one, two) = (next(IdGenerator::Uuid), next(IdGenerator::Uuid));
        assert!(
            form.is_match(&one) && form.is_match(&two) && one != two,
            "{one} {two}"
        );
        let (first, second) = (next(IdGenerator::Counter), next(IdGenerator::Counter));
        let prefix = first.strip_suffix("#1").unwrap();
        assert!(form.is_match(prefix), "{prefix}");
        assert_eq!(second, format!("{prefix}#2"));
    }
}
