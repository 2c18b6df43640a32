//! A plugin, and the scope of requests that it applies to.

use weir_config::Location;

use crate::input::Record;

/// A Kong plugin with its configuration and scope.
pub(crate) struct Plugin<'a> {
    pub(crate) kind: &'a str,
    pub(crate) location: Location,
    pub(crate) config: Record<'a>,
    pub(crate) scope: Scope,
    /// Whether Kong runs the plugin only for the requests that match a `condition` (Kong 3.14).
    pub(crate) is_conditional: bool,
}

/// The indexes of the entities that a plugin is restricted to. `None` means no restriction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    pub(crate) service: Option<usize>,
    pub(crate) route: Option<usize>,
    pub(crate) consumer: Option<usize>,
    pub(crate) group: Option<usize>,
}

impl<'a> Plugin<'a> {
    /// Returns the plugin's `allow` and `deny` lists, each paired with its key. They include the entries of `whitelist` and
    /// `blacklist`, the names used before Kong 2.1.
    pub(crate) fn allow_and_deny_lists(&self) -> [(&'static str, Vec<&'a str>); 2] {
        [("allow", "whitelist"), ("deny", "blacklist")]
            .map(|(key, legacy)| (key, [self.config.texts(key), self.config.texts(legacy)].concat()))
    }
}

/// Reports the fields of the plugin `record` that select its requests, or its position among other plugins.
pub(super) fn report_execution_fields(record: &Record<'_>) {
    let everywhere = "the plugin applies to all requests of its routes";
    record.warn_unless_default(
        "condition",
        "",
        "the plugin applies to all requests, or closes its routes if it is a request transformer",
    );
    record.warn_unless_default("expressions", "", "the values in `config` apply");
    record.warn_unless_default("run_on", "first", everywhere);
    record.warn_unless_default(
        "ordering",
        "",
        "Weir authenticates, then limits, then transforms a request",
    );
    // The default differs between plugins, but always has these two.
    let protocols = record.scalars("protocols");
    if !(protocols.contains("http") && protocols.contains("https")) {
        record.warn_unless_default("protocols", "", everywhere);
    }
}

impl Scope {
    /// Whether the scope is restricted to a consumer or a consumer group.
    pub(crate) fn is_consumer_scoped(self) -> bool {
        self.consumer.is_some() || self.group.is_some()
    }

    /// Returns the consumer and the group of the scope; both are `None` if it applies to all consumers.
    pub(crate) fn consumer_and_group(self) -> (Option<usize>, Option<usize>) {
        (self.consumer, self.group)
    }

    /// Returns Kong's precedence of the scope. Of several plugins of one kind that match a request, the highest wins.
    pub(crate) fn precedence(self) -> u8 {
        let indexes = [self.consumer, self.group, self.route, self.service];
        let [has_consumer, has_group, has_route, has_service] = indexes.map(|index| index.is_some());
        match (has_consumer, has_group, has_route, has_service) {
            (true, _, true, true) => 12,
            (_, true, true, true) => 11,
            (true, _, true, _) => 10,
            (true, _, _, true) => 9,
            (_, true, true, _) => 8,
            (_, true, _, true) => 7,
            (_, _, true, true) => 6,
            (true, ..) => 5,
            (_, true, ..) => 4,
            (_, _, true, _) => 3,
            (_, _, _, true) => 2,
            _ => 1,
        }
    }

    /// Whether the scope covers all requests.
    pub(crate) fn is_global(self) -> bool {
        self == Self::default()
    }
}
