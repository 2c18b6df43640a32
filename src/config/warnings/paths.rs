//! Recognizes pattern syntax of other routers in paths that Weir compares literally.

/// Describes the pattern syntax in the normalized `path`, if it has any.
pub(super) fn describe_pattern_syntax(path: &str) -> Option<&'static str> {
    let is_parameter = |segment: &str| {
        let is_named = segment
            .strip_prefix(':')
            .is_some_and(|name| name.starts_with(char::is_alphabetic));
        is_named || ["{", "%7B", "%3C"].iter().any(|open| segment.starts_with(open))
    };
    if path.contains('*') {
        Some("`*` is not a wildcard here")
    } else if path.split('/').any(is_parameter) {
        Some("path parameters are not supported")
    } else if path.ends_with('$')
        || [".+", "[", "|", "%5B", "%7C"]
            .iter()
            .any(|syntax| path.contains(syntax))
    {
        Some("regular expressions are not supported here")
    } else {
        None
    }
}

/// Whether `regex` is a plain path followed by `/*`, which repeats only the slash.
pub(super) fn is_glob(regex: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/-_^".contains(c);
    regex
        .strip_suffix("/*")
        .is_some_and(|start| start.chars().all(is_plain))
}
