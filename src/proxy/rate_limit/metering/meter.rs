//! Tracks one request under rules with `hits.usage`, and replaces its provisional hits (holds) with its actual cost.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING};
use http::{HeaderMap, HeaderValue, StatusCode};
use weir_core::LlmTokens;
use weir_core::decide::{Charge, Reservation, SyncAction};
use weir_node::admission::Slots;
use weir_telemetry::clock::wall_clock;

use super::metrics::Estimate;
use super::{GroupBills, MeteredRules};
use crate::protocol::body::RequestBody;
use crate::rate_limit::usage::{ApiPath, PromptEstimator, UsageEventFilter, UsageScanner};
use crate::telemetry::access_log::{AccessEntry, LlmUsage};

/// The statuses that a proxy returns when its upstream times out: the standard 504, and Cloudflare's 524.
const TIMEOUT_STATUSES: [u16; 2] = [504, 524];

/// How an exchange ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExchangeEnd {
    /// The upstream sent its whole response.
    Complete,
    /// The request did not reach a model.
    ModelNotReached,
    Interrupted(Estimate),
}

/// Tracks the cost of one LLM request: its provisionally counted hits (holds), and the token usage that the response has
/// reported so far.
pub(crate) struct ResponseCostMeter {
    metering: Arc<MeteredRules>,
    worker_index: u32,
    charges: Vec<RuleCharge>,
    prompt: Rc<RefCell<PromptEstimator>>,
    status: Option<StatusCode>,
    is_response_compressed: bool,
    /// The charges of a call to a free endpoint, which hold nothing.
    free_charges: Vec<Charge>,
    /// The bills that wait for this meter's costs.
    pub(crate) group_bills: Option<Rc<GroupBills>>,
    scanner: UsageScanner,
    /// Removes the usage event from the response stream. Set if Weir requested the event and the client did not.
    filter: Option<Box<UsageEventFilter>>,
    /// The charged tokens, once the holds are settled. Boxed, because open streams do not need it.
    charged_tokens: Option<Box<(LlmTokens, Option<Estimate>)>>,
}

/// The charge of a request under one rule.
struct RuleCharge {
    rule_index: usize,
    /// The number of hits: the provisional amount until the request is settled, and then the actual cost.
    hits: u64,
    reservation: Option<Reservation>,
}

impl ResponseCostMeter {
    pub(crate) fn new(metering: &Arc<MeteredRules>, worker: usize) -> Self {
        Self {
            metering: Arc::clone(metering),
            worker_index: u32::try_from(worker).unwrap_or(u32::MAX),
            charges: Vec::new(),
            prompt: Rc::default(),
            status: None,
            is_response_compressed: false,
            free_charges: Vec::new(),
            group_bills: None,
            scanner: UsageScanner::default(),
            filter: None,
            charged_tokens: None,
        }
    }

    /// Adds the provisional hits (the hold) of `charge` to this meter, which takes ownership of their `reservation`.
    pub(crate) fn add_hold(&mut self, charge: &Charge, reservation: Reservation) {
        // Allocate no spare capacity, because the meter lives as long as the stream, which may be minutes.
        self.charges.reserve_exact(1);
        self.charges.push(RuleCharge {
            rule_index: charge.rule,
            hits: charge.hits.get().into(),
            reservation: Some(reservation),
        });
    }

    /// Adds a `charge` that applies only if the response has usage or text, because a compatible server may bill the call.
    pub(crate) fn add_free_charge(&mut self, charge: Charge) {
        self.free_charges.push(charge);
    }

    /// Records the requested `path` and `model`, and whether Weir has added `include_usage` to the request.
    pub(crate) fn record_request(&mut self, path: &ApiPath, model: &str, has_added_usage: bool) {
        if path.is_input_only {
            self.scanner.set_input_only();
        }
        self.scanner.set_default_model(model);
        self.filter = has_added_usage.then(Box::default);
    }

    /// Returns whether the client may receive fewer bytes than the upstream sends.
    pub(crate) fn strips_usage_event(&self) -> bool {
        self.filter.is_some() && self.status.is_some()
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.charged_tokens.is_some()
    }

    pub(crate) fn scanner(&self) -> &UsageScanner {
        &self.scanner
    }

    /// Asks the upstream for an uncompressed response, and scans the request for an estimate.
    pub(crate) fn prepare_request(&self, headers: &mut HeaderMap, body: &mut RequestBody) {
        headers.insert(ACCEPT_ENCODING, HeaderValue::from_static("identity"));
        body.attach_estimator(&self.prompt);
    }

    /// Records the status and encoding of the upstream's response. Each of its headers is in `headers` or in `lines`.
    pub(crate) fn record_response(&mut self, status: StatusCode, headers: &HeaderMap, lines: &[u8]) {
        let in_map = headers.get_all(CONTENT_ENCODING).iter();
        let in_map = in_map.map(HeaderValue::as_bytes);
        let lines = lines.split(|byte| *byte == b'\n');
        let in_lines = lines.filter_map(|line| line.strip_prefix(b"content-encoding:"));
        let mut codings = in_map.chain(in_lines).map(<[u8]>::trim_ascii);
        self.is_response_compressed =
            codings.any(|coding| !coding.is_empty() && !coding.eq_ignore_ascii_case(b"identity"));
        self.status = Some(status);
        self.filter
            .take_if(|_| self.is_response_compressed || !status.is_success());
    }

    /// Scans a chunk of the response body for token usage. Returns the filtered bytes for the client if
    /// [`Self::strips_usage_event`] is true.
    ///
    /// The cost is settled before the client receives the last event, because the client may send its next request immediately.
    pub(crate) fn scan_response_chunk(&mut self, bytes: &[u8], is_last: bool) -> Option<Bytes> {
        if self.is_settled() || self.is_response_compressed {
            return None;
        }
        let filtered = (self.filter.as_mut()).map(|filter| filter.filter(&mut self.scanner, bytes, is_last));
        if filtered.is_none() {
            self.scanner.feed(bytes);
        }
        if self.scanner.has_last_event() {
            self.charge_final_cost(ExchangeEnd::Complete);
        }
        filtered
    }

    /// Replaces the provisionally counted hits with the request's final cost. Later calls have no effect.
    pub(crate) fn charge_final_cost(&mut self, ending: ExchangeEnd) {
        if self.is_settled() {
            return;
        }
        let (tokens, estimate) = self.tokens_to_charge(ending);
        self.charged_tokens = Some(Box::new((tokens, estimate)));
        if !self.free_charges.is_empty() {
            self.hold_free_charges(tokens);
        }
        let observed = self.scanner.observed();
        let parts = observed.tokens_by_model(tokens);
        let decider = &self.metering.decider;
        let mut urgency = SyncAction::No;
        for charge in &mut self.charges {
            let rule = self.metering.rule(charge.rule_index);
            let (Some(rule), Some(mut reservation)) = (rule, charge.reservation.take()) else {
                continue;
            };
            let token_cost = rule.token_cost.as_ref();
            let (cost, unpriced) =
                token_cost.map_or((0, None), |usage| usage.hits_and_unpriced_model(&parts));
            // Only a price depends on how the total divides into input and output.
            let is_total_final = observed.has_final_total(ending == ExchangeEnd::Complete);
            let estimate = estimate.filter(|_| !is_total_final || token_cost.is_some_and(|it| it.is_money()));
            // Without a total, an estimated cost is never less than the hits that were counted provisionally.
            charge.hits = estimate
                .filter(|_| !is_total_final)
                .map_or(cost, |_| cost.max(charge.hits));
            if let Some(usage) = token_cost.filter(|_| estimate.is_some()) {
                let reported = observed.tokens_by_model(observed.tokens_so_far().unwrap_or_default());
                reservation.cap_at_burst(usage.hits_and_unpriced_model(&reported).0);
            }
            urgency = urgency.max(decider.limiter().settle(reservation, &mut [], |_, _| charge.hits));
            if let Some(counts) = rule.counts.shard(self.worker_index as usize) {
                counts.record_cost(charge.hits, estimate);
                // If the cost is estimated and the model name is unknown, do not also report an unpriced model. The estimate
                // was recorded above.
                if let Some(model) = unpriced.filter(|model| !model.is_empty() || estimate.is_none()) {
                    counts.unpriced(model);
                }
                if matches!(estimate, Some(Estimate::Missing | Estimate::Compressed)) {
                    counts.record_unreadable_cost();
                }
            }
        }
        if let Some(bills) = self.group_bills.take() {
            bills.set_costs(|billed| Some(self.charges.iter().find(|it| it.rule_index == billed.rule)?.hits));
        }
        drop(decider.start_gossip_flush(urgency));
    }

    /// Adds the settled usage and costs to the access log.
    pub(crate) fn add_to_access_log(&self, entry: &mut AccessEntry) {
        let Some(&(tokens, estimate)) = self.charged_tokens.as_deref() else {
            return;
        };
        let usage = LlmUsage {
            model: Some(self.scanner.observed().model()).filter(|model| !model.is_empty()),
            tokens,
            estimate_reason: estimate.map(Estimate::label),
        };
        let named =
            |charge: &RuleCharge| Some((self.metering.rule(charge.rule_index)?.name.clone(), charge.hits));
        entry.add_usage(usage, self.charges.iter().filter_map(named));
    }

    /// Holds the charges of a free call that has used `tokens` after all. If a limit has no room, they count only in usage
    /// reports.
    fn hold_free_charges(&mut self, tokens: LlmTokens) {
        let (decider, now) = (&self.metering.decider, wall_clock());
        let charges = std::mem::take(&mut self.free_charges);
        let billed = decider.limiter().billed_charges(&charges);
        for family in decider.limiter().rules().families(&charges) {
            let reservation = (tokens != LlmTokens::default()).then(|| {
                let decision = decider.count_shadow(family, &mut Slots::default(), now);
                decider.hold(family, &billed, &decision, now)
            });
            self.charges.push(RuleCharge {
                rule_index: family[0].rule,
                hits: 0,
                reservation,
            });
        }
    }

    fn tokens_to_charge(&self, ending: ExchangeEnd) -> (LlmTokens, Option<Estimate>) {
        let observed = self.scanner.observed();
        if let Some(tokens) = observed.reported_tokens(ending == ExchangeEnd::Complete) {
            return (tokens, None);
        }
        if observed.has_final_total(ending == ExchangeEnd::Complete)
            && let Some(tokens) = observed.split_total(self.prompt.borrow().tokens())
        {
            return (tokens, Some(Estimate::Missing));
        }
        let reason = match (ending, self.status) {
            _ if !self.free_charges.is_empty() && observed.text_bytes == 0 => {
                return (LlmTokens::default(), None);
            }
            // A model behind another proxy may still have run.
            (_, Some(status)) if TIMEOUT_STATUSES.contains(&status.as_u16()) => Estimate::Timeout,
            (_, Some(status)) if status.as_u16() >= 300 => return (LlmTokens::default(), None),
            // Providers do not bill an error without output, whatever its status.
            _ if observed.has_error && observed.text_bytes == 0 => return (LlmTokens::default(), None),
            _ if observed.has_error => Estimate::Aborted,
            (ExchangeEnd::ModelNotReached, _) => return (LlmTokens::default(), None),
            _ if self.is_response_compressed => Estimate::Compressed,
            (ExchangeEnd::Interrupted(reason), _) => reason,
            (ExchangeEnd::Complete, _) if observed.is_truncated() => Estimate::Aborted,
            (ExchangeEnd::Complete, _) => Estimate::Missing,
        };
        (
            observed.estimated_tokens(self.prompt.borrow().tokens()),
            Some(reason),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test asserts at most 850 bytes, which leaves room within 1 KiB for allocator rounding.
    #[test]
    fn a_meter_with_two_rules_takes_less_than_a_kibibyte() {
        let bytes = size_of::<ResponseCostMeter>() + 2 * size_of::<RuleCharge>();
        assert!(bytes <= 850, "{bytes}");
    }
}
