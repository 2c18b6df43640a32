//! Tests that the event loop reads its socket, and completes the flushes that requests wait for.

use std::net::{SocketAddr, UdpSocket};
use std::task::{Context, Waker};

use weir_core::bounded::{HandoffRecord, RosterConfig, RosterRecord};
use weir_core::decide::{Charge, Limiter, Outcome};
use weir_core::gossip::ReplicationConfig;
use weir_core::membership::ModeVersion;
use weir_core::replica::Generation;
use weir_core::{GossipSendThresholds, Hits, KeyHash, Rule, SyncMode};

use super::*;
use crate::crypto::seal::DatagramCipher;
use crate::membership::task::MembershipCommand;
use crate::transport::socket::BoundSocket;

const DATAGRAM_BYTES: usize = 1_200;

fn replica(name: &str) -> ReplicaId {
    ReplicaId {
        node: name.parse().unwrap(),
        generation: Generation(1),
    }
}

fn limiter(mode: SyncMode) -> Arc<Limiter> {
    let rule = Rule::new("all", ["5/year".parse().unwrap()]);
    let significance = GossipSendThresholds {
        alpha_permille: 200,
        epsilon_permille: 0,
    };
    Arc::new(Limiter::new(vec![rule], mode, significance, 65_536))
}

/// A test fixture with a driver that has either one live peer or none. The peer is a plain UDP socket.
struct Harness {
    driver: Driver,
    limiter: Arc<Limiter>,
    flusher: Flusher,
    address: SocketAddr,
    // The channel ends that keep the driver's channels open.
    _inbox: mpsc::Receiver<InboxMessage>,
    _view: watch::Sender<Arc<ClusterView>>,
    _commands: mpsc::Sender<DriverCommand>,
    _ready: watch::Receiver<bool>,
    _mode: watch::Sender<ModeVersion>,
    membership: mpsc::Receiver<MembershipCommand>,
}

impl Harness {
    fn new(peer: Option<SocketAddr>, mode: SyncMode) -> Self {
        let limiter = limiter(mode);
        let flusher = Flusher::default();
        let bound = BoundSocket::bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = bound.address;
        let envelope = Arc::new(ArcSwap::from_pointee(DatagramCipher::open_to_all("test")));
        let transport = Arc::new(Transport::new(bound, envelope, DATAGRAM_BYTES).unwrap());
        let (inbox, _inbox) = mpsc::channel(1);
        let (_view, view) = watch::channel(Arc::default());
        _view.send_replace(Arc::new(ClusterView {
            peers: peer.into_iter().map(|peer| (replica("b"), peer)).collect(),
            replicas: 2,
            ..ClusterView::default()
        }));
        let (_commands, commands) = mpsc::channel(1);
        let (ready, _ready) = watch::channel(false);
        let counters = Arc::clone(limiter.counters());
        let (_mode, mode) = watch::channel(ModeVersion::configured(limiter.mode()));
        let (to_membership, membership) = mpsc::channel(8);
        let roster = RosterConfig {
            skew: Duration::from_millis(1),
            min_roster: 1,
            listen: Duration::ZERO,
            strict_start: false,
            retire_on_restart: false,
            forget_after: None,
        };
        let shares = Arc::new(weir_core::bounded::ShareTable::new(replica("a")));
        let escrow = EscrowDriver::new(
            (replica("a"), Arc::clone(&shares)),
            roster,
            Duration::ZERO,
            Arc::clone(&limiter),
            mode,
            to_membership.clone(),
            false,
        );
        let mut replication = Replication::new(replica("a"), counters, ReplicationConfig::default(), 1);
        replication.set_bounded(shares);
        let driver = Driver {
            escrow,
            client_sync_driver: ClientSyncDriver::new(
                &replica("a"),
                Arc::clone(&limiter),
                1_000,
                Arc::default(),
                mpsc::channel(1).0,
            ),
            replication,
            receiver: Receiver::new(Arc::clone(&transport), &replica("a")),
            sender: Sender::new(Arc::clone(&transport)),
            transport,
            membership_inbox: inbox,
            membership_commands: to_membership,
            view,
            discovery: watch::channel(Arc::default()).1,
            starts_in_bounded_mode: false,
            commands,
            flusher: flusher.clone(),
            pending_flush_ticket: None,
            blocked_frame: None,
            clock: Clock::start(),
            readiness: Readiness::new(Duration::ZERO),
            ready,
            status: Arc::default(),
            lease_health: Arc::default(),
            awaited_addresses: Arc::default(),
            next_status_at: Duration::ZERO,
            leave_reply: None,
            postponed_frames: VecDeque::new(),
        };
        Self {
            driver,
            limiter,
            flusher,
            address,
            _inbox,
            _view,
            _commands,
            _ready,
            _mode,
            membership,
        }
    }

    /// Counts one hit for each of `keys` clients. All of these counts are urgent.
    fn record_hits_for_keys(&self, keys: u32) {
        let wall = self.driver.clock.now().wall;
        for key in 1..=keys {
            let charge = Charge {
                rule: 0,
                key: KeyHash(u128::from(key) << 64 | u128::from(key)),
                hits: Hits::ONE,
            };
            let decision = self.limiter.check(&[charge], wall);
            assert_eq!(
                (decision.outcome, decision.due.is_due()),
                (Outcome::Admitted, true)
            );
        }
    }

    fn datagrams_sent(&self) -> u64 {
        self.driver.transport.counters().snapshot().datagrams_sent
    }
}

fn is_pending(future: std::pin::Pin<&mut impl Future>) -> bool {
    future.poll(&mut Context::from_waker(Waker::noop())).is_pending()
}

#[tokio::test]
async fn a_flush_ends_when_the_last_datagram_that_was_due_has_left_and_not_before() {
    let peer = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut harness = Harness::new(Some(peer.local_addr().unwrap()), SyncMode::Gossip);
    // Record more counts than one iteration of the event loop can send.
    harness.record_hits_for_keys(40_000);
    let mut flushed = std::pin::pin!(harness.flusher.request());
    let mut turns = 0;
    let deadline = harness.driver.clock.monotonic() + Duration::from_secs(60);
    while is_pending(flushed.as_mut()) {
        assert!(
            harness.driver.clock.monotonic() < deadline,
            "the flush does not end"
        );
        harness.driver.poll();
        turns += 1;
    }
    assert!(turns > 1 && harness.datagrams_sent() > SEND_BATCH_MAX as u64);
    assert_eq!(harness.driver.replication.stats().rows_released, 40_000);
    assert!(
        harness.driver.replication.poll_transmit().is_none(),
        "nothing is left"
    );
}

#[tokio::test]
async fn a_founder_has_its_share_and_publishes_its_roster_after_one_turn() {
    let mut harness = Harness::new(None, SyncMode::Bounded);
    let charge = Charge {
        rule: 0,
        key: KeyHash(7 << 64 | 7),
        hits: Hits::ONE,
    };
    let check = |harness: &Harness| harness.limiter.check(&[charge], harness.driver.clock.now().wall);
    // Before the first iteration, the node has no tokens. The row that this check creates must receive the share that the node
    // takes later.
    assert!(!check(&harness).short.is_empty());
    harness.driver.poll();
    let outcomes: Vec<_> = (0..6).map(|_| check(&harness).outcome).collect();
    assert_eq!(outcomes[4], Outcome::Admitted);
    assert_eq!(outcomes[5], Outcome::Denied { window: 0 });
    let Ok(MembershipCommand::PublishAttribute("roster", text)) = harness.membership.try_recv() else {
        panic!("the roster was not published first")
    };
    let record = RosterRecord::from_text(&text).unwrap();
    assert!(record.active && record.members.contains_key(&replica("a")));
    let Ok(MembershipCommand::PublishAttribute("estate", text)) = harness.membership.try_recv() else {
        panic!("the estate was not published")
    };
    assert_eq!(HandoffRecord::from_text(&text).unwrap().will, None);
    harness.driver.poll();
    assert!(
        harness.membership.try_recv().is_err(),
        "nothing new is to be said"
    );
}

#[tokio::test]
async fn a_loop_that_never_waits_still_reads_its_socket() {
    let mut harness = Harness::new(None, SyncMode::Gossip);
    let peer = UdpSocket::bind("127.0.0.1:0").unwrap();
    for sent in 1..=3 {
        peer.send_to(b"datagram", harness.address).unwrap();
        let deadline = harness.driver.clock.monotonic() + Duration::from_secs(10);
        while harness.driver.transport.counters().snapshot().datagrams_received < sent {
            assert!(
                harness.driver.clock.monotonic() < deadline,
                "datagram {sent} was not read"
            );
            // Without an `await`, the runtime never learns that the socket is readable.
            harness.driver.poll();
        }
    }
}

#[tokio::test]
async fn small_frames_overtake_bulk_frames_only_on_a_starting_node() {
    // A starting node handles the small frame, and one bulk frame at the end of the batch.
    for (is_ready, handled_in_first_batch) in [(false, 2), (true, RECEIVE_BATCH_MAX as u64)] {
        let [mut node, mut peer] = [(); 2].map(|()| Harness::new(None, SyncMode::Gossip));
        if is_ready {
            node.driver.poll();
        }
        assert_eq!(node.driver.readiness.is_ready(), is_ready);
        for _ in 1..RECEIVE_BATCH_MAX {
            peer.driver.sender.send_frame(&[node.address], &[0; 1_000]);
        }
        // The peer's own copy arrives after all frames for the node.
        peer.driver
            .sender
            .send_frame(&[node.address, peer.address], &[0; 100]);
        peer.driver.receiver.readable().await;
        // The frames are invalid, so each is refused when it is handled.
        assert!(node.driver.receive_datagram_batch());
        assert_eq!(
            node.driver.replication.stats().frames_refused,
            handled_in_first_batch
        );
        while node.driver.receive_datagram_batch() {}
        assert_eq!(
            node.driver.replication.stats().frames_refused,
            RECEIVE_BATCH_MAX as u64
        );
    }
}
