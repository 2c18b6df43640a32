//! The JSON list in which a node publishes its problems with its membership attributes. Does no I/O.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The maximum number of problems in a list. The list and each text in it are bounded, because all nodes gossip them.
const PROBLEMS_MAX: usize = 8;
const TEXT_BYTES_MAX: usize = 240;

/// Encodes up to `PROBLEMS_MAX` of `problems` as JSON, with long texts truncated.
#[must_use]
pub fn encode<P: Serialize>(problems: &[P]) -> String {
    let encoded = problems.iter().take(PROBLEMS_MAX).filter_map(|problem| {
        let mut value = serde_json::to_value(problem).ok()?;
        for field in value.as_object_mut()?.values_mut() {
            if let Value::String(text) = field {
                text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
            }
        }
        Some(value)
    });
    encoded.collect::<Value>().to_string()
}

/// Decodes the problems in `text` that this version knows.
#[must_use]
pub fn decode<P: DeserializeOwned>(text: &str) -> Vec<P> {
    let values: Vec<Value> = serde_json::from_str(text).unwrap_or_default();
    let values = values.into_iter();
    let known = values.filter_map(|value| serde_json::from_value(value).ok());
    known.take(PROBLEMS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::problem::Problem;

    #[test]
    fn a_list_is_bounded_and_unknown_entries_are_ignored() {
        let refused = |chars| Problem::ReloadRefused {
            why: format!("a{}", "ü".repeat(chars)),
        };
        assert_eq!(
            decode::<Problem>(&encode(&vec![refused(500); 9])),
            vec![refused(119); 8]
        );
        let newer = r#"[{"is": "on-fire"}, 7, {"is": "certificate-refused"}]"#;
        assert_eq!(decode::<Problem>(newer), [Problem::CertificateRefused]);
        assert_eq!(decode::<Problem>("[{"), []);
    }

    #[test]
    fn versions_with_and_without_the_details_of_a_rejection_understand_each_other() {
        #[derive(Debug, PartialEq, Serialize, serde::Deserialize)]
        #[serde(tag = "is", rename_all = "kebab-case")]
        enum Released {
            GossipRejected,
        }
        let rejected = |senders| Problem::GossipRejected {
            senders,
            mismatch: None,
        };
        assert_eq!(
            decode::<Problem>(&encode(&[Released::GossipRejected])),
            [rejected(None)]
        );
        let detailed = encode(&[rejected(Some("10.0.0.3:7946".to_owned()))]);
        assert_eq!(decode::<Released>(&detailed), [Released::GossipRejected]);
    }
}
