//! Checks that programs written against a released `weir` or `weir-embed` keep working.
//!
//! `pins.rs` is generated from the releases, and compiles only while each of their fields, variants, signatures and trait
//! implementations is unchanged. If it stops compiling, do not edit it: keep the released form in `src/compat`.

mod behavior;
mod exports;

#[rustfmt::skip]
#[expect(dead_code, deprecated, unused_variables, clippy::all, clippy::needless_pass_by_value, reason = "generated, and never run")]
mod pins;

/// Types that appear in released signatures but have no public path. Update a path here when its type moves.
mod unnamed {
    pub(crate) use {io as telemetry, ratelimit as ratelimit_service, settings as config, weir_sim as sim};
    pub(crate) use {weir_config::document as settings, weir_ratelimit_service::standalone as ratelimit};

    pub(crate) mod experiments {
        pub(crate) use weir_sim::TrafficStats as Traffic;
    }

    pub(crate) mod cluster {
        pub(crate) use weir_cluster::snapshot::{SnapshotDraft, SnapshotDraft as Draft};
    }

    pub(crate) mod core {
        pub(crate) use weir_core::membership::{
            ClusterView, ClusterView as View, ParseModeError, ParseModeError as ModeError,
        };
        pub(crate) use weir_core::table::CounterTable;
    }

    pub(crate) mod node {
        pub(crate) use weir_node::{CompletedWaits, CompletedWaits as EndedWaits, WaitCounts};
    }

    pub(crate) mod io {
        pub(crate) use weir_telemetry::metrics::{LabelNames as Labels, *};
        pub(crate) use weir_telemetry::problem::Finding;
    }

    pub(crate) mod kubernetes {
        pub(crate) use weir::gateway::ManifestOptions as Options;
        pub(crate) use weir_kubernetes::{ReservedConfigNames as ReservedNames, *};
    }
}

/// Requires that a future can be spawned on a multi-threaded runtime.
fn send<F: Future + Send>(future: F) -> F {
    future
}
