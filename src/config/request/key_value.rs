//! Normalizes the value of a key part under the path settings of a configuration.

use std::borrow::Cow;

use weir_rules::KeyPart;

use super::path::RequestPath;
use crate::Config;

impl Config {
    /// Returns the form in which requests with the value `text` are counted, or `None` if no request has it.
    #[must_use]
    pub fn normalize_key_value<'t>(&self, part: &KeyPart, text: &'t str) -> Option<Cow<'t, str>> {
        part.normalize(text, |path| {
            let path = RequestPath::try_new(path, self.routing.escaped_slashes).ok()?;
            Some(
                path.rate_limit_key(self.extensions.has_tolerant_upstreams)
                    .into_owned(),
            )
        })
    }
}
