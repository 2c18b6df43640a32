//! The default and maximum timeouts of requests to a backend.

use std::time::Duration;

use humantime::format_duration;
use weir_config::Origin;
use weir_config::document::Item;

/// The default `response_timeout` and `idle_timeout` of an upstream, which is also that of ingress-nginx and Kong.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// The longest response, idle or total timeout of a route or upstream.
pub(crate) const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Formats a route timeout. A timeout above the maximum is disabled, so that it never fires early.
pub(crate) fn timeout_item(time: Duration, origin: &Origin) -> Item {
    let time = if time > TIMEOUT_MAX { Duration::ZERO } else { time };
    Item::text(origin, format_duration(time))
}
