//! Reads Kong's annotations that affect the paths of an Ingress. All others are in `crate::kong::route_annotations`.

use std::collections::BTreeMap;

use super::settings::Ways;

pub(crate) fn read(annotations: &BTreeMap<String, String>, ways: &mut Ways) {
    let get = |key: &str| annotations.get(key).filter(|value| !value.is_empty());
    ways.strips = get("konghq.com/strip-path").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    ways.regex_prefix = get("konghq.com/regex-prefix").cloned();
    if let Some(target) = get("konghq.com/rewrite") {
        ways.target = Some(target.clone());
    }
}
