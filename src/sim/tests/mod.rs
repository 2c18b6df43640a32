//! The limiter and its replication in simulated clusters. `differential` checks generated scenarios against the fault table.

mod algorithms;
mod bounded;
mod bounded_restarts;
mod bursts;
mod capacity;
mod changes;
mod costs;
mod floods;
mod leaving_bounded_mode;
mod levels;
mod logins;
mod pools;
mod repairs;
mod schedules;
mod sharing;
mod sliding;
mod starts;
mod time;

/// Returns the number of seeds to run. This is `all` if `WEIR_ALL_SEEDS` is set, as in `.ci/run`, and a tenth of `all`
/// otherwise.
pub(crate) fn seed_count(all: u64) -> u64 {
    match std::env::var_os("WEIR_ALL_SEEDS") {
        Some(_) => all,
        None => all.div_ceil(10),
    }
}

/// Returns the number in the variable `name`, or `default` if it is not set.
fn env_number_or(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| {
        value
            .parse()
            .unwrap_or_else(|_| panic!("{name} must be a number"))
    })
}
