//! Logs the bans that this node issues.

use std::sync::{Mutex, PoisonError};

use weir_core::decide::Limiter;
use weir_core::{CountBy, KeyHash, KeyPart, Rule, UnixMillis};

/// The maximum number of bans logged per minute. A distributed attack can cause thousands of bans per second.
const LINES_PER_MINUTE_MAX: u32 = 100;

/// A rate-limited log of bans. Holds the current minute and the number of bans in it.
#[derive(Default)]
pub(super) struct BanLog(Mutex<(u64, u32)>);

impl BanLog {
    pub(super) fn record(
        &self,
        limiter: &Limiter,
        rule: &Rule,
        key: KeyHash,
        until: UnixMillis,
        now: UnixMillis,
    ) {
        let count = self.count_line_this_minute(now);
        if count <= LINES_PER_MINUTE_MAX {
            // Values that the client chooses can be credentials.
            let is_public = rule.count_by.key_parts().iter().all(|part| match part {
                KeyPart::CountBy(part) => matches!(part, CountBy::Ip | CountBy::Consumer),
                KeyPart::ConsumerGroup | KeyPart::ClientCert | KeyPart::LlmModel => true,
                KeyPart::Capture(_) | KeyPart::Body(_) => false,
            });
            let client = limiter.names().name(key).filter(|_| is_public);
            weir_telemetry::log::info!(rule = rule.name, client, %key, %until, "client banned");
        } else if count == LINES_PER_MINUTE_MAX + 1 {
            weir_telemetry::log::warn!(
                "too many bans to log in this minute; list them with `weir limits bans`"
            );
        }
    }

    fn count_line_this_minute(&self, now: UnixMillis) -> u32 {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let minute = now.0 / 60_000;
        let previous = if state.0 == minute { state.1 } else { 0 };
        *state = (minute, previous.saturating_add(1));
        state.1
    }
}
