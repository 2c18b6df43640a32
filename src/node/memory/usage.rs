//! Reads the process's memory usage and limit from the kernel.

use std::fs::{File, read_to_string};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

/// The default budget in percent of the memory limit. The rest is for socket buffers, code and growth between two samples.
const DEFAULT_BUDGET_PERCENT: u64 = 85;

/// The process's `status` file (proc(5)), kept open so that it is readable when file descriptors run out.
pub struct MemoryUsageReader(Option<File>);

impl MemoryUsageReader {
    /// Opens `/proc/self/status`.
    #[must_use]
    pub fn open() -> Self {
        Self(File::open("/proc/self/status").ok())
    }

    /// Resident anonymous memory in bytes. Pages of mapped files are excluded, because the kernel can reclaim them.
    #[must_use]
    pub fn bytes(&self) -> Option<u64> {
        let mut text = [0; 4096];
        let length = self.0.as_ref()?.read_at(&mut text, 0).ok()?;
        parse_field_bytes(&String::from_utf8_lossy(text.get(..length)?), "RssAnon:")
    }
}

/// Returns the memory budget that applies if `proxy.memory_bytes_max` is unset; `u64::MAX` if the system reports no limit.
#[must_use]
pub fn default_budget_bytes() -> u64 {
    memory_limit(Path::new("/")).map_or(u64::MAX, |limit| limit / 100 * DEFAULT_BUDGET_PERCENT)
}

/// Returns the process's memory limit in bytes: the minimum of the machine's memory and the limits of the process's cgroup and
/// its ancestors. `root` is the file system root, normally `/`.
fn memory_limit(root: &Path) -> Option<u64> {
    let cgroups = read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let limits = cgroups.lines().filter_map(|line| cgroup_limit(root, line));
    limits.chain(physical_memory_bytes(root)).min()
}

/// Returns the lowest memory limit of the cgroup in `line` and its ancestors. `line` is `ID:CONTROLLERS:PATH` (cgroups(7)). In
/// a container, the mount may start at any ancestor of the path.
fn cgroup_limit(root: &Path, line: &str) -> Option<u64> {
    let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
    let (mount, file) = match controllers {
        "" => ("sys/fs/cgroup", "memory.max"),
        _ if controllers.split(',').any(|name| name == "memory") => {
            ("sys/fs/cgroup/memory", "memory.limit_in_bytes")
        }
        _ => return None,
    };
    let read = |group| read_to_string(root.join(mount).join(group).join(file)).ok();
    let limits = Path::new(path).ancestors().filter_map(read);
    limits.filter_map(|limit| limit.trim().parse().ok()).min()
}

fn physical_memory_bytes(root: &Path) -> Option<u64> {
    parse_field_bytes(&read_to_string(root.join("proc/meminfo")).ok()?, "MemTotal:")
}

/// Parses the line `NAME N kB`.
fn parse_field_bytes(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kibibytes: u64 = value.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes.saturating_mul(1024))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_from_fake_cgroups(cgroups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        let common = [
            ("proc/self/cgroup", cgroups),
            ("proc/meminfo", "MemTotal:   8 kB\nMemFree: 1 kB\n"),
        ];
        for (name, text) in common.iter().chain(files) {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        memory_limit(root.path())
    }

    #[test]
    fn the_limit_is_the_lowest_of_the_cgroup_hierarchy_and_the_machine() {
        assert_eq!(
            limit_from_fake_cgroups("0::/\n", &[("sys/fs/cgroup/memory.max", "512\n")]),
            Some(512)
        );
        assert_eq!(
            limit_from_fake_cgroups("0::/\n", &[("sys/fs/cgroup/memory.max", "max\n")]),
            Some(8192)
        );
        let nested = [
            ("sys/fs/cgroup/a/b/memory.max", "900\n"),
            ("sys/fs/cgroup/a/memory.max", "700\n"),
        ];
        assert_eq!(limit_from_fake_cgroups("0::/a/b\n", &nested), Some(700));
        let version_1 = "5:cpu:/docker/c\n4:memory:/docker/c\n0::/\n";
        let file = "sys/fs/cgroup/memory/memory.limit_in_bytes";
        assert_eq!(limit_from_fake_cgroups(version_1, &[(file, "600\n")]), Some(600));
        assert_eq!(
            limit_from_fake_cgroups(version_1, &[(file, "9223372036854771712\n")]),
            Some(8192)
        );
        assert_eq!(memory_limit(Path::new("/nonexistent")), None);
    }

    #[test]
    fn usage_includes_allocated_memory() {
        let allocated = std::hint::black_box(vec![1_u8; 16 << 20]);
        assert!(MemoryUsageReader::open().bytes().unwrap() >= allocated.len() as u64);
    }
}
