//! The responses that clients saw and the requests that the upstream received, by window.

use std::collections::BTreeMap;

use super::rules::Subject;

/// A window of one client.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// By which rule.
    pub subject: Subject,
    /// Whose.
    pub client: String,
    /// The start of the window, as the node said it, in Unix milliseconds.
    pub window: u64,
}

/// A request that reached the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Admission {
    /// When it did, in Unix milliseconds.
    pub arrived: u64,
    /// When the client sent it.
    pub sent: u64,
    /// Through which node.
    pub node: usize,
}

/// What was seen since the last look.
#[derive(Debug, Default)]
pub struct Ledger {
    windows: BTreeMap<Place, Vec<Admission>>,
    /// Requests that were denied.
    pub denied: u64,
    /// Requests that got no answer, or one that says neither yes nor no.
    pub failed: u64,
    /// Requests that reached the upstream and got no answer, of which nobody knows the window.
    pub unplaced: u64,
    /// What can not be, whatever goes wrong.
    pub absurd: Vec<String>,
}

impl Ledger {
    /// Notes a request that reached the upstream and was counted in `place`.
    pub fn admit(&mut self, place: Place, admission: Admission) {
        self.windows.entry(place).or_default().push(admission);
    }

    /// Notes a request that reached the upstream through a node that did not live to say in which window it was counted.
    /// Nobody needs to be told, if no other has begun meanwhile.
    pub fn admit_unanswered(&mut self, subject: Subject, client: &str, admission: Admission) {
        let window = subject.window(admission.sent);
        if window == subject.window(admission.arrived) {
            let client = client.to_owned();
            self.admit(
                Place {
                    subject,
                    client,
                    window,
                },
                admission,
            );
        } else {
            self.unplaced += 1;
        }
    }

    /// Takes out the windows that are over at `now`, and all of which is known, in order of their admissions. Those of
    /// [`Subject::Quota`] are over when their client is.
    pub fn close(&mut self, now: u64) -> Vec<(Place, Vec<Admission>)> {
        let is_over =
            |place: &Place| place.subject == Subject::Quota || place.window + place.subject.length() <= now;
        let (closed, open) = std::mem::take(&mut self.windows)
            .into_iter()
            .partition::<BTreeMap<_, _>, _>(|(place, _)| is_over(place));
        self.windows = open;
        let sorted = |(place, mut admissions): (Place, Vec<Admission>)| {
            admissions.sort_unstable();
            (place, admissions)
        };
        closed.into_iter().map(sorted).collect()
    }

    /// How many requests of `client` were admitted that are not taken out yet.
    #[must_use]
    pub fn admitted(&self, subject: Subject, client: &str) -> usize {
        let of_client = |place: &Place| place.subject == subject && place.client == client;
        let windows = self.windows.iter().filter(|(place, _)| of_client(place));
        windows.map(|(_, admissions)| admissions.len()).sum()
    }
}
