//! `weir keygen`: generates gossip keys and consumer API keys.

use std::io::{self, Read as _, Write};

use anyhow::{Context as _, bail};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use weir_auth::{CREDENTIAL_BYTES_MAX, CredentialHash};
use weir_cluster::crypto::keyring::GossipKey;

use crate::args::{ApiKeyArgs, KeygenArgs, KeygenCommand};

/// Prints a new random key to standard output.
///
/// # Errors
/// Standard output cannot be written, or the key on standard input is invalid.
pub fn run(args: &KeygenArgs) -> anyhow::Result<()> {
    match &args.command {
        None => {
            let key = GossipKey::generate(&mut StdRng::from_os_rng());
            writeln!(io::stdout().lock(), "{}", key.to_base64())?;
            Ok(())
        }
        Some(KeygenCommand::ApiKey(args)) => print_api_key(args),
    }
}

/// Prints a new API key and, on the next line, its hash. With `--stdin`, prints only the hash of the given key.
fn print_api_key(args: &ApiKeyArgs) -> anyhow::Result<()> {
    let hash = |key: &str| match &args.user {
        Some(user) => CredentialHash::of_password(user, key),
        None => CredentialHash::of_key(key.as_bytes()),
    };
    let mut out = io::stdout().lock();
    if args.stdin {
        let mut key = String::new();
        let bytes_max = CREDENTIAL_BYTES_MAX as u64 + 2;
        let read = io::stdin().lock().take(bytes_max).read_to_string(&mut key);
        read.context("failed to read the key from standard input")?;
        let key = key.strip_suffix('\n').unwrap_or(&key);
        if !(1..=CREDENTIAL_BYTES_MAX).contains(&key.len()) || key.contains('\n') {
            bail!("invalid key on standard input: expected one line of 1 to {CREDENTIAL_BYTES_MAX} bytes");
        }
        writeln!(out, "{}", hash(key))?;
        return Ok(());
    }
    // 24 bytes give 192 random bits, and encode to base64 without padding.
    let key = URL_SAFE_NO_PAD.encode(StdRng::from_os_rng().random::<[u8; 24]>());
    writeln!(out, "{key}\n{}", hash(&key))?;
    Ok(())
}
