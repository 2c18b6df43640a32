//! The position of a value in a configuration document.

use std::fmt;
use std::sync::Arc;

/// One step from a mapping or a list to one of its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathStep {
    /// The value of this key, which can contain dots and brackets.
    Key(Arc<str>),
    /// The element at this index.
    Index(usize),
}

impl PathStep {
    /// Returns whether this step selects the value of `key`.
    #[must_use]
    pub fn is_key(&self, key: &str) -> bool {
        matches!(self, Self::Key(own) if **own == *key)
    }
}

/// The steps from the root to a value. Displays as `rules[0].windows[1]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyPath(Vec<PathStep>);

impl KeyPath {
    /// Returns the path of `key` in the mapping at this path.
    #[must_use]
    pub fn child(&self, key: &str) -> Self {
        self.join(PathStep::Key(key.into()))
    }

    /// Returns the path of an element of the list at this path.
    #[must_use]
    pub fn element(&self, index: usize) -> Self {
        self.join(PathStep::Index(index))
    }

    /// Returns the steps of the path.
    #[must_use]
    pub fn steps(&self) -> &[PathStep] {
        &self.0
    }

    fn join(&self, step: PathStep) -> Self {
        Self(self.0.iter().cloned().chain([step]).collect())
    }
}

/// The path of a top-level key.
impl From<&str> for KeyPath {
    fn from(key: &str) -> Self {
        Self::default().child(key)
    }
}

impl fmt::Display for KeyPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().enumerate().try_for_each(|(at, step)| match step {
            PathStep::Key(key) if at == 0 => f.write_str(key),
            PathStep::Key(key) => write!(f, ".{key}"),
            PathStep::Index(index) => write!(f, "[{index}]"),
        })
    }
}
