//! Reads the resource usage of a process, and sets its limits.

use std::fs;
use std::process::Child;
use std::time::Duration;

use rustix::process::Pid;

/// A process that the test has started, and not waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    id: Pid,
}

impl Process {
    pub(crate) fn from_child(child: &Child) -> Self {
        Self {
            id: Pid::from_child(child),
        }
    }

    /// Returns the CPU time that the running threads of the process have used.
    #[must_use]
    pub fn cpu_time(self) -> Duration {
        let threads = fs::read_dir(self.proc_path("task"))
            .into_iter()
            .flatten()
            .flatten();
        let nanos = threads.filter_map(|thread| {
            let stats = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            stats.split(' ').next()?.parse::<u64>().ok()
        });
        Duration::from_nanos(nanos.sum())
    }

    /// Returns the resident memory of the process, in kilobytes.
    ///
    /// # Panics
    /// The process has exited.
    #[must_use]
    pub fn resident_kilobytes(self) -> u64 {
        self.proc_status_kilobytes("VmRSS:")
    }

    /// Returns the peak resident memory of the process, in kilobytes.
    ///
    /// # Panics
    /// The process has exited.
    #[must_use]
    pub fn peak_resident_kilobytes(self) -> u64 {
        self.proc_status_kilobytes("VmHWM:")
    }

    fn proc_status_kilobytes(self, line: &str) -> u64 {
        let size = self.proc_status_field(line);
        let size = size.split_whitespace().next().and_then(|size| size.parse().ok());
        size.expect("a process that runs has memory")
    }

    /// Returns whether the process is stopped by SIGSTOP.
    #[must_use]
    pub fn is_stopped(self) -> bool {
        self.proc_status_field("State:").starts_with('T')
    }

    /// Returns the number of open files and sockets.
    #[must_use]
    pub fn open_file_count(self) -> u64 {
        let files = fs::read_dir(self.proc_path("fd")).map_or(0, Iterator::count);
        u64::try_from(files).expect("few files")
    }

    /// Sets the soft limit on file descriptors to `files`, and returns the previous limit.
    ///
    /// # Panics
    /// The kernel rejects the limit.
    #[must_use]
    #[cfg(target_os = "linux")]
    pub fn set_file_limit(self, files: u64) -> u64 {
        use rustix::process::{Resource, Rlimit, getrlimit, prlimit};

        let new = Rlimit {
            current: Some(files),
            // Keep the hard limit that the process inherited.
            maximum: getrlimit(Resource::Nofile).maximum,
        };
        let previous = prlimit(Some(self.id), Resource::Nofile, new).expect("root may set limits");
        previous.current.expect("there is always a limit to open files")
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn set_file_limit(self, _: u64) -> u64 {
        panic!("only Linux can set the limits of another process")
    }

    /// Sets the send buffer of each UDP socket of the process, as if `net.core.wmem_max` were `bytes`. All network namespaces share
    /// that setting, so a test cannot change it.
    ///
    /// # Panics
    /// The process has no such socket, or the kernel refuses access to it.
    #[cfg(target_os = "linux")]
    pub fn set_udp_send_buffers(self, bytes: usize) {
        use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

        let process = pidfd_open(self.id, PidfdFlags::empty()).expect("the process runs");
        let files = fs::read_dir(self.proc_path("fd")).expect("the process runs");
        let numbers = files.filter_map(|file| file.ok()?.file_name().to_str()?.parse().ok());
        let copies =
            numbers.filter_map(|number| pidfd_getfd(&process, number, PidfdGetfdFlags::empty()).ok());
        let resized = copies.filter(|copy| {
            let socket = socket2::SockRef::from(copy);
            socket.r#type().is_ok_and(|it| it == socket2::Type::DGRAM)
                && socket.set_send_buffer_size(bytes).is_ok()
        });
        assert!(resized.count() > 0, "no UDP socket is accessible");
    }

    fn proc_status_field(self, field: &str) -> String {
        let status_field = fs::read_to_string(self.proc_path("status")).unwrap_or_default();
        let value = status_field.lines().find_map(|line| line.strip_prefix(field));
        value.unwrap_or_default().trim().to_owned()
    }

    fn proc_path(self, part: &str) -> String {
        format!("/proc/{}/{part}", self.id.as_raw_nonzero())
    }
}
