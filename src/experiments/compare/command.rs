//! Runs `weir compare`: measures each mode in turn, restores the mode of a running cluster, and prints the result.

use std::fs;
use std::io::{self, Write as _};

use anyhow::Context as _;
use weir_client::sync_mode;

use crate::compare::args::CompareArgs;
use crate::compare::measurement::{self, ContestantResult};
use crate::compare::progress::ProgressLine;
use crate::compare::report;
use crate::compare::report::summary::Comparison;
use crate::compare::validation::{check, contestants, ineffective_flags};
use crate::local_cluster::interruption;

/// Compares, and prints the result. All processes that it started are gone when this returns.
///
/// # Errors
/// The flags ask for what cannot be; a node, a request or a fault did not do what it should; what clients saw and what
/// the upstream received differ; or it was interrupted.
pub async fn run(args: &CompareArgs) -> anyhow::Result<()> {
    check(args)?;
    let ((modes, omitted), token) = (contestants(args)?, args.token());
    for reason in omitted
        .into_iter()
        .chain(ineffective_flags(args).map(str::to_owned))
    {
        writeln!(io::stderr(), "weir: {reason}")?;
    }
    let former = match &args.admin {
        Some(admin) => Some((admin, sync_mode::in_force(admin, token.as_deref()).await?)),
        None => None,
    };
    let progress = ProgressLine::new(modes.len(), args.duration);
    let comparing = async {
        let mut runs: Vec<ContestantResult> = Vec::new();
        for contestant in modes {
            let run = measurement::run(contestant, args, &progress).await;
            runs.push(run.with_context(|| format!("failed to measure {contestant}"))?);
        }
        Ok(runs)
    };
    let runs = tokio::select! {
        runs = comparing => runs,
        interrupted = interruption() => Err(interrupted),
    };
    progress.finish();
    if let Some((admin, former)) = former {
        let back = sync_mode::switch(admin, token.as_deref(), former).await;
        back.with_context(|| {
            format!("failed to switch the cluster back to {former} mode: run `weir mode {former}`")
        })?;
    }
    let comparison = Comparison::new(args, runs?);
    let text = if args.json {
        serde_json::to_string(&comparison)?
    } else {
        comparison.table().to_string()
    };
    writeln!(io::stdout(), "{text}")?;
    // Last, so that a disk which is full by now costs nothing else.
    if let Some(path) = &args.report {
        fs::write(path, report::html::html(&comparison)?)
            .with_context(|| format!("failed to write {}", path.display()))?;
    }
    Ok(())
}
