//! TODO: the job of this module.

use weir_settings::config::Origin;
use weir_settings::document::Item;

/// The cookie of `affinity: cookie`.
pub(crate) struct Cookie {
    name: String,
    /// Without it, that of the Ingress path applies.
    path: Option<String>,
    /// The other attributes.
    attributes: Vec<String>,
}

impl Cookie {
    /// The `session_cookie` section for an Ingress path.
    pub(crate) fn to_item(&self, path: &str, origin: &Origin) -> Item {
        let path = self.path.as_deref().unwrap_or(path);
        let mut item = Item::section(origin);
        item.set("name", &self.name);
        item.set(
            "attributes",
            format!("Path={path}; {}", self.attributes.join("; ")),
        );
        item
    }
}
