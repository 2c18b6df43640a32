//! Runs [`ClientSync`] on the gossip thread, and matches the answers of a survey to their question.
//!
//! An empty question is a barrier. A peer answers it with its log versions, and the answer counts once this node holds them.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use weir_core::Now;
use weir_core::clients::{Answer, ClientSync, Endpoint, Question, SurveyMessage, SyncContext};
use weir_core::decide::Limiter;
use weir_core::gossip::Replication;
use weir_core::gossip::codec::{self, Body, Digest, DigestEntry, Frame};
use weir_core::membership::{Member, View};
use weir_core::replica::ReplicaId;

use crate::membership::task::OlderReplicas;
use crate::transport::socket::Sender;

/// An unanswered question is repeated at this interval.
const REPEAT_AFTER: Duration = Duration::from_millis(250);
/// An operator waits this long for a peer that does not answer.
const SURVEY_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The most questions of peers that wait for an answer. Peers repeat the rest.
pub(crate) const INQUIRIES_MAX: usize = 16;

/// The result of a survey for one live peer.
#[derive(Clone, Debug)]
pub enum Reply {
    /// It answered.
    Answered(Answer),
    /// It did not answer in time.
    Silent,
    /// Its version knows no surveys and no records of single clients.
    Unsupported,
}

/// The replies of all live peers.
pub type Replies = Vec<(ReplicaId, Reply)>;

/// A question of a peer.
#[derive(Debug)]
pub struct Inquiry {
    /// The question.
    pub question: Question,
    peer: Endpoint,
    id: u64,
}

struct Survey {
    question: Vec<u8>,
    waiting: Vec<(ReplicaId, Endpoint)>,
    /// The answers to a barrier whose versions this node does not hold yet.
    lacking: Vec<(ReplicaId, Digest)>,
    replies: Replies,
    repeat_at: Duration,
    deadline: Duration,
    done: oneshot::Sender<Replies>,
}

/// See the module.
pub(crate) struct ClientDriver {
    pub(crate) sync: ClientSync,
    view: Arc<View>,
    older: OlderReplicas,
    surveys: HashMap<u64, Survey>,
    last_id: u64,
    inquiries: mpsc::Sender<Inquiry>,
}

impl ClientDriver {
    pub(crate) fn new(
        me: &ReplicaId,
        limiter: Arc<Limiter>,
        message_bytes: usize,
        older: OlderReplicas,
        inquiries: mpsc::Sender<Inquiry>,
    ) -> Self {
        Self {
            sync: ClientSync::new(me, limiter, message_bytes),
            view: Arc::default(),
            older,
            surveys: HashMap::new(),
            last_id: 0,
            inquiries,
        }
    }

    pub(crate) fn handle_view(&mut self, view: Arc<View>, now: Now) {
        let peers = view.members.iter().filter(|member| member.is_staying_peer());
        let peers = peers.filter(|member| !self.older.load().contains(&member.replica));
        let ring = peers.map(|member| Endpoint::new(&member.replica, member.address));
        self.sync.set_peers(ring.collect(), now);
        self.view = view;
    }

    pub(crate) fn handle_message(
        &mut self,
        from: SocketAddr,
        bytes: &[u8],
        replication: &mut Replication,
        now: Now,
    ) {
        let Some(SurveyMessage {
            peer,
            id,
            is_answer,
            bytes,
        }) = self.sync.handle_message(from, bytes, now)
        else {
            return;
        };
        if !is_answer && bytes.is_empty() {
            if let Some(versions) = replication.push_all(now) {
                let frame = Frame {
                    sender: replication.me().clone(),
                    sent_at: now.wall,
                    body: Body::Digest(versions),
                };
                let question = Question::default();
                self.answer(&Inquiry { question, peer, id }, codec::encode(&frame));
            }
        } else if !is_answer {
            if let Some(question) = Question::decode(&bytes) {
                let _ = self.inquiries.try_send(Inquiry { question, peer, id });
            }
        } else if let Some(survey) = self.surveys.get_mut(&id)
            && let Some(at) = survey.waiting.iter().position(|(replica, _)| peer.is(replica))
        {
            if survey.question.is_empty() {
                if let Ok(Body::Digest(versions)) = codec::decode(&bytes).map(|frame| frame.body) {
                    survey.lacking.push((survey.waiting.swap_remove(at).0, versions));
                }
            } else if let Some(answer) = Answer::decode(&bytes) {
                survey
                    .replies
                    .push((survey.waiting.swap_remove(at).0, Reply::Answered(answer)));
            }
        }
    }

    /// Accepts the answers to barriers whose versions `replication` now holds.
    pub(crate) fn check_barriers(&mut self, replication: &Replication) {
        let is_held = |it: &DigestEntry| replication.held(&it.log) >= it.confirmed;
        for survey in self.surveys.values_mut() {
            let held = survey
                .lacking
                .extract_if(.., |(_, versions)| versions.entries.iter().all(is_held));
            survey
                .replies
                .extend(held.map(|(replica, _)| (replica, Reply::Answered(Answer::default()))));
        }
    }

    /// Starts a survey of all live peers.
    pub(crate) fn ask(&mut self, question: Vec<u8>, done: oneshot::Sender<Replies>, now: Now) {
        let (mut waiting, mut replies) = (Vec::new(), Vec::new());
        // A peer that is leaving can still have unsent counts.
        let is_asked = |it: &&Member| it.is_staying_peer() || question.is_empty() && it.live && !it.is_self;
        for member in self.view.members.iter().filter(is_asked) {
            let replica = member.replica.clone();
            if self.older.load().contains(&replica) {
                replies.push((replica, Reply::Unsupported));
            } else {
                waiting.push((replica, Endpoint::new(&member.replica, member.address)));
            }
        }
        let survey = Survey {
            question,
            waiting,
            lacking: Vec::new(),
            replies,
            repeat_at: now.monotonic,
            deadline: now.monotonic + SURVEY_TIMEOUT,
            done,
        };
        self.last_id += 1;
        self.surveys.insert(self.last_id, survey);
    }

    pub(crate) fn answer(&mut self, inquiry: &Inquiry, bytes: Vec<u8>) {
        self.sync.send_survey(SurveyMessage {
            peer: inquiry.peer,
            id: inquiry.id,
            is_answer: true,
            bytes,
        });
    }

    /// Sends what is due. Returns whether more is.
    pub(crate) async fn turn(&mut self, sender: &mut Sender, context: SyncContext, now: Now) -> bool {
        if !self.surveys.is_empty() {
            self.continue_surveys(now.monotonic);
        }
        let has_more = self.sync.poll(context, now);
        while let Some((to, message)) = self.sync.poll_transmit() {
            sender.send_message(to, &message).await;
        }
        has_more
    }

    fn continue_surveys(&mut self, now: Duration) {
        let is_over =
            |_: &u64, it: &mut Survey| it.waiting.is_empty() && it.lacking.is_empty() || now >= it.deadline;
        for (_, mut survey) in self.surveys.extract_if(is_over) {
            let silent = survey.waiting.into_iter().map(|(replica, _)| replica);
            let silent = silent.chain(survey.lacking.into_iter().map(|(replica, _)| replica));
            survey
                .replies
                .extend(silent.map(|replica| (replica, Reply::Silent)));
            let _ = survey.done.send(survey.replies);
        }
        for (id, survey) in self
            .surveys
            .iter_mut()
            .filter(|(_, survey)| survey.repeat_at <= now)
        {
            survey.repeat_at = now + REPEAT_AFTER;
            for (_, peer) in &survey.waiting {
                self.sync.send_survey(SurveyMessage {
                    peer: *peer,
                    id: *id,
                    is_answer: false,
                    bytes: survey.question.clone(),
                });
            }
        }
    }
}
