//! Loads the configured gossip keys, and reloads the key file when it changes.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use weir_config::ClusterConfig;
use weir_telemetry::log::{info, warn};

use super::keyring::Keyring;
use super::seal::DatagramCipher;
use crate::ClusterError;

/// The interval for reading the key file. Comparing contents detects a swapped symlink of a mounted secret, and does not depend
/// on the resolution of timestamps.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum size of a key file, enough for eight keys with long comments.
const FILE_BYTES_MAX: u64 = 16 << 10;

/// Reads the keyring that `config` names; `None` if it names none. A file is preferred, since it can
/// change while the node runs.
pub(crate) fn load(config: &ClusterConfig) -> Result<Option<Keyring>, ClusterError> {
    if let Some(path) = &config.key_file {
        let text = read(path).map_err(|source| ClusterError::KeyFile {
            path: path.clone(),
            source,
        })?;
        return parse(&text, &path.display().to_string()).map(Some);
    }
    let text = config.key.as_deref();
    text.map(|text| parse(text, "the gossip key")).transpose()
}

/// Checks that the gossip keys in `config` can be loaded. Blocks.
///
/// # Errors
/// [`ClusterError::KeyFile`] and [`ClusterError::Keyring`].
pub fn check_keys(config: &ClusterConfig) -> Result<(), ClusterError> {
    load(config).map(drop)
}

fn parse(text: &str, origin: &str) -> Result<Keyring, ClusterError> {
    Keyring::parse(text).map_err(|source| ClusterError::Keyring {
        origin: origin.to_owned(),
        source,
    })
}

fn read(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    let file = std::fs::File::open(path)?;
    file.take(FILE_BYTES_MAX).read_to_string(&mut text)?;
    Ok(text)
}

/// Polls the key file `path`, and activates the keyring when it changes. If the file cannot be read or parsed, the current keys
/// stay active and each new error is logged once.
pub(crate) async fn watch_file(
    path: PathBuf,
    cluster_id: String,
    mut keyring: Keyring,
    envelope: Arc<ArcSwap<DatagramCipher>>,
) {
    let mut last_error = None;
    let mut interval = tokio::time::interval(POLL_INTERVAL);
    loop {
        interval.tick().await;
        match reload_keyring(&path).await {
            Ok(new) => {
                last_error = None;
                if new != keyring {
                    let next = DatagramCipher::sealed(&new, &cluster_id);
                    info!(
                        keys = new.keys().len(),
                        sealing = next.key_id(),
                        "gossip keyring reloaded"
                    );
                    envelope.store(Arc::new(next));
                    keyring = new;
                }
            }
            Err(error) => {
                if last_error.as_ref() != Some(&error) {
                    warn!(path = %path.display(), %error, "failed to reload the gossip keyring; keeping the current keys");
                    last_error = Some(error);
                }
            }
        }
    }
}

async fn reload_keyring(path: &Path) -> Result<Keyring, String> {
    let path = path.to_owned();
    let text = async { tokio::task::spawn_blocking(move || read(&path)).await? };
    let text = text.await.map_err(|error| error.to_string())?;
    Keyring::parse(&text).map_err(|error| error.to_string())
}
