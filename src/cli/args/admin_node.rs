//! The flags that select the node whose admin API a command uses.

use std::fmt;

use clap::Args;
use weir_client::admin::AdminClient;

use crate::args::ratelimit;
use crate::environment::is_variable_set;

/// The default of `admin.listen`.
const DEFAULT_ADMIN_ADDRESS: &str = "127.0.0.1:8001";

/// The node through which a command queries or changes a running cluster.
#[derive(Clone, Args)]
pub struct AdminNode {
    /// Admin address of any node in the cluster.
    #[arg(
        long,
        global = true,
        help_heading = "Connection",
        env = "WEIR_ADMIN",
        value_name = "HOST:PORT",
        default_value = DEFAULT_ADMIN_ADDRESS
    )]
    pub admin: String,
    /// Bearer token for the admin API. Alternatively, name a file in `WEIR_ADMIN_TOKEN_FILE`.
    #[arg(
        long,
        alias = "admin-token",
        global = true,
        help_heading = "Connection",
        env = "WEIR_ADMIN_TOKEN",
        value_name = "TOKEN",
        hide_env_values = true
    )]
    pub token: Option<String>,
}

/// Omits the token.
impl fmt::Debug for AdminNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminNode")
            .field("admin", &self.admin)
            .finish_non_exhaustive()
    }
}

impl AdminNode {
    /// Returns a client for this node's admin API.
    ///
    /// # Errors
    /// The address or the token is invalid.
    pub(crate) fn client(&self) -> anyhow::Result<AdminClient> {
        AdminClient::new(self.address(), self.bearer_token()?.as_deref())
    }

    /// Returns the address of the admin API to use.
    ///
    /// If the address is the default and a local `weir ratelimit` is listening, returns that service's address in two cases:
    /// nothing listens on the default address, or the command runs in the service's container. In that container, port 8001 may
    /// belong to Envoy.
    pub(crate) fn address(&self) -> &str {
        let is_bound = |address: &str| {
            let probed = address.parse().map(weir_io::sockets::probe);
            matches!(probed, Ok(Err(error)) if error.kind() == std::io::ErrorKind::AddrInUse)
        };
        let is_service = self.admin == DEFAULT_ADMIN_ADDRESS
            && !is_variable_set("WEIR_ADMIN")
            && is_bound(ratelimit::ADMIN_ADDRESS)
            && (crate::ratelimit_detection::has_ratelimit_env(is_variable_set)
                || !is_bound(DEFAULT_ADMIN_ADDRESS));
        if is_service {
            ratelimit::ADMIN_ADDRESS
        } else {
            &self.admin
        }
    }

    /// Returns the token from the flag, its variable or `WEIR_ADMIN_TOKEN_FILE`.
    pub(crate) fn bearer_token(&self) -> anyhow::Result<Option<String>> {
        match self.token.clone().filter(|token| !token.is_empty()) {
            Some(token) => Ok(Some(token)),
            None => crate::environment::read_secret_file("WEIR_ADMIN_TOKEN"),
        }
    }
}
