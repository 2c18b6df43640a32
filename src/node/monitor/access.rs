//! Compares the access rules of this node's routes with those of its peers.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use weir_cluster::ClusterError;
use weir_config::AccessDigest;

use super::Monitor;
use crate::peers::{Incarnation, incarnation};

impl Monitor {
    /// Sets the digest of the active routes, and publishes it.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    pub async fn set_access_digest(&self, digest: AccessDigest) -> Result<(), ClusterError> {
        let text = digest.to_text();
        *self.access_digest.lock().unwrap_or_else(PoisonError::into_inner) = digest;
        self.cluster.set_access_digest(text).await
    }

    /// Returns the peers on which a route has other access rules, each with those routes.
    pub(super) fn access_mismatches(&self) -> BTreeMap<Incarnation, Vec<String>> {
        let own = self.access_digest.lock().unwrap_or_else(PoisonError::into_inner);
        let own_text = own.to_text();
        let published = self.cluster.access_digests().into_iter();
        let others = published.filter(|(replica, text)| *replica != self.replica && *text != own_text);
        let routes = others
            .map(|(replica, text)| (incarnation(&replica), Vec::from_iter(own.differing_routes(&text))));
        routes.filter(|(_, routes)| !routes.is_empty()).collect()
    }
}
