//! Modifications of headers and query parameters.

use std::fmt;

use http::{HeaderName, HeaderValue};

/// Changes to values that have names, made in the order of the fields here. No name is in two of them, but for
/// `replace` and `default`, which together give a value whatever there was.
#[derive(Clone, PartialEq, Eq)]
pub struct Changes<N, V> {
    /// Names that are removed with all their values.
    pub remove: Vec<N>,
    /// Names that get another, which replaces what had it; their values stay.
    pub rename: Vec<(N, N)>,
    /// Names that get this value if they have one.
    pub replace: Vec<(N, V)>,
    /// Names that get this value if they have none.
    pub default: Vec<(N, V)>,
    /// Names that get this value, whatever they had.
    pub set: Vec<(N, V)>,
    /// Values that are added to those there are.
    pub add: Vec<(N, V)>,
    /// Names that get a value, as the configuration spells them, each as often as it gets one.
    pub spellings: Vec<String>,
}

/// Changes to header fields.
pub type HeaderChanges = Changes<HeaderName, HeaderValue>;

/// Changes to the parameters of a query, as they read decoded.
pub type QueryChanges = Changes<String, String>;

/// Without the values: they may be credentials.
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
    /// `name`, which gets a value, as the configuration spells it.
    pub(crate) fn spelling<'c>(&'c self, name: &'c N) -> &'c str {
        let name = name.as_ref();
        let spellings = || self.spellings.iter().map(String::as_str);
        let other = || spellings().find(|spelling| spelling.eq_ignore_ascii_case(name));
        // Names of parameters differ by their case.
        let found = spellings().find(|spelling| *spelling == name).or_else(other);
        found.unwrap_or(name)
    }
}

impl<N, V> Changes<N, V> {
    /// Nothing changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.remove.is_empty()
            && self.rename.is_empty()
            && [&self.replace, &self.default, &self.set, &self.add]
                .iter()
                .all(|changes| changes.is_empty())
    }
}

/// What a route changes of responses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResponseChanges {
    /// What it changes.
    pub headers: HeaderChanges,
    /// Whether it changes errors of Weir's own, too.
    pub always: bool,
}
