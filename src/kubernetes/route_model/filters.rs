//! The request and response changes of a rule, as settings of a proxy route.

use weir_config::Origin;
use weir_config::document::Item;

use crate::document::section_of;

/// The proxy route settings that the filters of a rule translate to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Filters {
    /// The settings for all requests, whether or not they are forwarded.
    pub(crate) common_settings: Vec<(&'static str, Item)>,
    /// The settings for forwarded requests only.
    pub(crate) forwarding_settings: Vec<(&'static str, Item)>,
    /// The redirect that is returned instead of forwarding.
    pub(crate) redirect: Option<RedirectAction>,
}

impl Filters {
    /// Returns the `rewrite` section, adding it if there is none. The caller must not leave it empty.
    pub(crate) fn rewrite_section_mut(&mut self, origin: &Origin) -> &mut Item {
        let mut settings = self.forwarding_settings.iter();
        let index = settings.position(|(key, _)| *key == "rewrite");
        let index = index.unwrap_or_else(|| {
            self.forwarding_settings.push(("rewrite", Item::section(origin)));
            self.forwarding_settings.len() - 1
        });
        &mut self.forwarding_settings[index].1
    }
}

/// The redirect that a rule responds with.
#[derive(Clone, Debug)]
pub(crate) struct RedirectAction {
    pub(crate) item: Item,
    /// Whether the redirect URL uses the port of the listener.
    pub(crate) uses_listener_port: bool,
}

/// Converts a CORS origin to a match. A `*` in its host matches any number of labels.
pub(crate) fn cors_origin_match(text: &str, origin: &Origin) -> Item {
    if !text.contains('*') {
        return Item::text(origin, text);
    }
    let mut pattern = String::new();
    for c in text.chars() {
        match c {
            '*' if text == "*" => pattern.push_str(".+"),
            '*' => pattern.push_str("[^/:]+"),
            c if c.is_ascii_alphanumeric() => pattern.push(c),
            c => pattern.extend(['\\', c]),
        }
    }
    section_of(origin, &[("regex", &pattern)])
}
