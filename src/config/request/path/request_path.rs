//! The path of a request, whose encoded slashes and semicolons are delimiters to some servers and data to others.

use std::borrow::Cow;

use super::{
    EscapedSlashes, PathError, PathScan, has_dot_parameter, is_punctuation, last_parameter,
    normalize_and_scan, normalize_segments, push_decoded, without_parameters,
};

/// The encoded slash and backslash, as they appear in a normalized path.
pub(super) const ENCODED_SLASHES: [&str; 2] = ["%2F", "%5C"];

/// A request path in the forms that routes match and limits count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestPath<'p> {
    normal: Cow<'p, str>,
    /// The alternative interpretations of the path. `None` for most paths.
    variants: Option<Box<PathVariants>>,
}

/// The alternative interpretations of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PathVariants {
    /// The path with encoded slashes treated as separators. `None` if the path has no encoded slashes, or if the policy is not
    /// `EscapedSlashes::Check`.
    slashes_decoded: Option<Box<str>>,
    /// The path without its `;` parameters, or `None` if it has none. Under `EscapedSlashes::Check`, encoded slashes are
    /// decoded first.
    without_parameters: Option<Box<str>>,
    /// The normal form with its punctuation decoded. `None` if none is encoded.
    punctuation_decoded: Option<Box<str>>,
}

impl PathVariants {
    #[cold]
    fn try_new(
        normal: &str,
        spelling: &PathScan,
        slashes: EscapedSlashes,
    ) -> Result<Option<Box<Self>>, PathError> {
        let separated = if spelling.has_escaped_slashes && slashes == EscapedSlashes::Check {
            slashes_decoded(normal)?
        } else {
            None
        };
        let path = separated.as_deref().unwrap_or(normal);
        let stripped = last_parameter(path).map(|_| without_parameters(path).into());
        let decoded = spelling.has_encoded_punctuation.then(|| {
            let mut decoded = String::with_capacity(normal.len());
            push_decoded(&mut decoded, normal, is_punctuation);
            decoded.into_boxed_str()
        });
        let decoded = decoded.filter(|decoded| **decoded != *normal);
        let has_any = separated.is_some() || stripped.is_some() || decoded.is_some();
        Ok(has_any.then(|| {
            Box::new(Self {
                slashes_decoded: separated,
                without_parameters: stripped,
                punctuation_decoded: decoded,
            })
        }))
    }
}

impl<'p> RequestPath<'p> {
    /// Parses `path` as the client sent it.
    ///
    /// # Errors
    /// [`PathError`] if two servers could interpret it differently, regardless of the routes.
    #[inline]
    pub fn try_new(path: &'p str, slashes: EscapedSlashes) -> Result<Self, PathError> {
        let (normal, spelling) = normalize_and_scan(path, slashes)?;
        let variants = if spelling.has_escaped_slashes
            || spelling.has_matrix_parameters
            || spelling.has_encoded_punctuation
        {
            PathVariants::try_new(&normal, &spelling, slashes)?
        } else {
            None
        };
        Ok(Self { normal, variants })
    }

    /// Returns the normalized path.
    #[must_use]
    pub fn normal(&self) -> &Cow<'p, str> {
        &self.normal
    }

    /// Converts this into the normalized path.
    #[must_use]
    pub fn into_normal(self) -> Cow<'p, str> {
        self.normal
    }

    /// Returns the path that rate limits count by: `/a` for `/a;x`, and `/a/b` for `/a%2Fb` if encoded slashes are checked.
    #[must_use]
    pub fn counted(&self) -> &str {
        let variants = self.variants.as_ref();
        let variant =
            variants.and_then(|it| it.without_parameters.as_deref().or(it.slashes_decoded.as_deref()));
        variant.unwrap_or(&self.normal)
    }

    /// Returns whether the path contains `;` or `%3B`.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn has_matrix_parameters(&self) -> bool {
        let variants = self.variants.as_ref();
        variants.is_some_and(|it| it.without_parameters.is_some())
    }

    /// Returns the path with its punctuation decoded, as most servers interpret it: `/a:b` for `/a%3Ab`. `None` if none is
    /// encoded.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn punctuation_decoded(&self) -> Option<&str> {
        self.variants.as_ref()?.punctuation_decoded.as_deref()
    }

    /// Returns whether the path has encoded slashes that some servers treat as separators, and that must be checked for
    /// ambiguity.
    #[must_use]
    pub fn has_readings(&self) -> bool {
        self.slashes_decoded().is_some()
    }

    /// Returns the normalized paths seen by servers that treat `%2F`, `%5C` or both as separators.
    pub fn readings(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let whole = self.slashes_decoded().map(Cow::Borrowed);
        let occurs = |escaped: &&str| self.normal.contains(escaped);
        let has_both = whole.is_some() && ENCODED_SLASHES.iter().all(occurs);
        let partly = ENCODED_SLASHES.iter().filter(move |_| has_both);
        let partly = partly.map(|escaped| Cow::Owned(normalize_segments(&self.normal.replace(escaped, "/"))));
        whole.into_iter().chain(partly)
    }

    fn slashes_decoded(&self) -> Option<&str> {
        self.variants.as_ref()?.slashes_decoded.as_deref()
    }
}

/// Returns the normalized path `normal` with its encoded slashes treated as separators. Returns `None` if normalization has
/// left no encoded slashes.
///
/// # Errors
/// Fails if the result would contain dot segments. A server would resolve them to a path that no route or limit has checked.
#[cold]
fn slashes_decoded(normal: &str) -> Result<Option<Box<str>>, PathError> {
    let [slash, backslash] = ENCODED_SLASHES;
    let path = normal.replace(slash, "/").replace(backslash, "/");
    if path == normal {
        return Ok(None);
    }
    if path.split('/').any(|segment| matches!(segment, "." | "..")) {
        return Err(PathError::AmbiguousSlash);
    }
    if has_dot_parameter(&path) {
        return Err(PathError::DotParameter);
    }
    Ok(Some(normalize_segments(&path).into()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::request::path::upstream_path::RawPath;

    fn parse_checked(path: &str) -> Result<RequestPath<'_>, PathError> {
        RequestPath::try_new(path, EscapedSlashes::Check)
    }

    #[test]
    fn an_encoded_slash_is_data_to_routes_and_a_separator_to_limits() {
        for (path, normal, counted) in [
            ("/@types%2fnode", "/@types%2Fnode", "/@types/node"),
            ("/a%5Cb", "/a%5Cb", "/a/b"),
            ("/queues/%2F/q", "/queues/%2F/q", "/queues/q"),
            ("/a%2F", "/a%2F", "/a/"),
            // A double-encoded slash is data to every server.
            ("/a%252Fb", "/a%252Fb", "/a%252Fb"),
            ("/x%2Fy/../a", "/a", "/a"),
        ] {
            let found = parse_checked(path).unwrap();
            assert_eq!((&**found.normal(), found.counted()), (normal, counted), "{path}");
            let passed = RequestPath::try_new(path, EscapedSlashes::Pass).unwrap();
            assert_eq!((&**passed.normal(), passed.counted()), (normal, normal), "{path}");
            assert!(!passed.has_readings() && passed.readings().next().is_none());
        }
    }

    #[test]
    fn an_encoded_slash_makes_no_dot_segments() {
        for path in [
            "/public%2F..%2Fadmin",
            "/a/..%2f",
            "/a%5c%2e%2E/b",
            "/.%5Ca",
            "/a%2F.",
        ] {
            assert_eq!(parse_checked(path), Err(PathError::AmbiguousSlash), "{path}");
        }
        assert_eq!(parse_checked("/a%2F..;x/b"), Err(PathError::DotParameter));
        assert!(parse_checked("/a%2F..b/...%2Fc").is_ok());
    }

    #[test]
    fn servers_may_take_either_kind_of_encoded_slash_for_a_separator() {
        let readings = |path| {
            parse_checked(path)
                .unwrap()
                .readings()
                .map(Cow::into_owned)
                .collect::<Vec<_>>()
        };
        assert_eq!(readings("/a%2Fb%2Fc"), ["/a/b/c"]);
        assert_eq!(readings("/a%2Fb%5Cc"), ["/a/b/c", "/a/b%5Cc", "/a%2Fb/c"]);
        assert!(readings("/a/b").is_empty());
    }

    proptest! {
        #[test]
        fn a_server_that_decodes_what_passes_finds_no_dot_segments_and_reads_what_was_counted(
            pieces in prop::collection::vec(prop::sample::select(vec![
                "/", "%2F", "%2f", "%5C", "%5c", "%252F", ".", "..", "%2e", "a", "%61", ";",
            ]), 0..12),
        ) {
            let path = format!("/{}", pieces.concat());
            if let Ok(found) = parse_checked(&path) {
                let upstream = RawPath::new(&path).as_str().replace("%2e", ".");
                let decoded = ["%2F", "%2f", "%5C", "%5c"].iter().fold(upstream, |path, slash| path.replace(slash, "/"));
                prop_assert!(!decoded.split('/').any(|segment| matches!(segment, "." | "..")), "{}", decoded);
                let read = RequestPath::try_new(&decoded, EscapedSlashes::Refuse).unwrap();
                prop_assert_eq!(read.counted(), found.counted());
            }
        }
    }
}
