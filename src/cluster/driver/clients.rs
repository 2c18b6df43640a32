//! Runs [`ClientSync`] on the gossip thread, and matches the answers of a survey (a question to all live peers) to their
//! question.
//!
//! A survey with an empty question is a barrier, which waits for the counts of the peers. Each peer answers with its log
//! versions. The answer is complete once this node has received those versions.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use weir_core::Now;
use weir_core::clients::{ClientSync, PeerReply, SurveyMessage, SurveyQuery, SyncContext, SyncPeer};
use weir_core::decide::Limiter;
use weir_core::gossip::Replication;
use weir_core::gossip::codec::{self, Body, Digest, DigestEntry, Frame};
use weir_core::membership::{ClusterView, Member};
use weir_core::replica::ReplicaId;

use super::recent_questions::RecentQuestions;
use crate::membership::observations::SharedObservations;
use crate::transport::socket::Sender;

/// The interval for resending an unanswered survey question.
const SURVEY_RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The time that a survey waits for a peer that does not answer.
const SURVEY_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The maximum number of queued survey questions from peers. Further ones are dropped, and the peers resend them.
pub(crate) const QUEUED_QUERIES_MAX: usize = 16;

/// The result of a survey for one live peer.
#[derive(Clone, Debug)]
pub enum SurveyReply {
    /// The peer answered.
    Answered(PeerReply),
    /// The peer did not answer in time.
    TimedOut,
    /// The peer's version supports neither surveys nor per-client records.
    Unsupported,
}

/// The replies of all live peers.
pub type SurveyReplies = Vec<(ReplicaId, SurveyReply)>;

/// A survey question received from a peer.
#[derive(Debug)]
pub struct PeerQuery {
    /// The question.
    pub question: SurveyQuery,
    peer: SyncPeer,
    id: u64,
}

struct Survey {
    encoded_question: Vec<u8>,
    pending_peers: Vec<(ReplicaId, SyncPeer)>,
    /// The peers that have answered a barrier (a survey that waits for their counts), each with the log versions that this node
    /// has yet to receive.
    pending_barriers: Vec<(ReplicaId, Digest)>,
    replies: SurveyReplies,
    retry_at: Duration,
    deadline: Duration,
    result_sender: oneshot::Sender<SurveyReplies>,
}

/// Replicates per-client records, and tracks the surveys in progress.
pub(crate) struct ClientSyncDriver {
    pub(crate) client_sync: ClientSync,
    view: Arc<ClusterView>,
    observations: SharedObservations,
    surveys: HashMap<u64, Survey>,
    last_survey_id: u64,
    peer_queries: mpsc::Sender<PeerQuery>,
    recent_questions: RecentQuestions<(SyncPeer, u64)>,
}

impl ClientSyncDriver {
    pub(crate) fn new(
        me: &ReplicaId,
        limiter: Arc<Limiter>,
        message_bytes: usize,
        observations: SharedObservations,
        queries: mpsc::Sender<PeerQuery>,
    ) -> Self {
        Self {
            client_sync: ClientSync::new(me, limiter, message_bytes),
            view: Arc::default(),
            observations,
            surveys: HashMap::new(),
            last_survey_id: 0,
            peer_queries: queries,
            recent_questions: RecentQuestions::new(2 * SURVEY_TIMEOUT),
        }
    }

    pub(crate) fn handle_cluster_view(&mut self, view: Arc<ClusterView>, now: Now) {
        let peers = view.members.iter().filter(|member| member.is_staying_peer());
        let peers =
            peers.filter(|member| !self.observations.load().legacy_replicas.contains(&member.replica));
        let ring = peers.map(|member| SyncPeer::new(&member.replica, member.address));
        self.client_sync.set_peers(ring.collect(), now);
        // A process that has a successor will not answer. Waiting for it would delay the use of the other replies.
        let is_replaced = |(asked, _): &mut (ReplicaId, SyncPeer)| {
            let mut live = view.peers.iter();
            live.any(|(peer, _)| peer.node == asked.node && peer != asked)
        };
        for survey in self.surveys.values_mut() {
            let replaced = survey.pending_peers.extract_if(.., is_replaced);
            let replies = replaced.map(|(replica, _)| (replica, SurveyReply::TimedOut));
            survey.replies.extend(replies);
        }
        self.view = view;
    }

    pub(crate) fn handle_message(
        &mut self,
        from: SocketAddr,
        bytes: &[u8],
        replication: &mut Replication,
        now: Now,
    ) {
        let Some(message) = self.client_sync.handle_message(from, bytes, now) else {
            return;
        };
        let (peer, id, bytes) = (message.peer, message.id, message.bytes);
        if !message.is_reply && bytes.is_empty() {
            if let Some(versions) = replication.push_all_counts(now) {
                let frame = Frame {
                    sender: replication.me().clone(),
                    sent_at: now.wall,
                    body: Body::Digest(versions),
                };
                self.send_reply(peer, id, codec::encode(&frame));
            }
        } else if !message.is_reply {
            let enqueue = || {
                let query = SurveyQuery::decode(&bytes).map(|question| PeerQuery { question, peer, id });
                query.is_some_and(|query| self.peer_queries.try_send(query).is_ok())
            };
            if let Some(reply) = self.recent_questions.handle((peer, id), now.monotonic, enqueue) {
                self.send_reply(peer, id, reply);
            }
        } else if let Some(survey) = self.surveys.get_mut(&id)
            && let Some(at) = survey.pending_peers.iter().position(|it| peer.is_replica(&it.0))
        {
            if survey.encoded_question.is_empty() {
                if let Ok(Body::Digest(versions)) = codec::decode(&bytes).map(|frame| frame.body) {
                    let replica = survey.pending_peers.swap_remove(at).0;
                    survey.pending_barriers.push((replica, versions));
                }
            } else if let Some(answer) = PeerReply::decode(&bytes) {
                let replica = survey.pending_peers.swap_remove(at).0;
                survey.replies.push((replica, SurveyReply::Answered(answer)));
            }
        }
    }

    /// Completes each pending barrier reply once `replication` has received the log versions that the peer listed in it.
    pub(crate) fn complete_caught_up_barriers(&mut self, replication: &Replication) {
        let is_held = |it: &DigestEntry| replication.held(&it.log) >= it.confirmed;
        for survey in self.surveys.values_mut() {
            let barriers = &mut survey.pending_barriers;
            let held = barriers.extract_if(.., |(_, versions)| versions.entries.iter().all(is_held));
            let replies = held.map(|(replica, _)| (replica, SurveyReply::Answered(PeerReply::default())));
            survey.replies.extend(replies);
        }
    }

    /// Starts a survey of all live peers.
    pub(crate) fn start_survey(&mut self, question: Vec<u8>, done: oneshot::Sender<SurveyReplies>, now: Now) {
        let (mut waiting, mut replies) = (Vec::new(), Vec::new());
        // A peer that is leaving can still have unsent counts.
        let is_target = |it: &&Member| it.is_staying_peer() || question.is_empty() && it.live && !it.is_self;
        for member in self.view.members.iter().filter(is_target) {
            let replica = member.replica.clone();
            if self.observations.load().legacy_replicas.contains(&replica) {
                replies.push((replica, SurveyReply::Unsupported));
            } else {
                waiting.push((replica, SyncPeer::new(&member.replica, member.address)));
            }
        }
        let survey = Survey {
            encoded_question: question,
            pending_peers: waiting,
            pending_barriers: Vec::new(),
            replies,
            retry_at: now.monotonic,
            deadline: now.monotonic + SURVEY_TIMEOUT,
            result_sender: done,
        };
        self.last_survey_id += 1;
        self.surveys.insert(self.last_survey_id, survey);
    }

    pub(crate) fn send_answer(&mut self, query: &PeerQuery, bytes: Vec<u8>) {
        self.recent_questions
            .record_reply(&(query.peer, query.id), &bytes);
        self.send_reply(query.peer, query.id, bytes);
    }

    fn send_reply(&mut self, peer: SyncPeer, id: u64, bytes: Vec<u8>) {
        self.client_sync.send_survey(SurveyMessage {
            peer,
            id,
            is_reply: true,
            bytes,
        });
    }

    /// Sends the pending records and survey messages. Returns whether more are pending.
    pub(crate) fn poll(&mut self, sender: &mut Sender, context: SyncContext, now: Now) -> bool {
        if !self.surveys.is_empty() {
            self.poll_surveys(now.monotonic);
        }
        let has_more = self.client_sync.poll(context, now);
        while let Some((to, message)) = self.client_sync.poll_transmit() {
            sender.send_message(to, &message);
        }
        has_more
    }

    fn poll_surveys(&mut self, now: Duration) {
        let is_over = |_: &u64, it: &mut Survey| {
            it.pending_peers.is_empty() && it.pending_barriers.is_empty() || now >= it.deadline
        };
        for (_, mut survey) in self.surveys.extract_if(is_over) {
            let silent = survey.pending_peers.into_iter().map(|(replica, _)| replica);
            let silent = silent.chain(survey.pending_barriers.into_iter().map(|(replica, _)| replica));
            let timed_out = silent.map(|replica| (replica, SurveyReply::TimedOut));
            survey.replies.extend(timed_out);
            let _ = survey.result_sender.send(survey.replies);
        }
        for (id, survey) in self.surveys.iter_mut().filter(|(_, it)| it.retry_at <= now) {
            survey.retry_at = now + SURVEY_RETRY_INTERVAL;
            for (_, peer) in &survey.pending_peers {
                self.client_sync.send_survey(SurveyMessage {
                    peer: *peer,
                    id: *id,
                    is_reply: false,
                    bytes: survey.encoded_question.clone(),
                });
            }
        }
    }
}
