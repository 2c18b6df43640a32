//! `weir ratelimit`: a replacement for the envoyproxy/ratelimit container.

use std::process::ExitCode;

use anyhow::Context as _;
use weir_gateway::{ExplicitSettings, run_ratelimit};
use weir_ratelimit_service::standalone::{Environment, Standalone};

use super::run::exit_code;
use crate::args::RatelimitArgs;
use crate::log::{print_startup_error, start_log};

/// Runs the service until a signal stops it.
pub(crate) fn run(args: &RatelimitArgs) -> anyhow::Result<ExitCode> {
    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let environment = match Environment::new(variables) {
        Ok(environment) => environment,
        Err(errors) => {
            errors.iter().for_each(print_startup_error);
            return Ok(ExitCode::FAILURE);
        }
    };
    let config = match args.load(&environment) {
        Ok(config) => config,
        Err(errors) => {
            print_startup_error(errors);
            return Ok(ExitCode::FAILURE);
        }
    };
    let _flush = start_log(&config.log)?;
    if !environment.ignored.is_empty() {
        let variables = environment.ignored.join(", ");
        weir_telemetry::log::warn!(
            variables,
            "ignoring environment variables that do not apply to Weir"
        );
    }
    let mut placement = ExplicitSettings::default();
    placement.keeps_admin = args.has_flag("--admin");
    placement.keeps_gossip = args.has_flag("--gossip");
    placement.keeps_cluster_id = args.has_flag("--cluster-id");
    placement.accepts_unencrypted = args.has_flag("--insecure-gossip") && config.cluster.insecure_gossip;
    placement.peer_service.clone_from(&args.peer_dns_name);
    let service = Standalone::new(environment).context("failed to set up TLS")?;
    run_ratelimit(service, config, &placement).map(exit_code)
}
