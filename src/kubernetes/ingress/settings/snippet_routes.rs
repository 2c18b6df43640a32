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
    /// The regular expression to match, which starts with `^`.
    pub(crate) pattern: String,
    /// The new path, in which `$1` is the first group.
    pub(crate) target_path: String,
    /// Constant query parameters to add.
    pub(crate) target_query: Vec<(String, String)>,
    /// The `redirect` section without its path, if the directive redirects the client.
    pub(crate) redirect: Option<Item>,
    /// Whether the directive comes from `server-snippet`, and so applies to all paths of the host.
    pub(crate) is_host_wide: bool,
    /// Whether the directive has no flag, so that the following rewrites apply to its result.
    pub(crate) falls_through: bool,
    /// Whether the directive has the flag `break` in a `configuration-snippet`, so that its result is not routed again.
    pub(crate) has_break_flag: bool,
}

/// An nginx `location` block that responds directly, without a backend.
#[derive(Clone)]
pub(crate) struct Location {
    /// The match modifier: `=`, `~`, `~*`, `^~` or empty.
    pub(crate) modifier: String,
    pub(crate) path: String,
    pub(crate) response: LocationResponse,
}

#[derive(Clone)]
pub(crate) enum LocationResponse {
    Status(u16),
    /// Redirects the client as this `redirect` section specifies.
    Redirect(Item),
}
