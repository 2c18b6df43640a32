//! The small disk of one host, which a test can fill.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use super::namespace::Namespace;

/// The name of the file that fills the disk.
const FILLER_FILE: &str = "filler";

/// A tmpfs that only the processes of one host and the test can see. It outlives those processes, and ends with the test.
#[derive(Debug)]
pub struct Disk {
    namespace: Namespace,
    /// The path of the mount point as seen from outside the namespace.
    mount_point: PathBuf,
}

impl Disk {
    /// Mounts an empty disk of the given size at `folder`, which must exist.
    pub(crate) fn new(folder: &Path, bytes: usize) -> Self {
        let mount = r#"mount -t tmpfs -o "size=$0" tmpfs "$1""#;
        let shown = folder.display().to_string();
        let namespace = Namespace::with_mounts(mount, &[&bytes.to_string(), &shown]);
        let inside = format!("/proc/{}/root{shown}", namespace.pid());
        let folder = inside.into();
        Self {
            namespace,
            mount_point: folder,
        }
    }

    /// Returns the `nsenter` flag that enters the disk's mount namespace.
    pub(crate) fn nsenter_flag(&self) -> String {
        format!("--mount={}", self.namespace.path("mnt"))
    }

    /// Fills the disk completely.
    ///
    /// # Panics
    /// A write fails for a reason other than a full disk.
    pub fn fill(&self) {
        let mut filler =
            File::create(self.mount_point.join(FILLER_FILE)).expect("a file of no length has room");
        let page = [0; 4_096];
        loop {
            match filler.write_all(&page) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::StorageFull => return,
                Err(error) => panic!("the disk takes nothing: {error}"),
            }
        }
    }

    /// Frees the space that [`Disk::fill`] used.
    pub fn remove_filler_file(&self) {
        // The disk may never have been filled.
        let _ = fs::remove_file(self.mount_point.join(FILLER_FILE));
    }

    /// Truncates `file` to zero length, like log rotation with `copytruncate`.
    pub fn truncate(&self, file: &str) {
        if let Ok(file) = File::options().write(true).open(self.mount_point.join(file)) {
            // Truncating needs no free space.
            let _ = file.set_len(0);
        }
    }
}
