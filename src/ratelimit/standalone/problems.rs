//! Conditions that need an operator's attention. Each appears in the log, in `weir status` and in a metric.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use weir_io::log::{info, truncated, warn};

/// A condition of this replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Problem {
    /// Calls fail until a configuration is loaded.
    NoConfiguration,
    /// Another replica encrypts gossip with a different key.
    GossipKeyDiffers,
    /// Another replica answers discovery, but not gossip.
    PeerUnreachable,
    /// Replicas share no secret.
    GossipUnencrypted,
    /// The xDS stream is down.
    XdsDisconnected,
    /// Files changed, but only a swap of the root directory reloads them.
    ChangeIgnored,
    /// Configuration files have keys at a level where they do nothing.
    IneffectiveKeys,
    /// Changed certificate files cannot be used.
    CertificateRefused,
}

impl Problem {
    /// Returns the stable name in metrics and in `weir status`.
    #[must_use]
    pub fn code(self) -> &'static str {
        match self {
            Self::NoConfiguration => "no-configuration",
            Self::GossipKeyDiffers => "gossip-key-differs",
            Self::PeerUnreachable => "peer-unreachable",
            Self::GossipUnencrypted => "gossip-unencrypted",
            Self::XdsDisconnected => "xds-disconnected",
            Self::ChangeIgnored => "change-ignored",
            Self::IneffectiveKeys => "ineffective-keys",
            Self::CertificateRefused => "certificate-refused",
        }
    }

    /// Returns whether limits are not enforced as written right now.
    #[must_use]
    pub fn is_urgent(self) -> bool {
        matches!(
            self,
            Self::NoConfiguration | Self::GossipKeyDiffers | Self::PeerUnreachable
        )
    }

    /// Returns the effect and the remedy.
    #[must_use]
    pub fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::NoConfiguration => (
                "no rate limit configuration is loaded, so every call fails and Envoy admits requests by default",
                "check the log for configuration and xDS errors",
            ),
            Self::GossipKeyDiffers => (
                "another replica has a different gossip key or cluster ID and counts separately",
                "give all replicas the same TLS key, or set WEIR_GOSSIP_KEY; after a certificate renewal, this \
                 clears within a few minutes",
            ),
            Self::PeerUnreachable => (
                "another replica answers discovery but not gossip, and counts separately",
                "allow UDP 7946 between the replicas, and give each its own WEIR_NODE_ID and the same WEIR_CLUSTER_ID",
            ),
            Self::GossipUnencrypted => (
                "gossip is not encrypted, so anyone who can reach its UDP port can read and forge counters",
                "set WEIR_GOSSIP_KEY to the output of `weir keygen` on all replicas, or accept the risk with \
                 WEIR_INSECURE_GOSSIP=true",
            ),
            Self::XdsDisconnected => (
                "the xDS server is unreachable, so configuration changes do not arrive",
                "check the server, CONFIG_GRPC_XDS_SERVER_URL and the TLS settings",
            ),
            Self::ChangeIgnored => (
                "configuration files changed but were not reloaded",
                "swap the RUNTIME_ROOT link, or set RUNTIME_WATCH_ROOT=false to reload on every change",
            ),
            Self::IneffectiveKeys => ("parts of the configuration are ignored", "move or remove them"),
            Self::CertificateRefused => (
                "certificate reload failed; the previous certificate is still active",
                "fix the files; they are reloaded without a restart",
            ),
        }
    }
}

/// The current problems, each with its details.
#[derive(Debug, Default)]
pub struct Problems(Mutex<BTreeMap<Problem, String>>);

impl Problems {
    /// Raises `problem` with `detail`, or clears it. Logs only changes.
    pub fn set(&self, problem: Problem, detail: Option<String>) {
        let (effect, remedy) = problem.texts();
        match detail {
            Some(detail) => {
                let former = self.lock().insert(problem, truncated(&detail).to_owned());
                if former.as_deref() != Some(truncated(&detail)) {
                    warn!(%detail, remedy, "{effect}");
                }
            }
            None if self.lock().remove(&problem).is_some() => {
                info!(problem = problem.code(), "problem resolved");
            }
            None => {}
        }
    }

    /// Returns the current problems.
    #[must_use]
    pub fn current(&self) -> BTreeMap<Problem, String> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Problem, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
