//! The problems that only `weir ratelimit` can have, and their remedies. Does no I/O.

use serde::{Deserialize, Serialize};

/// A problem of a replica of `weir ratelimit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ServiceProblem {
    /// Calls fail until a configuration is loaded.
    NoConfiguration,
    /// Another replica encrypts gossip with a different key.
    GossipKeyDiffers,
    /// Another replica answers discovery, but not gossip.
    PeerUnreachable,
    /// Gossip is unencrypted, because the replicas share no secret.
    GossipUnencrypted,
    /// The xDS stream is down.
    XdsDisconnected,
    /// Configuration files changed but were not reloaded, because only a swap of the root directory triggers a reload.
    ChangeIgnored,
    /// Configuration files have keys at a nesting level where they have no effect.
    IneffectiveKeys,
    /// Changed certificate files cannot be used.
    CertificateRefused,
}

impl ServiceProblem {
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

    /// Returns whether this problem currently prevents limits from being enforced as configured.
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
                "gossip is not encrypted, so anyone who can reach its UDP port can change limits, and read and forge counters",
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
            Self::IneffectiveKeys => (
                "parts of the configuration are ignored",
                "correct the files or the directory layout",
            ),
            Self::CertificateRefused => (
                "certificate reload failed; the previous certificate is still active",
                "fix the files; they are reloaded without a restart",
            ),
        }
    }
}
