//! Logging macros whose targets stay stable when code moves.
//!
//! Users filter logs by target, as in `weir::cluster=debug`. The `target` module derives it from the module path.

#[doc(hidden)]
pub mod target;

pub use crate::{__debug as debug, __error as error, __info as info, __warn as warn};

use std::sync::OnceLock;

use tracing::level_filters::LevelFilter;

/// The target of the debug events that trace a request: `--log info,weir::request=debug` enables only these.
pub const REQUEST_TARGET: &str = "weir::request";

/// Longest client-supplied value in an event: enough to recognize a path, and too short to flood the log.
const FIELD_BYTES_MAX: usize = 256;

type FilterSetter = Box<dyn Fn(&str) + Send + Sync>;

/// The function that replaces the log filter. It is global, like the subscriber that it changes.
static FILTER_SETTER: OnceLock<FilterSetter> = OnceLock::new();

/// Registers the function that replaces the filter of the process's subscriber. Only the first call has an effect.
pub fn on_filter_change(setter: impl Fn(&str) + Send + Sync + 'static) {
    let _ = FILTER_SETTER.set(Box::new(setter));
}

/// Applies a reloaded `log.filter`. Does nothing in a program that manages its own subscriber.
pub fn set_filter(filter: &str) {
    if let Some(setter) = FILTER_SETTER.get() {
        setter(filter);
    }
}

/// Whether the current filter enables debug events for any target. Costs one atomic load.
#[inline]
#[must_use]
pub fn debug_enabled() -> bool {
    tracing::Level::DEBUG <= LevelFilter::current()
}

/// Calls `log` if debug events are enabled. The logging code is not inlined into the caller.
#[inline]
pub fn run_if_debug_enabled(log: impl FnOnce()) {
    #[cold]
    #[inline(never)]
    fn call_out_of_line(log: impl FnOnce()) {
        log();
    }
    if debug_enabled() {
        call_out_of_line(log);
    }
}

/// Returns client-supplied `text`, cut to the length that an event may contain.
#[must_use]
pub fn truncated(text: &str) -> &str {
    &text[..text.floor_char_boundary(FIELD_BYTES_MAX)]
}

/// Emits a `tracing` event at a level. The target defaults to that of the calling module.
#[doc(hidden)]
#[macro_export]
macro_rules! __log {
    ($level:ident, target: $target:expr, $($event:tt)+) => {
        ::tracing::event!(target: $target, ::tracing::Level::$level, $($event)+)
    };
    ($level:ident, $($event:tt)+) => {
        ::tracing::event!(
            target: {
                const MODULE: &str = $crate::log::target::stable_module_path(::core::module_path!());
                const BYTES: [u8; MODULE.len() + 6] = $crate::log::target::with_weir_prefix(MODULE);
                const TARGET: &str = match ::core::str::from_utf8(&BYTES) {
                    Ok(target) => target,
                    Err(_) => MODULE,
                };
                TARGET
            },
            ::tracing::Level::$level,
            $($event)+
        )
    };
}

/// Logs an error that requires an operator's action.
#[doc(hidden)]
#[macro_export]
macro_rules! __error {
    ($($event:tt)+) => { $crate::__log!(ERROR, $($event)+) };
}

/// Logs a warning about a condition that may come to require an operator's action.
#[doc(hidden)]
#[macro_export]
macro_rules! __warn {
    ($($event:tt)+) => { $crate::__log!(WARN, $($event)+) };
}

/// Logs a rare but expected event.
#[doc(hidden)]
#[macro_export]
macro_rules! __info {
    ($($event:tt)+) => { $crate::__log!(INFO, $($event)+) };
}

/// Logs details for troubleshooting.
#[doc(hidden)]
#[macro_export]
macro_rules! __debug {
    ($($event:tt)+) => { $crate::__log!(DEBUG, $($event)+) };
}

#[cfg(test)]
mod tests {
    use super::{FIELD_BYTES_MAX, truncated};

    #[test]
    fn long_text_is_truncated_at_a_character_boundary() {
        let fits = "a".repeat(FIELD_BYTES_MAX);
        assert_eq!(truncated(&fits), fits);
        assert_eq!(truncated(&format!("{}ü", &fits[1..])), &fits[1..]);
    }
}
