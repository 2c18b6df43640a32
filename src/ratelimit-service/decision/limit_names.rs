//! Bounds the number of named limits that `/v1/check` requests can define. Does no I/O.
//!
//! A limit name is meant to be a constant in an application's code. Without a bound, an application that builds names from its
//! input could create a new limit with every request.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use weir_core::UnixMillis;

use crate::validation::{LIMIT_NAMES_MAX, RequestError};

/// The limit names in use, each with the end of its last window.
#[derive(Default)]
pub(crate) struct LimitNamesInUse(Mutex<HashMap<String, UnixMillis>>);

impl LimitNamesInUse {
    /// Records that `name` is in use `until` the end of its window. Returns whether that extends its use.
    ///
    /// # Errors
    /// The name is new, and too many others are in use.
    pub(crate) fn register(
        &self,
        name: &str,
        until: UnixMillis,
        now: UnixMillis,
    ) -> Result<bool, RequestError> {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = names.get_mut(name) {
            let is_extended = until > *known;
            *known = until.max(*known);
            return Ok(is_extended);
        }
        names.retain(|_, until| now < *until);
        if names.len() >= LIMIT_NAMES_MAX {
            return Err(RequestError::TooManyLimitNames);
        }
        names.insert(name.to_owned(), until);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_name_waits_for_the_window_of_another_to_end() {
        let names = LimitNamesInUse::default();
        let register = |name: usize, until, now| {
            names
                .register(&name.to_string(), UnixMillis(until), UnixMillis(now))
                .is_ok()
        };
        assert!((0..LIMIT_NAMES_MAX).all(|name| register(name, 10 + name as u64, 0)));
        assert!(!register(LIMIT_NAMES_MAX, 20, 9) && register(1, 5_000, 9));
        assert!(register(LIMIT_NAMES_MAX, 20, 11) && !register(LIMIT_NAMES_MAX + 1, 20, 11));
    }
}
