//! Opens the file of the access log.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use rustix::fs::{Access, access};

/// Opens a file for appending, and creates its directory if necessary. A named pipe is opened in nonblocking mode, so that
/// opening fails if the pipe has no reader, and a stalled pipe can be reopened.
pub(super) fn open(path: &Path) -> io::Result<File> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let mut options = OpenOptions::new();
    options.create(true).append(true);
    options.custom_flags(libc::O_NONBLOCK).open(path)
}

/// Checks that [`open`] would succeed, without creating a file. Special files are not opened, because the reader of a pipe
/// would see EOF.
pub(super) fn check_can_open(path: &Path) -> io::Result<()> {
    match std::fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => OpenOptions::new().append(true).open(path).map(drop),
        Ok(metadata) if metadata.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // Missing directories would be created in the nearest existing ancestor.
            let mut folders = path.ancestors().skip(1).filter(|it| !it.as_os_str().is_empty());
            let folder = folders.find(|folder| folder.exists()).unwrap_or(Path::new("."));
            if !folder.is_dir() {
                return Err(io::ErrorKind::NotADirectory.into());
            }
            access(folder, Access::WRITE_OK | Access::EXEC_OK).map_err(Into::into)
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let _reader = OpenOptions::new().read(true).write(true).open(&pipe).unwrap();
        open(&pipe).unwrap();
    }

    #[test]
    fn a_check_finds_what_cannot_be_opened_and_makes_no_file() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        check_can_open(&at("log")).unwrap();
        assert!(!at("log").exists());
        std::fs::write(at("log"), "a line\n").unwrap();
        check_can_open(&at("log")).unwrap();
        assert_eq!(std::fs::read(at("log")).unwrap(), b"a line\n");
        check_can_open(&at("new/folder/log")).unwrap();
        assert!(!at("new").exists());
        open(&at("new/folder/log")).unwrap();
        assert!(at("new/folder/log").exists());
        for wrong in [at("log/below"), at(".")] {
            assert!(
                check_can_open(&wrong).is_err() && open(&wrong).is_err(),
                "{wrong:?}"
            );
        }
    }
}
