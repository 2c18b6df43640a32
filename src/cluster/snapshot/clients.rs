//! The file next to a snapshot that holds the records of single clients. Versions that do not know it ignore it.
//!
//! ```text
//! "weir clients 1\n"
//! batches, each:   u32 length, u8 stream, records as in gossip
//! end:             u32 0, HMAC-SHA256 of all before
//! ```

use std::fs::{self, File};
use std::io::{self, BufReader, Read as _};

use weir_core::limit::{Limiter, UnixMillis};

use super::file::SignedFile;
use super::{SnapshotError, Store, format};

const CLIENTS: &str = ".clients";
const MAGIC: &[u8; 15] = b"weir clients 1\n";
/// Twice the size of the batches that are written.
const BATCH_BYTES_MAX: usize = 32 << 10;

impl Store {
    /// Replaces the file with the records of `limiter`. Without any, there is no file. Blocks.
    pub(super) fn write_clients(&self, limiter: &Limiter) -> io::Result<()> {
        let place = self.place.with_suffix(CLIENTS);
        let mut draft: Option<SignedFile> = None;
        limiter.clients().export(|stream, records| {
            let draft = match &mut draft {
                Some(draft) => draft,
                none => {
                    let draft = none.insert(place.create()?);
                    draft.put(MAGIC)?;
                    draft
                }
            };
            let length = u32::try_from(records.len() + 1).map_err(io::Error::other)?;
            [&length.to_le_bytes()[..], &[stream], records]
                .into_iter()
                .try_for_each(|bytes| draft.put(bytes))
        })?;
        match draft {
            Some(mut draft) => {
                draft.put(&0_u32.to_le_bytes())?;
                draft.commit()
            }
            None => match fs::remove_file(place.path()) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _ => Ok(()),
            },
        }
    }

    /// Merges the records in the file, if there is a valid one. Blocks.
    pub(crate) fn restore_clients(&self, limiter: &Limiter, now: UnixMillis) {
        self.load(CLIENTS, |file| read(file, limiter, now));
    }
}

fn read(file: File, limiter: &Limiter, now: UnixMillis) -> Result<(), SnapshotError> {
    let (mut file, mut magic) = (BufReader::new(file), [0; MAGIC.len()]);
    file.read_exact(&mut magic)?;
    if magic != *MAGIC {
        return Err(SnapshotError::Strange);
    }
    while let Some((stream, records)) = format::sized(&mut file, BATCH_BYTES_MAX)?.split_first() {
        if !limiter.clients().restore(*stream, records, now) {
            return Err(SnapshotError::Malformed("failed to decode a record"));
        }
    }
    Ok(())
}
