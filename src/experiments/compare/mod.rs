//! `weir compare`: the sync modes under the same traffic, judged by what an upstream received.
//!
//! For each mode it starts an upstream and N nodes as children of itself, or drives a cluster that runs already. It sends
//! the same requests at the same times from the start of a window on, breaks what it is told to, and says what was
//! admitted, what the limit costs, and what the nodes told each other.

pub(crate) mod args;
mod command;
mod fault;
mod gossip_traffic;
mod load_generator;
mod measurement;
mod plan;
mod probes;
mod progress;
mod relay;
mod report;
mod statistics;
mod testbed;
mod validation;

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use crate::local_cluster::signals::interruption;
use anyhow::{Context as _, ensure};
use args::{CompareArgs, in_flight_max, refill_time};
pub use command::run;
use measurement::ContestantResult;
use progress::ProgressLine;
use report::summary::Comparison;
use validation::{DEFAULT_MODES, check, contestants, ineffective_flags};
use weir_client::sync_mode;
use weir_core::limit::{LimitKind, SyncMode, WindowLimit};
use weir_sim::exact;

pub use self::fault::Fault;
pub use self::plan::{Contestant, Pattern};

pub use self::args::CompareArgs;

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(flags: &[&str]) -> anyhow::Result<()> {
        check(&CompareArgs::of(flags))
    }

    #[test]
    fn a_page_that_cannot_be_written_is_refused_before_the_run_and_one_that_exists_stays() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
        checked(&["--report", &at("missing/page.html")]).unwrap_err();
        checked(&["--report", &at("")]).unwrap_err();
        checked(&["--report", &at("page.html")]).unwrap();
        assert!(
            !directory.path().join("page.html").exists(),
            "nothing was compared yet"
        );
        fs::write(at("page.html"), "the last one").unwrap();
        checked(&["--report", &at("page.html")]).unwrap();
        assert_eq!(fs::read_to_string(at("page.html")).unwrap(), "the last one");
    }

    #[test]
    fn bounded_mode_is_omitted_by_default_and_refused_on_request() {
        assert_eq!(contestants(&CompareArgs::of(&[])).unwrap().0, DEFAULT_MODES);
        for limit in ["10/hour burst 50", "20 concurrent"] {
            checked(&["--limit", limit]).unwrap();
            let (modes, omitted) = contestants(&CompareArgs::of(&["--limit", limit])).unwrap();
            assert_eq!(modes, DEFAULT_MODES[..2]);
            assert!(omitted[0].contains("partition"), "{omitted:?}");
            let asked = CompareArgs::of(&["--limit", limit, "--modes", "gossip,bounded"]);
            let error = contestants(&asked).unwrap_err().to_string();
            assert!(error.contains("remove `bounded` from --modes"), "{error}");
        }
    }

    #[test]
    fn flags_without_an_effect_cause_a_warning() {
        for (ineffective, remedy) in [
            ("--target http://127.0.0.1:1 --modes local", "--admin 127.0.0.1:2"),
            ("--seed 7", "--pattern zipf"),
            ("--seed 7", "--fault loss:5%"),
            ("--fault partition:1s..2s --modes local", "--modes gossip"),
        ] {
            let count =
                |flags: &str| ineffective_flags(&CompareArgs::of(&Vec::from_iter(flags.split(' ')))).count();
            assert_eq!(
                [count(ineffective), count(&format!("{ineffective} {remedy}"))],
                [1, 0],
                "{ineffective}"
            );
        }
    }

    #[test]
    fn limits_that_cannot_be_measured_are_refused_with_the_remedy() {
        for (limit, flags, part) in [
            ("queue 5 for 1s", "", "not a limit by itself"),
            ("ban 1m after 5/second", "", "not a limit by itself"),
            ("5/second", "--upstream-delay 1s", "has no effect"),
            (
                "5/second burst 9",
                "--modes redis --redis 127.0.0.1:1",
                "only in windows",
            ),
            ("5 concurrent", "--target http://127.0.0.1:1", "omit --target"),
            (
                "5/minute burst 6",
                "--target http://127.0.0.1:1",
                "within a minute",
            ),
            ("200 concurrent", "--rate 2000", "in flight (600)"),
        ] {
            let flags: Vec<_> = ["--limit", limit]
                .into_iter()
                .chain(flags.split_whitespace())
                .collect();
            let error = checked(&flags).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn clients_that_would_share_a_limit_are_refused_and_one_alone_is_not() {
        for by in ["consumer", "method", "credential+route", "all"] {
            checked(&["--limit-by", by, "--clients", "2"]).expect_err(by);
            checked(&["--limit-by", by]).expect(by);
        }
        checked(&["--limit-by", "consumer+cookie:id", "--clients", "2"]).unwrap();
    }
}
