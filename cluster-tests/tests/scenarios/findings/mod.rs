//! Every finding of `weir status` clears when an operator does what its remedy says, and nothing else.
//!
//! - `membership`, `burst_protection`, `configuration`, `capacity`, `proxy`, `service`: tables of causes. Each row is a test.
//! - `coverage`: the causes that other tests cover or that no test can provoke, and the check that no code is missing.

/// Defines the table `CASES`, and a test for each row. The tests after `slow:` need the feature `slow`.
macro_rules! cases {
    ({ $($name:ident: $case:expr,)* } slow: { $($slow_name:ident: $slow_case:expr,)* }) => {
        pub(super) const CASES: &[Case] = &[$($case,)* $($slow_case,)*];

        $(#[tokio::test]
        async fn $name() {
            $case.run().await;
        })*

        #[cfg(feature = "slow")]
        mod slow {
            use super::*;

            $(#[tokio::test]
            async fn $slow_name() {
                $slow_case.run().await;
            })*
        }
    };
}

mod burst_protection;
mod capacity;
mod configuration;
mod coverage;
mod membership;
mod proxy;
mod service;

const A: &[usize] = &[0];
const B: &[usize] = &[1];
const BOTH: &[usize] = &[0, 1];
/// The seconds for which a finding about an event lingers.
const FIVE_MINUTES: i64 = 300;
