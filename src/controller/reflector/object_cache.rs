//! Stores the objects on disk, so that a node can start during an API server outage.
//!
//! An interrupted write never causes an incomplete file to be read. Only the file's owner can read it, because it contains
//! Secrets.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as URL_SAFE_NO_PAD;
use sha2::{Digest as _, Sha256};
use thiserror::Error;
use weir_kubernetes::{Kind, Manifest, Objects};

use super::source::normalize;

/// The prefix of the cache file's first line. The number is the format version. The prefix is followed by the checksum of the
/// rest of the file.
const FILE_HEADER_PREFIX: &str = "weir kubernetes objects 1 ";

/// The maximum file size. Reading a larger file would take longer than an API server outage lasts.
const CACHE_FILE_BYTES_MAX: u64 = 1 << 30;

/// The on-disk cache of the objects, identified by its path.
#[derive(Clone, Debug)]
pub(crate) struct ObjectCache(pub(crate) PathBuf);

/// The error from reading or writing the object cache.
#[derive(Debug, Error)]
pub(crate) enum CacheError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("not an object cache file, or unsupported format version")]
    UnknownFormat,
    #[error("object cache checksum mismatch")]
    ChecksumMismatch,
    #[error("malformed object cache: {0}")]
    Malformed(#[from] serde_json::Error),
    #[error("object cache exceeds 1 GiB")]
    TooLarge,
}

impl ObjectCache {
    /// Reads the cached objects. Returns `None` if the file does not exist.
    pub(crate) fn read(&self) -> Result<Option<Objects>, CacheError> {
        let metadata = match fs::metadata(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            metadata => metadata?,
        };
        if metadata.len() > CACHE_FILE_BYTES_MAX {
            return Err(CacheError::TooLarge);
        }
        let bytes = fs::read(&self.0)?;
        let end = memchr::memchr(b'\n', &bytes).ok_or(CacheError::UnknownFormat)?;
        let (head, body) = (&bytes[..end], &bytes[end + 1..]);
        let checksum = head.strip_prefix(FILE_HEADER_PREFIX.as_bytes());
        let checksum = checksum.ok_or(CacheError::UnknownFormat)?;
        if checksum != checksum_of(body).as_bytes() {
            return Err(CacheError::ChecksumMismatch);
        }
        let mut by_kind: BTreeMap<String, Vec<Manifest>> = serde_json::from_slice(body)?;
        let mut objects = Objects::default();
        for kind in Kind::ALL {
            let of_kind = by_kind.remove(kind.resource().kind).unwrap_or_default();
            let values = of_kind.iter().map(Manifest::to_value);
            for (name, object) in values.filter_map(|object| normalize(kind, object)) {
                objects.insert(kind, name, object);
            }
        }
        Ok(Some(objects))
    }

    /// Atomically replaces the cache with `objects`, after syncing them to disk.
    pub(crate) fn write(&self, objects: &Objects) -> Result<(), CacheError> {
        let by_kind = Kind::ALL.into_iter().map(|kind| {
            let objects: Vec<_> = objects.iter(kind).map(|(_, object)| object).collect();
            (kind.resource().kind, objects)
        });
        let body = serde_json::to_vec(&by_kind.collect::<BTreeMap<_, _>>())?;
        let head = format!("{FILE_HEADER_PREFIX}{}\n", checksum_of(&body));
        if (head.len() + body.len()) as u64 > CACHE_FILE_BYTES_MAX {
            return Err(CacheError::TooLarge);
        }
        let mut temp = self.0.clone().into_os_string();
        temp.push(".new");
        match fs::remove_file(&temp) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
        // Creating a new file ensures that no symbolic link is followed.
        let mut options = OpenOptions::new();
        let mut file = options.write(true).create_new(true).mode(0o600).open(&temp)?;
        file.write_all(head.as_bytes())?;
        file.write_all(&body)?;
        file.sync_all()?;
        fs::rename(&temp, &self.0)?;
        // Syncing the directory makes the rename durable.
        let folder = self.0.parent().filter(|folder| !folder.as_os_str().is_empty());
        File::open(folder.unwrap_or(Path::new(".")))?.sync_all()?;
        Ok(())
    }
}

/// Returns the SHA-256 of `bytes` in URL-safe Base64.
pub(crate) fn checksum_of(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use serde_json::json;

    use super::*;

    fn build_objects_at_version(version: &str) -> Objects {
        let mut objects = Objects::default();
        for kind in [Kind::HttpRoute, Kind::Secret, Kind::Namespace] {
            let object =
                json!({"metadata": {"name": "a", "resourceVersion": version}, "data": {"b": "c\nd"}});
            let (name, object) = normalize(kind, object).unwrap();
            objects.insert(kind, name, object);
        }
        objects
    }

    #[test]
    fn what_is_read_is_what_was_written_last() {
        let folder = tempfile::tempdir().unwrap();
        let copy = ObjectCache(folder.path().join("objects"));
        assert_eq!(copy.read().unwrap(), None);
        copy.write(&build_objects_at_version("1")).unwrap();
        // A temporary file from an interrupted write does not block the next write.
        fs::write(folder.path().join("objects.new"), "weir").unwrap();
        copy.write(&build_objects_at_version("2")).unwrap();
        assert_eq!(copy.read().unwrap(), Some(build_objects_at_version("2")));
        let mode = fs::metadata(&copy.0).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_file_that_is_not_whole_is_not_read() {
        let folder = tempfile::tempdir().unwrap();
        let copy = ObjectCache(folder.path().join("objects"));
        copy.write(&build_objects_at_version("1")).unwrap();
        let bytes = fs::read(&copy.0).unwrap();
        for end in [0, 10, bytes.len() / 2, bytes.len() - 1] {
            fs::write(&copy.0, &bytes[..end]).unwrap();
            assert!(copy.read().is_err(), "{end} bytes");
        }
        let mut changed = bytes.clone();
        *changed.last_mut().unwrap() ^= 1;
        fs::write(&copy.0, &changed).unwrap();
        assert!(matches!(copy.read(), Err(CacheError::ChecksumMismatch)));
        fs::write(&copy.0, [b"x", &bytes[..]].concat()).unwrap();
        assert!(matches!(copy.read(), Err(CacheError::UnknownFormat)));
        assert!(ObjectCache(folder.path().to_owned()).read().is_err());
        assert!(
            ObjectCache(folder.path().join("no/folder"))
                .write(&build_objects_at_version("1"))
                .is_err()
        );
    }
}
