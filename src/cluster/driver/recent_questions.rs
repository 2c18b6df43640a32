//! Remembers the latest survey questions of peers, so that a repeated question causes no second scan. Does no I/O.

use std::collections::VecDeque;
use std::time::Duration;

/// The most questions to remember: more than can be queued. Their replies take at most 2 MB.
const QUESTIONS_MAX: usize = 32;

/// The questions that are being answered or were answered recently, oldest first.
pub(super) struct RecentQuestions<Id> {
    questions: VecDeque<Question<Id>>,
    ttl: Duration,
}

struct Question<Id> {
    id: Id,
    expires_at: Duration,
    reply: Option<Vec<u8>>,
}

impl<Id: PartialEq> RecentQuestions<Id> {
    pub(super) fn new(ttl: Duration) -> Self {
        let questions = VecDeque::new();
        Self { questions, ttl }
    }

    /// Returns the reply to send again, if the question has one. For a new question, calls `enqueue`, which returns whether
    /// it will be answered.
    pub(super) fn handle(
        &mut self,
        id: Id,
        now: Duration,
        enqueue: impl FnOnce() -> bool,
    ) -> Option<Vec<u8>> {
        self.questions.retain(|question| now < question.expires_at);
        if let Some(known) = self.questions.iter().find(|question| question.id == id) {
            return known.reply.clone();
        }
        if enqueue() {
            if self.questions.len() == QUESTIONS_MAX {
                self.questions.pop_front();
            }
            self.questions.push_back(Question {
                id,
                expires_at: now + self.ttl,
                reply: None,
            });
        }
        None
    }

    pub(super) fn record_reply(&mut self, id: &Id, reply: &[u8]) {
        if let Some(question) = self.questions.iter_mut().find(|question| question.id == *id) {
            question.reply = Some(reply.to_vec());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(3);

    /// Returns whether the question causes work, and the reply that is sent again.
    fn ask(recent: &mut RecentQuestions<usize>, id: usize, now: Duration) -> (bool, Option<Vec<u8>>) {
        let mut is_enqueued = false;
        let reply = recent.handle(id, now, || {
            is_enqueued = true;
            true
        });
        (is_enqueued, reply)
    }

    #[test]
    fn a_repeated_question_is_answered_once_and_its_reply_is_sent_again() {
        let mut recent = RecentQuestions::new(TTL);
        assert_eq!(ask(&mut recent, 1, Duration::ZERO), (true, None));
        assert_eq!(ask(&mut recent, 1, TTL / 4), (false, None));
        recent.record_reply(&1, b"a");
        assert_eq!(ask(&mut recent, 2, TTL / 2), (true, None));
        assert_eq!(ask(&mut recent, 1, TTL / 2), (false, Some(b"a".to_vec())));
        assert_eq!(ask(&mut recent, 1, TTL), (true, None));
    }

    #[test]
    fn a_question_that_was_dropped_or_displaced_is_new_again() {
        let mut recent = RecentQuestions::new(TTL);
        assert_eq!(recent.handle(0, TTL, || false), None);
        assert!((0..=QUESTIONS_MAX).all(|id| ask(&mut recent, id, TTL).0));
        assert!(!ask(&mut recent, 1, TTL).0);
        assert!(ask(&mut recent, 0, TTL).0);
    }
}
