//! The cookie for session affinity.

use weir_config::Origin;
use weir_config::document::Item;

use crate::document::section_of;

/// The cookie of `affinity: cookie`.
pub(crate) struct SessionCookie {
    pub(crate) name: String,
    /// The cookie's `Path` attribute. Defaults to the Ingress path.
    pub(crate) path: Option<String>,
    /// The cookie attributes other than `Path`.
    pub(crate) attributes: Vec<String>,
}

impl SessionCookie {
    /// Returns the `session_cookie` section for an Ingress path.
    pub(crate) fn to_item(&self, path: &str, origin: &Origin) -> Item {
        let path = self.path.as_deref().unwrap_or(path);
        let attributes = format!("Path={path}; {}", self.attributes.join("; "));
        section_of(origin, &[("name", &self.name), ("attributes", &attributes)])
    }
}
