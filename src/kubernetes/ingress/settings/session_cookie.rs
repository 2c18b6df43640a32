//! The cookie for session affinity.

use weir_config::Origin;
use weir_config::document::Item;

use crate::document::section_of;

/// The cookie of `affinity: cookie`.
pub(crate) struct SessionCookie {
    pub(crate) name: String,
    /// Without it, that of the Ingress path applies.
    pub(crate) path: Option<String>,
    /// The other attributes.
    pub(crate) attributes: Vec<String>,
}

impl SessionCookie {
    /// The `session_cookie` section for an Ingress path.
    pub(crate) fn to_item(&self, path: &str, origin: &Origin) -> Item {
        let path = self.path.as_deref().unwrap_or(path);
        let attributes = format!("Path={path}; {}", self.attributes.join("; "));
        section_of(origin, &[("name", &self.name), ("attributes", &attributes)])
    }
}
