//! Loads the configuration directory, and polls it for changes.
//!
//! Polling compares file contents, so a swapped ConfigMap is detected like any other change. A change is loaded only after two
//! consecutive polls read the same contents, because a partially written file can look valid. If the files keep being replaced,
//! the contents of the previous poll are loaded.

use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::mpsc;
use weir_config::ConfigError;
use weir_node::watched_files::{FileVersion, describe_unsettled};
use weir_telemetry::problem::ServiceProblem as Problem;

use super::loader::{DescriptorTreeLoader, LoadOptions, config_error, file_origin};
use super::yaml::{self, BYTES_MAX};
use crate::descriptors::tree::DescriptorTree;
use crate::standalone::ConfigUpdate;
use crate::standalone::environment::FileSettings;
use crate::standalone::state::{Standalone, run_blocking};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The number of polls that may differ before the directory is loaded anyway. Five seconds let a copy of all files finish.
const CHANGING_POLLS_MAX: u32 = 10;
/// The limit on the files that stay open between two polls.
const OPEN_FILES_MAX: usize = 256;

const DIR_ENTRIES_MAX: usize = 16_384;

/// The contents of the configuration directory at one poll.
#[derive(Clone, PartialEq)]
struct DirSnapshot {
    /// The target and inode of `RUNTIME_ROOT`, which change when it is replaced.
    root: Option<(PathBuf, u64)>,
    files: Result<ConfigFiles, ConfigError>,
}

#[derive(Clone, Default, PartialEq)]
struct ConfigFiles {
    texts: BTreeMap<PathBuf, String>,
    /// Paths that contribute no rules, each with the reason.
    warnings: Vec<String>,
}

/// Finds the snapshots in which every file is complete.
#[derive(Default)]
struct DirPoller {
    previous: Option<DirSnapshot>,
    /// The open files of `previous`, while the directory is changing.
    versions: BTreeMap<PathBuf, FileVersion>,
    /// The number of polls in a row that found a change.
    changing_polls: u32,
}

/// Sends the initial configuration and every change to `updates`.
pub(crate) async fn watch(service: &Standalone, files: &FileSettings, updates: mpsc::Sender<ConfigUpdate>) {
    let mut loaded: Option<DirSnapshot> = None;
    let mut poller = DirPoller::default();
    loop {
        let settings = files.clone();
        let settled;
        (settled, poller) = run_blocking(move || (poller.poll(&settings), poller)).await;
        let Some(current) = settled else {
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        };
        let is_changed = loaded.as_ref() != Some(&current);
        let has_same_root = |loaded: &DirSnapshot| loaded.root == current.root && loaded.files.is_ok();
        let is_unwatched = files.watch_root
            && service.descriptor_tree.load().is_some()
            && loaded.as_ref().is_some_and(has_same_root);
        let is_ignored = is_changed && is_unwatched;
        let directory = is_ignored.then(|| files.config_directory.display().to_string());
        service.problems.set(Problem::ChangeIgnored, directory);
        if is_changed && !is_unwatched {
            let (contents, options) = (current.files.clone(), service.environment.load_options);
            let update = run_blocking(move || load_descriptor_tree(&contents?, options)).await;
            if let Ok((_, warnings)) = &update {
                let details = (!warnings.is_empty()).then(|| warnings.join("; "));
                service.problems.set(Problem::IneffectiveKeys, details);
            }
            if updates.send(update.map(|(tree, _)| tree)).await.is_err() {
                return;
            }
            loaded = Some(current);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn load_descriptor_tree(
    files: &ConfigFiles,
    options: LoadOptions,
) -> Result<(DescriptorTree, Vec<String>), ConfigError> {
    let (mut loader, mut warnings) = (DescriptorTreeLoader::new(options), files.warnings.clone());
    for (path, text) in &files.texts {
        warnings.extend(yaml::load(&mut loader, &path.display().to_string(), text)?);
    }
    Ok((loader.finish(), warnings))
}

impl DirPoller {
    /// Reads the directory, and returns the snapshot that should be active, if that is known. Blocks.
    fn poll(&mut self, settings: &FileSettings) -> Option<DirSnapshot> {
        let versions = std::mem::take(&mut self.versions);
        let is_changing = self.changing_polls > 0;
        let current = DirSnapshot::take(settings, |path, version| {
            if is_changing && self.versions.len() < OPEN_FILES_MAX {
                self.versions.insert(path.to_owned(), version);
            }
        });
        let Some(mut previous) = self.previous.replace(current.clone()).filter(|it| *it != current) else {
            self.changing_polls = 0;
            return Some(current);
        };
        self.changing_polls = self.changing_polls.saturating_add(1);
        if self.changing_polls < CHANGING_POLLS_MAX {
            return None;
        }
        let texts = &current.files.as_ref().ok()?.texts;
        let unsettled = previous.files.as_ref().ok()?.texts.iter().find(|(path, text)| {
            texts.get(*path) != Some(text) && !versions.get(*path).is_some_and(FileVersion::is_unmodified)
        });
        if let Some((path, _)) = unsettled {
            let origin = file_origin(&settings.config_directory.display().to_string());
            previous.files = Err(config_error(&origin, describe_unsettled(path)));
        }
        Some(previous)
    }
}

impl DirSnapshot {
    fn take(files: &FileSettings, keep: impl FnMut(&Path, FileVersion)) -> Self {
        let inode = fs::symlink_metadata(&files.runtime_root).map(|metadata| metadata.ino());
        Self {
            root: fs::canonicalize(&files.runtime_root).ok().zip(inode.ok()),
            files: read_directory(files, keep),
        }
    }
}

/// Reads every file once, however many symbolic links lead to it, and passes it to `keep`.
fn read_directory(
    settings: &FileSettings,
    mut keep: impl FnMut(&Path, FileVersion),
) -> Result<ConfigFiles, ConfigError> {
    let (mut contents, mut seen, mut bytes) = (ConfigFiles::default(), HashSet::new(), 0);
    let mut pending = list_sibling_config_paths(settings);
    let requires_directory = pending.is_empty();
    pending.push(settings.config_directory.clone());
    while let Some(path) = pending.pop() {
        let mut visit = || {
            let metadata = fs::metadata(&path)?;
            let is_new = seen.insert((metadata.dev(), metadata.ino()));
            if is_new && metadata.is_dir() {
                pending.extend(list_directory(&path, settings.ignore_dotfiles)?);
            } else if is_new && metadata.is_file() {
                let version = FileVersion::read(&path, BYTES_MAX)?;
                bytes += version.bytes.len();
                contents
                    .texts
                    .insert(path.clone(), decode_text(version.bytes.to_vec())?);
                keep(&path, version);
            }
            if bytes > BYTES_MAX || seen.len() + pending.len() > DIR_ENTRIES_MAX {
                let bound =
                    format!("the directory has more than {DIR_ENTRIES_MAX} entries or {BYTES_MAX} bytes");
                return Err(io::Error::other(bound));
            }
            Ok(())
        };
        let Err(cause) = visit() else { continue };
        let is_optional = !requires_directory || path != settings.config_directory;
        match cause.kind() {
            // Skip a dangling symbolic link, as envoyproxy/ratelimit does. Such a link exists briefly while a key is being
            // removed from a ConfigMap.
            io::ErrorKind::NotFound if is_optional && path.is_symlink() => {
                let warning = format!("{}: the target of the link is missing", path.display());
                contents.warnings.push(warning);
            }
            io::ErrorKind::NotFound if is_optional => {}
            // Skip an unreadable directory, such as `lost+found` on a volume, as envoyproxy/ratelimit does.
            io::ErrorKind::PermissionDenied if is_optional && path.is_dir() => {
                contents.warnings.push(format!("{}: {cause}", path.display()));
            }
            _ => {
                let origin = file_origin(&path.display().to_string());
                return Err(config_error(&origin, format!("failed to read: {cause}")));
            }
        }
    }
    if contents.texts.is_empty() {
        let directory = settings.config_directory.display();
        let warning = format!("{directory} has no files, so nothing is limited");
        contents.warnings.push(warning);
    }
    Ok(contents)
}

/// Lists the configuration files and directories next to the main directory, in reverse order.
fn list_sibling_config_paths(settings: &FileSettings) -> Vec<PathBuf> {
    let Some((parent, prefix)) = &settings.sibling_config_prefix else {
        return Vec::new();
    };
    // If the parent is unreadable, the main directory usually is too, and its error is reported.
    let mut paths = list_directory(parent, settings.ignore_dotfiles).unwrap_or_default();
    let has_prefix = |name: &std::ffi::OsStr| name.as_encoded_bytes().starts_with(prefix.as_bytes());
    paths.retain(|path| path.file_name().is_some_and(has_prefix));
    paths
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, as Go's YAML library does.
fn decode_text(bytes: Vec<u8>) -> io::Result<String> {
    let unit: fn([u8; 2]) -> u16 = match bytes.first_chunk::<2>() {
        Some([0xFF, 0xFE]) => u16::from_le_bytes,
        Some([0xFE, 0xFF]) => u16::from_be_bytes,
        _ => return String::from_utf8(bytes).map_err(io::Error::other),
    };
    let units: Vec<_> = bytes[2..].as_chunks::<2>().0.iter().copied().map(unit).collect();
    String::from_utf16(&units).map_err(io::Error::other)
}

/// Lists a directory in reverse order. The `..data` and `..TIMESTAMP` entries of a ConfigMap are always skipped.
fn list_directory(directory: &Path, ignore_dotfiles: bool) -> io::Result<Vec<PathBuf>> {
    let hidden: &[u8] = if ignore_dotfiles { b"." } else { b".." };
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)?.take(DIR_ENTRIES_MAX + 1) {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(hidden) {
            paths.push(entry.path());
        }
    }
    paths.sort_unstable_by(|a, b| b.cmp(a));
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::standalone::environment::{ConfigSource, Environment};

    /// Creates the space-separated `files` below `RUNTIME_ROOT/app`, and loads the configuration directory. Returns the names
    /// of the files that were read, and the number of warnings.
    fn create_and_read_files(files: &str, watch_root: bool) -> Result<(String, usize), ConfigError> {
        let root = tempfile::tempdir().unwrap();
        for name in files.split(' ') {
            let path = root.path().join("app").join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            if name.ends_with(".link") {
                std::os::unix::fs::symlink("missing", path).unwrap();
            } else {
                fs::write(path, name).unwrap();
            }
        }
        let ConfigFiles { texts, warnings } =
            read_directory(&file_settings(root.path(), watch_root), |_, _| ())?;
        Ok((texts.into_values().collect::<Vec<_>>().join(" "), warnings.len()))
    }

    fn file_settings(root: &Path, watch_root: bool) -> FileSettings {
        let variables = [
            ("RUNTIME_ROOT", root.display().to_string()),
            ("RUNTIME_SUBDIRECTORY", "app".to_owned()),
            ("RUNTIME_WATCH_ROOT", watch_root.to_string()),
        ];
        let environment = Environment::new(variables.map(|(name, value)| (name.to_owned(), value)));
        let ConfigSource::Files(settings) = environment.unwrap().config_source else {
            unreachable!()
        };
        settings
    }

    #[test]
    fn a_file_that_changes_at_every_poll_is_loaded_if_it_is_replaced_and_reported_otherwise() {
        for is_replaced in [true, false] {
            let root = tempfile::tempdir().unwrap();
            let path = root.path().join("app/config/a");
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            let mut poller = DirPoller::default();
            let settled = (0..=CHANGING_POLLS_MAX).filter_map(|poll| {
                let written = if is_replaced {
                    root.path().join("next")
                } else {
                    path.clone()
                };
                fs::write(&written, poll.to_string()).unwrap();
                fs::rename(written, &path).unwrap();
                let snapshot = poller.poll(&file_settings(root.path(), false))?;
                Some(
                    snapshot
                        .files
                        .ok()
                        .map(|files| files.texts[&path].parse().unwrap()),
                )
            });
            assert_eq!(
                settled.collect::<Vec<_>>(),
                [Some(0), is_replaced.then_some(CHANGING_POLLS_MAX - 1)]
            );
        }
    }

    #[test]
    fn siblings_with_the_prefix_of_the_directory_are_read_only_with_watch_root() {
        let all = "config/a/b config.d/c config.yaml configs/d other.yaml ..2026/config.yaml";
        for (files, watch_root, expected) in [
            (all, true, "config/a/b config.d/c config.yaml"),
            (all, false, "config/a/b"),
            ("config.yaml", true, "config.yaml"),
        ] {
            assert_eq!(
                create_and_read_files(files, watch_root),
                Ok((expected.to_owned(), 0))
            );
        }
    }

    #[test]
    fn a_layout_without_configuration_files_is_reported() {
        assert!(
            create_and_read_files("config.yaml", false).is_err()
                && create_and_read_files("other.yaml", true).is_err()
        );
        assert_eq!(
            create_and_read_files("config/..data other.yaml", true),
            Ok((String::new(), 1))
        );
    }

    #[test]
    fn a_dangling_link_is_reported() {
        assert_eq!(
            create_and_read_files("config/a config/b.link", false),
            Ok(("config/a".to_owned(), 1))
        );
    }

    #[test]
    fn utf16_is_decoded_in_either_byte_order() {
        let units = || "\u{feff}domain: é".encode_utf16();
        for bytes in [
            units().flat_map(u16::to_le_bytes).collect(),
            units().flat_map(u16::to_be_bytes).collect(),
        ] {
            assert_eq!(super::decode_text(bytes).unwrap(), "domain: é");
        }
    }
}
