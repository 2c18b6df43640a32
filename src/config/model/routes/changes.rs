//! Modifications of headers and query parameters.

use std::fmt;

use http::{HeaderName, HeaderValue};

/// Modifications of headers or query parameters, applied in the order of these fields.
///
/// A name appears in at most one field. The exception is that a name can be in both `replace` and `default`, so that it gets a
/// value whether it is present or absent.
#[derive(Clone, PartialEq, Eq)]
pub struct Changes<N, V> {
    /// Names that are removed with all their values.
    pub remove: Vec<N>,
    /// Pairs of an old and a new name. The values move to the new name, and replace any existing values of the new name.
    pub rename: Vec<(N, N)>,
    /// Values that are set only if their name is already present.
    pub replace: Vec<(N, V)>,
    /// Values that are set only if their name is absent.
    pub default: Vec<(N, V)>,
    /// Values that are always set, replacing any existing ones.
    pub set: Vec<(N, V)>,
    /// Values that are appended to the existing ones.
    pub add: Vec<(N, V)>,
    /// The names as they are spelled in the configuration, with one entry for each value that these changes write.
    pub spellings: Vec<String>,
}

/// Changes to header fields.
pub type HeaderChanges = Changes<HeaderName, HeaderValue>;

/// Changes to query parameters, with decoded names and values.
pub type QueryChanges = Changes<String, String>;

/// Omits the values, which may be credentials.
impl<N: fmt::Debug, V> fmt::Debug for Changes<N, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names =
            |pairs: &[(N, V)]| format!("{:?}", pairs.iter().map(|(name, _)| name).collect::<Vec<_>>());
        f.debug_struct("Changes")
            .field("remove", &self.remove)
            .field("rename", &self.rename)
            .field("replace", &format_args!("{}", names(&self.replace)))
            .field("default", &format_args!("{}", names(&self.default)))
            .field("set", &format_args!("{}", names(&self.set)))
            .field("add", &format_args!("{}", names(&self.add)))
            .finish_non_exhaustive()
    }
}

impl<N, V> Default for Changes<N, V> {
    fn default() -> Self {
        Self {
            remove: Vec::new(),
            rename: Vec::new(),
            replace: Vec::new(),
            default: Vec::new(),
            set: Vec::new(),
            add: Vec::new(),
            spellings: Vec::new(),
        }
    }
}

impl<N: AsRef<str>, V> Changes<N, V> {
    /// Returns `name` as it is spelled in the configuration. `name` must be one for which these changes write a value.
    pub(crate) fn spelling<'c>(&'c self, name: &'c N) -> &'c str {
        let name = name.as_ref();
        let spellings = || self.spellings.iter().map(String::as_str);
        let other = || spellings().find(|spelling| spelling.eq_ignore_ascii_case(name));
        // Prefer an exact match, because query parameter names are case-sensitive.
        let found = spellings().find(|spelling| *spelling == name).or_else(other);
        found.unwrap_or(name)
    }
}

impl<N, V> Changes<N, V> {
    /// Returns whether there are no changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.remove.is_empty()
            && self.rename.is_empty()
            && [&self.replace, &self.default, &self.set, &self.add]
                .iter()
                .all(|changes| changes.is_empty())
    }
}

/// The changes that a route makes to responses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResponseChanges {
    /// The changes to the response headers.
    pub headers: HeaderChanges,
    /// Whether the changes also apply to error responses that Weir generates.
    pub always: bool,
}
