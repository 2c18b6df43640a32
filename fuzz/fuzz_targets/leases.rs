//! Lease frames: arbitrary messages of two live peers, between local requests and timeouts. Nothing may overflow or
//! panic, and a peer must accept every frame that the node sends.
#![no_main]

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use weir_core::decide::{Charge, Limiter, WaitLimits};
use weir_core::gossip::codec::FRAME_VERSION_LEASES;
use weir_core::gossip::{Replication, ReplicationConfig};
use weir_core::replica::{Generation, ReplicaId};
use weir_core::{GossipSendThresholds, Hits, KeyHash, Now, Rule, SyncMode, UnixMillis};

const NAMES: [u8; 3] = *b"abc";
/// The start 0 and the length 1,000 as variable-length integers.
const WINDOW: [u8; 4] = [0, 251, 0xe8, 0x03];

fn start(me: u8) -> (Limiter, Replication) {
    let replica = |name: u8| ReplicaId {
        node: char::from(name)
            .to_string()
            .parse()
            .expect("a letter is a node id"),
        generation: Generation(1),
    };
    let rule = Rule::new("r", ["100/second".parse().expect("a valid limit")]);
    let limiter = Limiter::new(vec![rule], SyncMode::Gossip, GossipSendThresholds::default(), 64);
    let mut core = Replication::new(
        replica(me),
        Arc::clone(limiter.counters()),
        ReplicationConfig::default(),
        1,
    );
    core.set_frame_version(FRAME_VERSION_LEASES);
    core.set_confirmation_patience(WaitLimits::CAP);
    let peer = |name: u8| {
        (
            replica(name),
            SocketAddr::from((Ipv4Addr::LOCALHOST, name.into())),
        )
    };
    let peers: Vec<_> = NAMES.into_iter().filter(|name| *name != me).map(peer).collect();
    core.handle_membership(
        &peers,
        Now {
            monotonic: Duration::ZERO,
            wall: UnixMillis(0),
        },
    );
    (limiter, core)
}

fuzz_target!(|steps: Vec<(u8, bool, Vec<u8>, Vec<u8>)>| {
    let ((limiter, mut core), (_, mut peer)) = (start(NAMES[1]), start(NAMES[0]));
    let rule = limiter.rules()[0].id(limiter.rules()[0].windows[0].period);
    let mut now = Now {
        monotonic: Duration::ZERO,
        wall: UnixMillis(0),
    };
    for (millis, is_oldest, message, mut padding) in steps {
        // It has the condition, the layout and the refunds. A length up to 250 takes one byte.
        padding.truncate(250);
        now.monotonic += Duration::from_millis(millis.into());
        // No timestamps and one message, about the row that the requests count in.
        let sender = NAMES[if is_oldest { 0 } else { 2 }];
        let header = [FRAME_VERSION_LEASES, 1, sender, 1, 0, 0, 0, 1];
        let frame = [
            &header[..],
            &rule.0.to_le_bytes(),
            &WINDOW,
            &[0; 16],
            &message,
            &[padding.len() as u8],
            &padding,
        ]
        .concat();
        let _ = core.handle_datagram(&frame, now);
        let charge = Charge {
            rule: 0,
            key: KeyHash(0),
            hits: Hits::ONE,
        };
        limiter.want(
            &limiter
                .check_with(&[charge], limiter.counters().lead(), now.wall)
                .short,
        );
        core.handle_timeout(now);
        while let Some(transmit) = core.poll_transmit() {
            peer.handle_datagram(&transmit.payload, now)
                .expect("a node sends valid frames");
        }
        while peer.poll_transmit().is_some() {}
    }
});
