//! Detects changes in the files of the active configuration.
//!
//! Contents are compared, so it does not matter whether a file is overwritten, renamed, or swapped as the symlink of a Kubernetes
//! ConfigMap. A change counts once two polls in a row agree, because a partly written file can be valid. If the files keep
//! being replaced, the versions of the previous poll are loaded.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};
use weir_config::CONSUMERS_FILE_BYTES_MAX;
use weir_node::watched_files::{FileContents, FileVersion};

/// The number of polls that may differ before the files are loaded anyway. One more than the minimum lets an update of several
/// files finish.
const CHANGING_POLLS_MAX: u32 = 3;

/// The SHA-256 digests of a set of files at one moment, with `None` for each unreadable file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileDigests(BTreeMap<PathBuf, Option<[u8; 32]>>);

impl FileDigests {
    /// Hashes `files`, with blocking I/O. Only regular files and directories are read; a pipe, for example, is not.
    #[must_use]
    pub fn at(files: impl IntoIterator<Item = PathBuf>) -> Self {
        let digests = files.into_iter().map(|file| {
            let digest = digest(&file).ok();
            (file, digest)
        });
        Self(digests.collect())
    }

    /// Hashes those of `paths` that have no digest yet, with blocking I/O.
    pub(crate) fn with(mut self, paths: Vec<PathBuf>) -> Self {
        for path in paths {
            self.0.entry(path).or_insert_with_key(|path| digest(path).ok());
        }
        self
    }

    /// Records those of `paths` that have no digest yet as unreadable.
    pub(crate) fn assume_missing(&mut self, paths: &[PathBuf]) {
        for path in paths {
            self.0.entry(path.clone()).or_default();
        }
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.0.keys()
    }
}

/// Returns the SHA-256 of a file. Reads at most one byte more than the file size limit.
fn digest(path: &Path) -> io::Result<[u8; 32]> {
    if path.is_dir() {
        return digest_of_listing(path);
    }
    // Opening a pipe would wait for its writer.
    if !std::fs::metadata(path)?.is_file() {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let mut file = BufReader::new(File::open(path)?.take(CONSUMERS_FILE_BYTES_MAX as u64 + 1));
    let mut hasher = Sha256::new();
    while let length @ 1.. = file.fill_buf()?.len() {
        hasher.update(file.buffer());
        file.consume(length);
    }
    Ok(hasher.finalize().into())
}

/// Returns the SHA-256 of the names of the YAML and JSON files in a directory.
fn digest_of_listing(directory: &Path) -> io::Result<[u8; 32]> {
    let mut paths = BTreeSet::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path
            .extension()
            .is_some_and(|it| it == "yaml" || it == "yml" || it == "json")
        {
            paths.insert(path);
        }
    }
    let mut hasher = Sha256::new();
    for path in paths {
        hasher.update(path.as_os_str().as_encoded_bytes());
    }
    Ok(hasher.finalize().into())
}

/// Detects changes in a set of files by comparing their digests.
#[derive(Default)]
pub(crate) struct FileWatcher {
    /// The digests at the last load, whether its configuration was applied or rejected.
    loaded_digests: FileDigests,
    /// The last poll, if it differed from `loaded_digests`.
    pending: Option<Snapshot>,
    /// The number of polls in a row that differed from `loaded_digests`.
    changed_polls: u32,
}

/// The watched files at one poll.
pub(crate) struct Snapshot {
    pub(crate) digests: FileDigests,
    versions: BTreeMap<PathBuf, FileVersion>,
}

/// The result of a poll.
pub(crate) enum Polled {
    Waiting,
    /// These versions are new and complete.
    Changed(Snapshot),
    /// This file keeps changing in place, so no version is known to be complete.
    Unsettled(PathBuf),
}

impl Snapshot {
    fn read(paths: Vec<PathBuf>) -> Self {
        let mut digests = FileDigests::default();
        let mut versions = BTreeMap::new();
        for path in paths {
            let version = FileVersion::read(&path, CONSUMERS_FILE_BYTES_MAX).ok();
            let digest = match &version {
                Some(version) => Some(Sha256::digest(&version.bytes).into()),
                None => digest_of_listing(&path).ok(),
            };
            digests.0.insert(path.clone(), digest);
            versions.extend(version.map(|version| (path, version)));
        }
        Self { digests, versions }
    }

    pub(crate) fn contents(&self) -> FileContents {
        let versions = self.versions.iter();
        let bytes = versions.map(|(path, version)| (path.clone(), version.bytes.clone()));
        FileContents::new(bytes.collect())
    }
}

impl FileWatcher {
    /// Starts watching `paths`, with blocking I/O. `before` holds the digests that were taken before the files were loaded.
    /// Files without a digest in `before` are hashed now.
    pub(crate) fn new(before: &FileDigests, paths: Vec<PathBuf>) -> Self {
        let known = paths
            .iter()
            .filter_map(|path| Some((path.clone(), *before.0.get(path)?)));
        Self {
            loaded_digests: FileDigests(known.collect()).with(paths),
            ..Self::default()
        }
    }

    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        self.loaded_digests.paths().cloned().collect()
    }

    /// Reads the files, with blocking I/O.
    pub(crate) fn poll(&mut self) -> Polled {
        let previous = self.pending.take();
        let changed_polls = std::mem::take(&mut self.changed_polls).saturating_add(1);
        if FileDigests::at(self.paths()) == self.loaded_digests {
            return Polled::Waiting;
        }
        let current = Snapshot::read(self.paths());
        let mut result = Polled::Waiting;
        if let Some(previous) =
            previous.filter(|it| it.digests == current.digests || changed_polls >= CHANGING_POLLS_MAX)
        {
            let unsettled = current.digests.0.iter().find(|(path, digest)| {
                previous.digests.0.get(*path) != Some(digest)
                    && !previous
                        .versions
                        .get(*path)
                        .is_some_and(FileVersion::is_unmodified)
            });
            match unsettled {
                Some((path, _)) => result = Polled::Unsettled(path.clone()),
                None => return Polled::Changed(previous),
            }
        }
        self.pending = Some(current);
        self.changed_polls = changed_polls;
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct TempFolder(tempfile::TempDir);

    impl TempFolder {
        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn write(&self, name: &str, text: &str) {
            std::fs::write(self.path(name), text).unwrap();
        }

        /// Replaces `link` with a symlink to `target`, as the kubelet does to update a mounted ConfigMap.
        fn swap_symlink(&self, link: &str, target: &str) {
            let temporary = self.path("next");
            std::os::unix::fs::symlink(target, &temporary).unwrap();
            std::fs::rename(temporary, self.path(link)).unwrap();
        }
    }

    #[test]
    fn a_change_is_taken_up_once_two_looks_have_found_the_same() {
        let folder = TempFolder(tempfile::tempdir().unwrap());
        folder.write("a", "one");
        let before = FileDigests::at([folder.path("a")]);
        let mut files = FileWatcher::new(&before, vec![folder.path("a"), folder.path("b")]);
        let mut settled = || matches!(files.poll(), Polled::Changed(_));
        assert_eq!([settled(), settled()], [false; 2]);
        folder.write("a", "tw");
        assert!(!settled());
        folder.write("a", "two");
        assert_eq!([settled(), settled()], [false, true]);
        // A change that is reverted before the next poll is not reported.
        folder.write("a", "half");
        assert!(!settled());
        folder.write("a", "one");
        assert_eq!([settled(), settled()], [false; 2]);
        // Creating or deleting a file is a change.
        folder.write("b", "new");
        assert_eq!([settled(), settled()], [false, true]);
    }

    #[test]
    fn a_file_that_keeps_changing_is_loaded_only_in_a_complete_version() {
        let folder = TempFolder(tempfile::tempdir().unwrap());
        let path = folder.path("a");
        folder.write("a", "loaded");
        let mut files = FileWatcher::new(&FileDigests::default(), vec![path.clone()]);
        for (is_new_file, text, expected) in [
            (true, "one", ""),
            (true, "two", ""),
            (true, "t", "two"),
            (false, "th", ""),
            (false, "thr", ""),
            (false, "thre", "unsettled"),
            (false, "three", "unsettled"),
            (false, "three", "three"),
        ] {
            if is_new_file {
                std::fs::remove_file(&path).unwrap();
            }
            folder.write("a", text);
            let found = match files.poll() {
                Polled::Waiting => String::new(),
                Polled::Unsettled(_) => "unsettled".to_owned(),
                Polled::Changed(snapshot) => {
                    String::from_utf8(snapshot.contents().read(&path, 99).unwrap()).unwrap()
                }
            };
            assert_eq!(found, expected, "{text}");
            assert_eq!(FileContents::default().read(&path, 99).unwrap(), text.as_bytes());
        }
    }

    #[test]
    fn the_swapped_symlink_of_a_config_map_is_a_change_and_a_pipe_is_not_read() {
        let folder = TempFolder(tempfile::tempdir().unwrap());
        for (version, text) in [("v1", "one"), ("v2", "two")] {
            std::fs::create_dir(folder.path(version)).unwrap();
            folder.write(&format!("{version}/weir.yaml"), text);
        }
        folder.swap_symlink("..data", "v1");
        std::os::unix::fs::symlink("..data/weir.yaml", folder.path("weir.yaml")).unwrap();
        let look = || FileDigests::at([folder.path("weir.yaml")]);
        let before = look();
        assert_eq!(look(), before);
        folder.swap_symlink("..data", "v2");
        assert_ne!(look(), before);
        let pipe = folder.path("pipe");
        let made = std::process::Command::new("mkfifo").arg(&pipe).status();
        assert!(made.unwrap().success());
        let unread = FileDigests(BTreeMap::from([(pipe.clone(), None)]));
        assert_eq!(FileDigests::at([pipe]), unread);
    }
}
