//! Compares the reader of body fields with `serde_json` and `form_urlencoded`. The fuzz target includes this file.

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use serde_json::Value;

use super::{FieldError, FieldValue, Folding, normalize};

pub(super) const JSON: &str = "application/json";
pub(super) const FORM: &str = "application/x-www-form-urlencoded";

pub(super) fn read(field: &str, content_type: &'static str, body: &[u8]) -> Result<FieldValue, FieldError> {
    let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(content_type))]);
    FieldValue::read(field, Folding::Text, &headers, "", body)
}

/// Asserts that an accepted `body` has the values that the other parsers find, and that they find each certain value.
pub(super) fn assert_matches_other_parsers(body: &[u8]) {
    let json = serde_json::from_slice::<Value>(body).ok();
    for (field, pointer) in [("a", "/a"), ("u.a", "/u/a")] {
        let member = json
            .as_ref()
            .and_then(|json| json.pointer(pointer))
            .filter(|it| !it.is_null());
        for content_type in [JSON, FORM, "text/plain"] {
            let Ok(found) = read(field, content_type, body) else {
                continue;
            };
            let is_certain = !found.values.is_empty() && !found.is_uncertain;
            let has = |text: &String| text.is_empty() || found.values.contains(text);
            assert!(!is_certain || found.values.len() == 1);
            match member {
                Some(Value::String(expected)) => assert!(has(&normalize(expected))),
                Some(Value::Number(expected)) if expected.is_f64() => {
                    // `serde_json` does not round correctly by default.
                    let expected = expected.as_f64().expect("a float");
                    let mut numbers = found.values.iter().filter_map(|text| text.parse::<f64>().ok());
                    assert!(
                        numbers.any(|it| (it - expected).abs() <= expected.abs() * 1e-14 + f64::MIN_POSITIVE)
                    );
                }
                Some(expected) => assert!(has(&expected.to_string())),
                None => assert!(!(is_certain && content_type == JSON && json.is_some())),
            }
            if content_type == FORM {
                let pairs = form_urlencoded::parse(body).filter(|(name, _)| name == field);
                let values: Vec<_> = pairs.map(|(_, value)| normalize(&value)).collect();
                assert!(values.iter().all(has));
                assert!(!is_certain || values == found.values);
            }
        }
    }
}
