//! Reads the rest of a metered LLM response after its client has disconnected.
//!
//! Token usage is reported after the last text. A client could otherwise disconnect with the whole answer, and be charged an
//! estimate that excludes reasoning tokens.

use std::future::poll_fn;
use std::time::Duration;

use weir_node::admission::Slots;

use super::body::{ResponseSource, exchange_end};
use crate::rate_limit::metering::{Estimate, ExchangeEnd, ResponseCostMeter};
use crate::telemetry::access_log::AccessEntry;

/// How long to wait for the token usage after the model has finished. Providers send the usage within milliseconds, but an
/// intermediate proxy may count the tokens first.
const FINISHED_MODEL_USAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for the token usage if the model may still be running. The timeout is short, because a model that sends no
/// output is not canceled until it expires.
const RUNNING_MODEL_USAGE_TIMEOUT: Duration = Duration::from_secs(1);

/// An unfinished response. Dropping it cancels the upstream request, and settles and logs the cost.
pub(crate) struct LlmUsageDrain {
    pub(crate) source: ResponseSource,
    pub(crate) meter: Box<ResponseCostMeter>,
    pub(crate) log_entry: Option<Box<AccessEntry>>,
    /// The request's concurrency limit slots, which are held until its cost is known.
    pub(crate) _slots: Slots,
}

impl LlmUsageDrain {
    /// Continues reading in the background if the client may have received the whole answer.
    pub(crate) fn drain_in_background_or_drop(mut self) {
        if self.source.is_end_stream() {
            self.meter.charge_final_cost(ExchangeEnd::Complete);
        }
        let scanner = self.meter.scanner();
        let may_have_answer = scanner.is_generation_done() || scanner.observed().text_bytes > 0;
        // Without a runtime, the node is shutting down.
        if may_have_answer && !self.meter.is_settled() && tokio::runtime::Handle::try_current().is_ok() {
            let wait = if scanner.is_generation_done() {
                FINISHED_MODEL_USAGE_TIMEOUT
            } else {
                RUNNING_MODEL_USAGE_TIMEOUT
            };
            tokio::task::spawn_local(tokio::time::timeout(wait, self.read_until_usage_known()));
        }
    }

    /// Reads until the cost is known, or more text shows that the model is still running.
    async fn read_until_usage_known(mut self) {
        let text_bytes = self.meter.scanner().observed().text_bytes;
        while !self.meter.is_settled() {
            let frame = poll_fn(|cx| self.source.poll_frame(cx)).await;
            if let Some(data) = frame.iter().flatten().find_map(|frame| frame.data_ref()) {
                self.meter.scan_response_chunk(data, false);
            }
            if let Some(ending) = exchange_end(&self.source, frame.as_ref()) {
                self.meter.charge_final_cost(ending);
            }
            let scanner = self.meter.scanner();
            if !scanner.is_generation_done() && scanner.observed().text_bytes > text_bytes {
                return;
            }
        }
    }
}

impl Drop for LlmUsageDrain {
    fn drop(&mut self) {
        self.meter
            .charge_final_cost(ExchangeEnd::Interrupted(Estimate::Disconnect));
        if let Some(entry) = &mut self.log_entry {
            self.meter.add_to_access_log(entry);
        }
    }
}
