//! The small disk of one host, which a test can fill.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use super::namespace::Namespace;

/// What takes the room away.
const FILLER_FILE: &str = "filler";

/// A disk that only the processes of its host see, and the test beside them. It outlives them, and ends with the test.
#[derive(Debug)]
pub struct Disk {
    namespace: Namespace,
    /// The folder, as it is outside.
    folder: PathBuf,
}

impl Disk {
    /// An empty disk of so many bytes at `folder`, which has to exist.
    pub(crate) fn new(folder: &Path, bytes: usize) -> Self {
        let mount = r#"mount -t tmpfs -o "size=$0" tmpfs "$1""#;
        let shown = folder.display().to_string();
        let namespace = Namespace::with_mounts(mount, &[&bytes.to_string(), &shown]);
        let inside = format!("/proc/{}/root{shown}", namespace.pid());
        let folder = inside.into();
        Self { namespace, folder }
    }

    /// The flag of `nsenter` that leads to it.
    pub(crate) fn nsenter_flag(&self) -> String {
        format!("--mount={}", self.namespace.path("mnt"))
    }

    /// Fills it, until not one more byte has room.
    ///
    /// # Panics
    /// It cannot be written to for another reason.
    pub fn fill(&self) {
        let mut filler = File::create(self.folder.join(FILLER_FILE)).expect("a file of no length has room");
        let page = [0; 4_096];
        loop {
            match filler.write_all(&page) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::StorageFull => return,
                Err(error) => panic!("the disk takes nothing: {error}"),
            }
        }
    }

    /// Gives back the room that [`Disk::fill`] took.
    pub fn free(&self) {
        // It may never have been full.
        let _ = fs::remove_file(self.folder.join(FILLER_FILE));
    }

    /// Empties a file that grows, as a rotation by copying does.
    pub fn truncate(&self, file: &str) {
        if let Ok(file) = File::options().write(true).open(self.folder.join(file)) {
            // Truncating needs no room.
            let _ = file.set_len(0);
        }
    }
}
