//! Reads Kong's annotations that affect the paths of an Ingress. All others are in `crate::kong::route_annotations`.

use std::collections::BTreeMap;

use super::settings::IngressOptions;

pub(crate) fn translate_annotations(annotations: &BTreeMap<String, String>, options: &mut IngressOptions) {
    let get = |key: &str| annotations.get(key).filter(|value| !value.is_empty());
    options.strips_path =
        get("konghq.com/strip-path").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    options.regex_prefix = get("konghq.com/regex-prefix").cloned();
    if let Some(target) = get("konghq.com/rewrite") {
        options.rewrite_target = Some(target.clone());
    }
}
