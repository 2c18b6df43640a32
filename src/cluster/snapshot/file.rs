//! Writes a file under a temporary name and renames it, so that a crash at any moment leaves a complete one.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, BufWriter, Seek as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use ring::hmac;
use weir_config::Config;
use weir_core::gossip::codec::DeltaRow;
use weir_core::replica::NodeId;

use super::SnapshotError;
use super::format::{self, Reader, SnapshotHeader, Writer};

/// The maximum file size, enough for about 30 million counts. Further counts are omitted, which is logged.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// The path of a node's snapshot file, and the key of its checksum.
#[derive(Clone, Debug)]
pub struct SnapshotFile {
    path: PathBuf,
    node: NodeId,
    checksum_key: hmac::Key,
}

/// A snapshot that is being written.
pub struct SnapshotDraft {
    target: SnapshotFile,
    writer: Writer<BufWriter<File>>,
    row_count: u64,
    is_full: bool,
}

/// An auxiliary file of a snapshot, while it is being written. Like the snapshot, it ends with a checksum.
pub(super) struct SignedFile {
    target: SnapshotFile,
    file: BufWriter<File>,
    checksum: hmac::Context,
}

/// The size and completeness of a written snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteSummary {
    /// The number of rows, one for each replica of each counter.
    pub rows: u64,
    /// Size of the file, without its checksum.
    pub bytes: u64,
    /// Whether rows were omitted because the file reached its maximum size.
    pub is_full: bool,
}

impl SnapshotFile {
    /// Creates a handle for the snapshot file of `node` at `path`. The checksum key is derived from the cluster's
    /// `identity_key`.
    #[must_use]
    pub fn new(path: PathBuf, node: NodeId, identity_key: &[u8; 16]) -> Self {
        Self {
            path,
            node,
            checksum_key: format::checksum_key(identity_key),
        }
    }

    /// Returns the snapshot file that `config` specifies, if any.
    #[must_use]
    pub fn from_config(config: &Config) -> Option<Self> {
        let path = config.limits.snapshot.as_ref()?.path.clone();
        Some(Self::new(path, config.node_id.clone(), &config.identity_key()))
    }

    /// Returns the path of the file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Checks that the path can hold a snapshot file.
    ///
    /// # Errors
    /// The parent directory does not exist, or the path itself is a directory.
    pub fn check_directory(&self) -> io::Result<()> {
        if self.path.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        if !fs::metadata(parent_dir(&self.path))?.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        Ok(())
    }

    /// Creates, syncs and removes a file in the directory.
    ///
    /// # Errors
    /// The directory is read-only or full.
    pub fn probe_write(&self) -> io::Result<()> {
        let probe = self.with_suffix(&format!(".{}", std::process::id()));
        let mut file = probe.create_temp()?;
        let written = file.write_all(b"weir").and_then(|()| file.sync_all());
        fs::remove_file(probe.temp_path()).and(written)
    }

    /// Returns the path of the temporary file. It is in the same directory, because a rename cannot cross file systems, and
    /// contains the node ID, so that nodes can share a directory.
    fn temp_path(&self) -> PathBuf {
        let mut name = self.path.as_os_str().to_owned();
        name.push(format!(".{}.new", self.node));
        name.into()
    }

    /// Starts writing a snapshot. Only its owner can read the file, because it holds request counts per hashed client.
    ///
    /// # Errors
    /// The directory does not exist, or is not writable.
    pub fn draft(&self, head: &SnapshotHeader) -> io::Result<SnapshotDraft> {
        let file = BufWriter::new(self.create_temp()?);
        let writer = Writer::new(file, &self.checksum_key, self.node.clone(), head)?;
        Ok(SnapshotDraft {
            target: self.clone(),
            writer,
            row_count: 0,
            is_full: false,
        })
    }

    /// Returns a handle for the file whose path is this file's path followed by `suffix`.
    pub(super) fn with_suffix(&self, suffix: &str) -> Self {
        let mut sibling = self.clone();
        sibling.path.as_mut_os_string().push(suffix);
        sibling
    }

    /// Returns the existing files whose names begin with this file's name, sorted.
    pub(super) fn related_files(&self) -> Vec<Self> {
        let start = self.path.file_name().unwrap_or_default().to_string_lossy();
        let directory = fs::read_dir(parent_dir(&self.path));
        let entries = directory.into_iter().flatten().flatten();
        let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
        let suffix_of = |name: String| Some(name.strip_prefix(&*start)?.to_owned());
        let suffixes: BTreeSet<_> = names.filter_map(suffix_of).collect();
        suffixes.iter().map(|suffix| self.with_suffix(suffix)).collect()
    }

    /// Starts writing a checksummed file that is not in the snapshot format.
    pub(super) fn create_signed(&self) -> io::Result<SignedFile> {
        Ok(SignedFile {
            target: self.clone(),
            file: BufWriter::new(self.create_temp()?),
            checksum: hmac::Context::with_key(&self.checksum_key),
        })
    }

    /// Creates the temporary file that [`SnapshotFile::commit_temp_file`] moves into place.
    fn create_temp(&self) -> io::Result<File> {
        let path = self.temp_path();
        remove_if_present(&path)?;
        // Create a new file, so that no link can redirect the write.
        let mut options = OpenOptions::new();
        options.write(true).create_new(true).mode(0o600).open(path)
    }

    /// Syncs the temporary file, and renames it.
    fn commit_temp_file(&self, mut draft: BufWriter<File>) -> io::Result<()> {
        draft.flush()?;
        draft.get_ref().sync_all()?;
        fs::rename(self.temp_path(), &self.path)?;
        // Sync the directory to make the rename durable.
        File::open(parent_dir(&self.path))?.sync_all()
    }

    /// Opens the snapshot after verifying its checksum. Returns `None` if there is none.
    ///
    /// # Errors
    /// The file is unreadable or invalid, and must not be overwritten.
    pub fn open(&self) -> Result<Option<Reader<BufReader<File>>>, SnapshotError> {
        let file = self.open_verified()?;
        file.map(|file| Reader::new(BufReader::new(file))).transpose()
    }

    /// Opens the file, if it exists, after verifying its checksum.
    pub(super) fn open_verified(&self) -> Result<Option<File>, SnapshotError> {
        let mut file = match File::open(&self.path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let metadata = file.metadata()?;
        if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX + (1 << 20) {
            return Err(SnapshotError::Strange);
        }
        format::verify_checksum(BufReader::new(&file), metadata.len(), &self.checksum_key)?;
        file.rewind()?;
        Ok(Some(file))
    }
}

impl SnapshotDraft {
    /// Adds rows, unless the file has reached its maximum size.
    ///
    /// # Errors
    /// The write failed.
    pub fn add(&mut self, rows: Vec<DeltaRow>) -> io::Result<()> {
        if self.writer.bytes_written >= FILE_BYTES_MAX {
            self.is_full |= !rows.is_empty();
            return Ok(());
        }
        self.row_count += rows.len() as u64;
        self.writer.write_rows(rows)
    }

    /// Syncs the snapshot to disk, and atomically replaces the previous one.
    ///
    /// # Errors
    /// The write failed; the previous snapshot remains.
    pub fn commit(self) -> io::Result<WriteSummary> {
        let written = WriteSummary {
            rows: self.row_count,
            bytes: self.writer.bytes_written,
            is_full: self.is_full,
        };
        self.target.commit_temp_file(self.writer.finish()?)?;
        Ok(written)
    }
}

impl SignedFile {
    pub(super) fn write_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.checksum.update(bytes);
        self.file.write_all(bytes)
    }

    /// Adds the checksum, and replaces the previous file.
    pub(super) fn commit(mut self) -> io::Result<()> {
        self.file.write_all(self.checksum.sign().as_ref())?;
        self.target.commit_temp_file(self.file)
    }
}

/// Removes the file at `path`, if there is one.
pub(super) fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn parent_dir(path: &Path) -> &Path {
    let parent_dir = path.parent().filter(|it| !it.as_os_str().is_empty());
    parent_dir.unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use weir_core::UnixMillis;

    use super::*;

    fn header_written_at(written_at: u64) -> SnapshotHeader {
        SnapshotHeader {
            written_at: UnixMillis(written_at),
            limits: String::new(),
        }
    }

    #[test]
    fn a_snapshot_takes_the_place_of_the_former_one_only_when_it_is_whole() {
        let parent_dir = tempfile::tempdir().unwrap();
        let place = |secret| {
            SnapshotFile::new(
                parent_dir.path().join("counts"),
                "a".parse().unwrap(),
                &[secret; 16],
            )
        };
        assert!(place(1).open().unwrap().is_none());
        let write = |at, rows| {
            let mut draft = place(1).draft(&header_written_at(at)).unwrap();
            draft.add(format::tests::sample_rows(rows)).unwrap();
            draft
        };
        assert_eq!(write(1, 200).commit().unwrap().rows, 200);
        let mode = fs::metadata(place(1).path()).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        // A write that a crash interrupted affects neither the previous snapshot nor the next write.
        drop(write(2, 100));
        assert_eq!(place(1).open().unwrap().unwrap().head().written_at, UnixMillis(1));
        write(3, 0).commit().unwrap();
        assert_eq!(place(1).open().unwrap().unwrap().head().written_at, UnixMillis(3));
        assert_eq!(fs::read_dir(parent_dir.path()).unwrap().count(), 1);
        assert!(matches!(place(2).open(), Err(SnapshotError::Checksum)));
    }

    #[test]
    fn what_is_no_snapshot_is_refused_and_left_alone() {
        let parent_dir = tempfile::tempdir().unwrap();
        let at = |name: &str| SnapshotFile::new(parent_dir.path().join(name), "a".parse().unwrap(), &[1; 16]);
        for (name, bytes) in [("empty", &b""[..]), ("short", b"weir"), ("other", &[7; 99])] {
            fs::write(parent_dir.path().join(name), bytes).unwrap();
            assert!(at(name).open().is_err(), "{name}");
            assert_eq!(fs::read(parent_dir.path().join(name)).unwrap(), bytes);
        }
        assert!(matches!(at(".").open(), Err(SnapshotError::Strange)));
        let nowhere = at("no/folder");
        assert!(nowhere.draft(&header_written_at(1)).is_err() && nowhere.check_directory().is_err());
        at("empty").check_directory().unwrap();
        at("empty").probe_write().unwrap();
        nowhere.probe_write().unwrap_err();
        assert_eq!(fs::read_dir(parent_dir.path()).unwrap().count(), 3);
    }
}
