//! The `rewrite` and `location` directives that the snippets of an Ingress contain.

use weir_config::document::Item;

/// The rewrites and locations of an Ingress, in the order of its snippets.
#[derive(Clone, Default)]
pub(crate) struct SnippetRoutes {
    pub(crate) rewrites: Vec<Rewrite>,
    pub(crate) locations: Vec<Location>,
}

/// A `rewrite` directive.
#[derive(Clone)]
pub(crate) struct Rewrite {
    /// Starts with `^`.
    pub(crate) pattern: String,
    /// The new path, in which `$1` is the first group.
    pub(crate) path: String,
    /// Constant query parameters to add.
    pub(crate) query: Vec<(String, String)>,
    /// It redirects the client, with this section apart from the path.
    pub(crate) redirect: Option<Item>,
    /// It comes from `server-snippet`, and so applies to all paths of the host.
    pub(crate) is_host_wide: bool,
    /// It has no flag, so the following rewrites see its result.
    pub(crate) falls_through: bool,
    /// It has the flag `break` in a `configuration-snippet`, so its result is not routed again.
    pub(crate) keeps_backend: bool,
}

/// A `location` block that answers by itself.
#[derive(Clone)]
pub(crate) struct Location {
    /// `=`, `~`, `~*`, `^~` or nothing.
    pub(crate) modifier: String,
    pub(crate) path: String,
    pub(crate) response: LocationResponse,
}

#[derive(Clone)]
pub(crate) enum LocationResponse {
    Status(u16),
    /// A `redirect` section.
    Redirect(Item),
}
