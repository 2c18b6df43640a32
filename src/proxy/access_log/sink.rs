//! What the access log writes to, and the lines that never got there.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use rustix::fs::{Access, OFlags, access, fcntl_setfl};
use tracing_appender::non_blocking::ErrorCounter;

/// Pause after a batch. Lines that arrive meanwhile do not wake the writer thread, and share a system call.
const BATCH_INTERVAL: Duration = Duration::from_millis(10);

/// Opens a file for appending, and makes its folder where there is none. A pipe without a reader is an error, not something
/// to wait for.
pub(super) fn open(path: &Path) -> io::Result<File> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let file = OpenOptions::new()
        .create(true)
        .append(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(path)?;
    // Writes must block while a pipe is full, so that lines wait in the queue instead of being dropped.
    fcntl_setfl(&file, OFlags::APPEND)?;
    Ok(file)
}

/// Whether [`open`] could do so. Makes no file, and leaves alone what is none: the reader of a pipe would take this for its
/// end.
pub(super) fn check(path: &Path) -> io::Result<()> {
    match std::fs::metadata(path) {
        Ok(about) if about.is_file() => OpenOptions::new().append(true).open(path).map(drop),
        Ok(about) if about.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // What is missing of its folders is made in the nearest that is there.
            let mut folders = path
                .ancestors()
                .skip(1)
                .filter(|folder| !folder.as_os_str().is_empty());
            let folder = folders.find(|folder| folder.exists()).unwrap_or(Path::new("."));
            if !folder.is_dir() {
                return Err(io::ErrorKind::NotADirectory.into());
            }
            access(folder, Access::WRITE_OK | Access::EXEC_OK).map_err(Into::into)
        }
        Err(error) => Err(error),
    }
}

/// Counts the lines that were never written: since the writer could not keep up, or since it failed.
#[derive(Clone)]
pub(crate) struct LostLines {
    late: ErrorCounter,
    unwritten: Arc<AtomicU64>,
}

impl LostLines {
    pub(super) fn new(late: ErrorCounter, unwritten: Arc<AtomicU64>) -> Self {
        Self { late, unwritten }
    }

    pub(crate) fn count(&self) -> u64 {
        self.late.dropped_lines() as u64 + self.unwritten.load(Relaxed)
    }
}

/// Passes lines on. One that cannot be written is counted; the log says so when that begins.
pub(super) struct Sink<W> {
    to: W,
    unwritten: Arc<AtomicU64>,
    is_failing: bool,
    /// The last successful write ended within a line.
    is_in_line: bool,
}

impl<W: Write> Sink<W> {
    /// What goes `to`, and the number of lines that do not.
    pub(super) fn new(to: W) -> (Self, Arc<AtomicU64>) {
        let unwritten = Arc::<AtomicU64>::default();
        let sink = Self {
            to,
            unwritten: Arc::clone(&unwritten),
            is_failing: false,
            is_in_line: false,
        };
        (sink, unwritten)
    }

    /// Writes some of `lines`, after ending a line that a failure has cut short.
    fn append(&mut self, lines: &[u8]) -> io::Result<usize> {
        if self.is_failing && self.is_in_line {
            self.to.write_all(b"\n")?;
            self.is_in_line = false;
        }
        let written = self.to.write(lines)?;
        self.is_in_line = !lines[..written].ends_with(b"\n");
        Ok(written)
    }
}

impl<W: Write> Write for Sink<W> {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        match self.append(lines) {
            Err(error) if error.kind() != io::ErrorKind::Interrupted => {
                let count = memchr::memchr_iter(b'\n', lines).count();
                self.unwritten.fetch_add(count as u64, Relaxed);
                if !std::mem::replace(&mut self.is_failing, true) {
                    weir_io::log::warn!(%error, "failed to write the access log; dropping lines");
                }
                Ok(lines.len())
            }
            written => {
                self.is_failing = false;
                written
            }
        }
    }

    /// The writer thread calls this whenever its queue is empty.
    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()?;
        std::thread::sleep(BATCH_INTERVAL);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_a_full_disk_does_not_take_are_counted_and_the_writer_goes_on() {
        let (mut sink, unwritten) = Sink::new(OpenOptions::new().write(true).open("/dev/full").unwrap());
        for _ in 0..3 {
            sink.write_all(b"a line\n").unwrap();
        }
        assert_eq!(unwritten.load(Relaxed), 3);
        sink.write_all(b"a batch of\ntwo lines\n").unwrap();
        assert_eq!(unwritten.load(Relaxed), 5);
    }

    #[test]
    fn a_line_that_a_full_disk_cuts_short_does_not_corrupt_the_next() {
        /// The contents and the capacity.
        struct Disk(Vec<u8>, usize);
        impl Write for Disk {
            fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
                match bytes.len().min(self.1 - self.0.len()) {
                    0 => Err(io::ErrorKind::StorageFull.into()),
                    fitting => self.0.write(&bytes[..fitting]),
                }
            }

            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        let (mut sink, unwritten) = Sink::new(Disk(Vec::new(), 6));
        sink.write_all(b"one\ntwo\n").unwrap();
        sink.write_all(b"three\n").unwrap();
        sink.to.1 = 100;
        sink.write_all(b"four\n").unwrap();
        assert_eq!(sink.to.0, b"one\ntw\nfour\n");
        assert_eq!(unwritten.load(Relaxed), 2);
    }

    #[test]
    fn a_pipe_that_nobody_reads_is_an_error_at_once() {
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("pipe");
        assert!(
            std::process::Command::new("mkfifo")
                .arg(&pipe)
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(open(&pipe).unwrap_err().raw_os_error(), Some(libc::ENXIO));
        // With a reader, writes wait for room.
        let _reader = OpenOptions::new().read(true).write(true).open(&pipe).unwrap();
        let flags = rustix::fs::fcntl_getfl(open(&pipe).unwrap()).unwrap();
        assert_eq!(flags & (OFlags::NONBLOCK | OFlags::APPEND), OFlags::APPEND);
    }

    #[test]
    fn a_check_finds_what_cannot_be_opened_and_makes_no_file() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        check(&at("log")).unwrap();
        assert!(!at("log").exists());
        std::fs::write(at("log"), "a line\n").unwrap();
        check(&at("log")).unwrap();
        assert_eq!(std::fs::read(at("log")).unwrap(), b"a line\n");
        check(&at("new/folder/log")).unwrap();
        assert!(!at("new").exists());
        open(&at("new/folder/log")).unwrap();
        assert!(at("new/folder/log").exists());
        for wrong in [at("log/below"), at(".")] {
            assert!(check(&wrong).is_err() && open(&wrong).is_err(), "{wrong:?}");
        }
    }
}
