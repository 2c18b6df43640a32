//! The TLS connector of one version of an upstream, and whether a reload must replace it.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

use arc_swap::ArcSwapOption;
use weir_config::{UpstreamConfig, UpstreamProtocol};

use crate::transport::tls::{
    ClientIdentity, ClientTls, ClientTlsOptions, ServerTrust, SystemRoots, TlsError,
};

/// The connector for `https` targets, once it is loaded.
#[derive(Default)]
pub(super) struct TlsConnectorSlot {
    connector: ArcSwapOption<ClientTls>,
    /// Whether open connections may have been made with files that have changed since.
    has_been_replaced: AtomicBool,
}

impl TlsConnectorSlot {
    pub(super) fn get(&self) -> Option<Arc<ClientTls>> {
        self.connector.load_full()
    }

    /// Loads the TLS files of `config`, if it has `https` targets, and returns whether they changed. Blocks.
    ///
    /// # Errors
    /// A file is unreadable or invalid, or the system has no CA certificates. The previous connector stays active.
    pub(super) fn load(&self, config: &UpstreamConfig) -> Result<bool, TlsError> {
        let Some(options) = options(config) else {
            return Ok(false);
        };
        let known = self.connector.load();
        let loaded = ClientTls::load_if_changed(&options, known.as_deref())?;
        let Some(loaded) = loaded else { return Ok(false) };
        self.has_been_replaced.fetch_or(known.is_some(), SeqCst);
        self.connector.store(Some(Arc::new(loaded)));
        Ok(true)
    }

    /// Returns the slot for a reload from `previous` to `config`, and whether the open connections are still trusted. Blocks.
    ///
    /// # Errors
    /// Those of [`Self::load`].
    pub(super) fn reconfigured(
        &self,
        previous: &UpstreamConfig,
        config: &UpstreamConfig,
        system_roots: &SystemRoots,
    ) -> Result<(Self, bool), TlsError> {
        let Some(options) = options(config) else {
            return Ok((Self::default(), true));
        };
        let known = self.get();
        let reusable = known.as_ref().filter(|known| {
            (&previous.tls, &previous.subject_alt_names) == (&config.tls, &config.subject_alt_names)
                && previous.protocol == config.protocol
                && !self.has_been_replaced.load(SeqCst)
                && !known.has_outdated(system_roots)
        });
        let loaded = ClientTls::load_if_changed(&options, reusable.map(Arc::as_ref))?;
        let is_trusted = loaded.is_none() || known.is_none();
        let next = Self {
            connector: loaded.map(Arc::new).or(known).into(),
            has_been_replaced: AtomicBool::new(false),
        };
        Ok((next, is_trusted))
    }
}

/// Returns the TLS settings of `config`, if it has `https` targets.
fn options(config: &UpstreamConfig) -> Option<ClientTlsOptions<'_>> {
    let tls = &config.tls;
    let trust = match (&tls.ca_file, tls.insecure_accept_any_certificate) {
        (_, true) => ServerTrust::Insecure,
        (Some(file), false) => ServerTrust::CaFile(file),
        (None, false) => ServerTrust::System,
    };
    let identity = tls.certificate.as_ref().zip(tls.key.as_ref());
    config
        .targets
        .iter()
        .any(|target| target.tls)
        .then(|| ClientTlsOptions {
            trust,
            subject_alt_names: &config.subject_alt_names,
            identity: identity.map(|(cert_path, key_path)| ClientIdentity { cert_path, key_path }),
            offers_http2: config.protocol != UpstreamProtocol::Http1,
        })
}
