//! The faults of `--fault`: their syntax, validation and timing. Does no I/O.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use weir_core::RuleError;

/// A fault to inject. Times are relative to the start of the run.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    /// A network partition between the two halves of the nodes, during this interval.
    Partition(Range<Duration>),
    /// A node is killed without a graceful shutdown.
    Kill {
        /// The node's position, starting at 1.
        node: u16,
        /// The time of the kill.
        at: Duration,
    },
    /// This percentage of the datagrams between nodes is dropped throughout the run.
    Loss(f64),
}

/// Returns the reason if `faults` cannot be injected in a run of `duration` with `nodes` nodes.
pub(crate) fn find_validation_error(faults: &[Fault], nodes: u16, duration: Duration) -> Option<String> {
    let mut killed = BTreeSet::new();
    for fault in faults {
        if let Some(problem) = fault.find_validation_error(nodes, duration) {
            return Some(problem);
        }
        if let Fault::Kill { node, .. } = fault
            && !killed.insert(node)
        {
            return Some(format!("fault `{fault}` targets a node that is already killed"));
        }
    }
    let has_survivor = killed.len() < usize::from(nodes);
    (!has_survivor).then(|| "the faults kill every node; at least one must keep running".to_owned())
}

/// Returns the partition intervals in order, with overlapping or adjacent ones merged.
pub(crate) fn partition_intervals(faults: &[Fault]) -> Vec<Range<Duration>> {
    let all = faults.iter().filter_map(|fault| match fault {
        Fault::Partition(times) => Some(times.clone()),
        _ => None,
    });
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|times| times.start);
    let mut merged: Vec<Range<Duration>> = Vec::new();
    for times in all {
        match merged.last_mut() {
            Some(last) if times.start <= last.end => last.end = last.end.max(times.end),
            _ => merged.push(times),
        }
    }
    merged
}

/// Returns the fraction of datagrams that is dropped, treating the loss faults as independent.
pub(crate) fn loss_rate(faults: &[Fault]) -> f64 {
    let delivered = faults.iter().map(|fault| match fault {
        Fault::Loss(percent) => 1.0 - percent / 100.0,
        _ => 1.0,
    });
    1.0 - delivered.product::<f64>()
}

impl Fault {
    /// Returns the reason if this fault cannot be injected, regardless of other faults.
    fn find_validation_error(&self, nodes: u16, duration: Duration) -> Option<String> {
        match self {
            Self::Partition(_) | Self::Loss(_) if nodes < 2 => {
                Some(format!("fault `{self}` requires at least two nodes"))
            }
            Self::Partition(times) if times.end > duration => Some(format!(
                "fault `{self}` ends after the run, which lasts {duration:?}; increase --duration"
            )),
            Self::Kill { node, .. } if *node > nodes => Some(format!(
                "fault `{self}` targets a node that does not exist: the cluster has {nodes}"
            )),
            Self::Kill { .. } if nodes < 2 => Some(format!(
                "fault `{self}` would kill the only node; increase --nodes"
            )),
            Self::Kill { at, .. } if *at >= duration => Some(format!(
                "fault `{self}` occurs after the run, which lasts {duration:?}; increase --duration"
            )),
            _ => None,
        }
    }
}

impl FromStr for Fault {
    type Err = RuleError;
    fn from_str(text: &str) -> Result<Self, RuleError> {
        parse_fault(text).ok_or_else(|| {
            RuleError(format!(
                "invalid fault `{text}`: expected a value such as `partition:0s..4s`, `kill:1@200ms` or `loss:10%`"
            ))
        })
    }
}

fn parse_fault(text: &str) -> Option<Fault> {
    let time = |text: &str| humantime::parse_duration(text).ok();
    match text.split_once(':')? {
        ("partition", times) => {
            let (from, to) = times.split_once("..")?;
            let times = time(from)?..time(to)?;
            (times.start < times.end).then_some(Fault::Partition(times))
        }
        ("kill", rest) => {
            let (node, at) = rest.split_once('@')?;
            let node = node.parse().ok().filter(|node| *node > 0)?;
            Some(Fault::Kill { node, at: time(at)? })
        }
        ("loss", share) => {
            let percent = share.strip_suffix('%')?.parse::<f64>().ok()?;
            (percent > 0.0 && percent < 100.0).then_some(Fault::Loss(percent))
        }
        _ => None,
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = crate::args::format_duration_argument;
        match self {
            Self::Partition(times) => write!(f, "partition:{}..{}", time(times.start), time(times.end)),
            Self::Kill { node, at } => write!(f, "kill:{node}@{}", time(*at)),
            Self::Loss(percent) => write!(f, "loss:{percent}%"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_read_back_from_their_text_and_nonsense_is_refused() {
        for text in [
            "partition:2s..4s",
            "partition:1s500ms..2s",
            "kill:1@3s",
            "loss:10%",
            "loss:7%",
            "loss:0.5%",
        ] {
            assert_eq!(text.parse::<Fault>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "partition",
            "partition:4s..2s",
            "partition:2s",
            "kill:0@3s",
            "kill:1",
            "loss:0%",
            "loss:100%",
            "loss:10",
            "loss:NaN%",
            "flood:1s",
        ] {
            text.parse::<Fault>().expect_err(text);
        }
    }

    fn parse_faults(texts: &str) -> Vec<Fault> {
        texts.split(',').map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn faults_that_cannot_happen_are_named() {
        let objects = |texts: &str, nodes| {
            find_validation_error(&parse_faults(texts), nodes, Duration::from_secs(10)).is_some()
        };
        assert!(!objects("partition:2s..10s", 2) && objects("partition:2s..11s", 2));
        assert!(!objects("kill:2@9s", 2) && objects("kill:3@9s", 2) && objects("kill:1@10s", 2));
        assert!(objects("kill:1@1s", 1) && objects("loss:1%", 1));
        // Each kill is valid alone, but killing the same node twice is not.
        assert!(!objects("kill:1@1s,kill:2@2s", 3) && objects("kill:1@1s,kill:1@2s", 3));
        assert!(objects("kill:1@1s,kill:2@2s", 2));
    }

    #[test]
    fn partitions_that_overlap_end_with_the_last_of_them() {
        let merged = partition_intervals(&parse_faults(
            "partition:5s..6s,partition:1s..4s,loss:1%,partition:1s..2s,partition:4s..5s",
        ));
        let seconds = |from, to| Duration::from_secs(from)..Duration::from_secs(to);
        assert_eq!(merged, [seconds(1, 6)]);
        let apart = partition_intervals(&parse_faults("partition:3s..4s,partition:1s..2s"));
        assert_eq!(apart, [seconds(1, 2), seconds(3, 4)]);
    }

    #[test]
    fn losses_add_up_as_chances_do() {
        assert!((loss_rate(&parse_faults("loss:50%,loss:20%,kill:1@1s")) - 0.6).abs() < 1e-9);
        assert!(loss_rate(&[]).abs() < f64::EPSILON);
    }
}
