//! The state of the lookups of one target name.

use super::dns_answers::DnsAnswers;
use super::dns_schedule::LookupSchedule;

/// The answers and the schedule of one name. They outlive reloads, which therefore lose no answer, and repeat only the lookups
/// of names without an address.
#[derive(Clone, Debug, Default)]
pub(crate) struct DnsState {
    pub(crate) answers: DnsAnswers,
    pub(super) schedule: LookupSchedule,
}
