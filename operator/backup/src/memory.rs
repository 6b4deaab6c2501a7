//! How much memory this process has. [`pgherd_core::backup::windows`] decides what to do with it.

use std::{
    fs::{self, File},
    io::{self, Read},
    path::{Path, PathBuf},
};

use pgherd_core::backup::windows::TransferBudget;

/// What this process may spend on the object store. The agent asks `InstanceConfig::transfer_budget` instead.
#[must_use]
pub fn observe_transfer_budget(parallelism: Option<u32>) -> TransferBudget {
    TransferBudget { memory: observe_memory_limit(), parallelism }
}

/// The lowest limit of this process's control groups, or else the machine's memory, in bytes. It reads a few small files, and a pod
/// that is resized gets another answer.
#[must_use]
pub fn observe_memory_limit() -> Option<u64> {
    read_limit(Path::new("/"))
}

/// The control group whose memory limit this process would reach first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitedGroup {
    /// The limit in bytes.
    pub limit: u64,
    folder: PathBuf,
    files: &'static Files,
}

/// The names that one version of control groups uses.
#[derive(Debug, PartialEq, Eq)]
struct Files {
    mount: &'static str,
    limit: &'static str,
}

const VERSION_1: Files = Files { mount: "sys/fs/cgroup/memory", limit: "memory.limit_in_bytes" };
const VERSION_2: Files = Files { mount: "sys/fs/cgroup", limit: "memory.max" };

impl LimitedGroup {
    /// None if no group has a limit below the machine's memory.
    #[must_use]
    pub fn observe() -> Option<Self> {
        Self::read(Path::new("/"))
    }

    fn read(root: &Path) -> Option<Self> {
        let lines = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
        let lowest = lines.lines().filter_map(|line| Self::read_line(root, line)).min_by_key(|group| group.limit)?;
        // A group without a limit says "max", or a number far above the machine's memory.
        read_machine_memory(root).is_none_or(|machine| lowest.limit < machine).then_some(lowest)
    }

    /// `line` is one of `/proc/self/cgroup`. A container may see its own group as the top folder, whatever path the line has.
    fn read_line(root: &Path, line: &str) -> Option<Self> {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let files = match controllers {
            "" => &VERSION_2,
            _ if controllers.split(',').any(|name| name == "memory") => &VERSION_1,
            _ => return None,
        };
        let read = |group: &Path| {
            let folder = root.join(files.mount).join(group);
            let limit = fs::read_to_string(folder.join(files.limit)).ok()?.trim().parse().ok()?;
            Some(Self { limit, folder, files })
        };
        Path::new(group.trim_start_matches('/')).ancestors().filter_map(read).min_by_key(|group| group.limit)
    }

    /// The bytes that count towards the limit, and that the kernel can't take back. Version 1 does not show how large the processes'
    /// `page_tables` are, so the caller has to add them up.
    ///
    /// # Errors
    /// A file of the group can't be read, or lacks a line.
    pub fn observe_used(&self, page_tables: u64) -> io::Result<u64> {
        if *self.files == VERSION_1 {
            let [private, shared] = self.read_statistics(["total_rss", "total_shmem"])?;
            return Ok(private + shared + page_tables);
        }
        // A large file can enter or leave the cache between two reads, and must not count as used then.
        let before = self.read_total()?;
        let [files, shared, kernel_caches] = self.read_statistics(["file", "shmem", "slab_reclaimable"])?;
        Ok(before.min(self.read_total()?).saturating_sub(files.saturating_sub(shared) + kernel_caches))
    }

    fn read_total(&self) -> io::Result<u64> {
        fs::read_to_string(self.folder.join("memory.current"))?.trim().parse().map_err(io::Error::other)
    }

    fn read_statistics<const N: usize>(&self, names: [&str; N]) -> io::Result<[u64; N]> {
        // The file has no size, so the usual function would read it in many small steps. An idle instance does this ten times a second.
        let (mut text, mut values) = (String::with_capacity(4096), [0; N]);
        File::open(self.folder.join("memory.stat"))?.take(u64::MAX).read_to_string(&mut text)?;
        for (name, value) in names.into_iter().zip(&mut values) {
            let found = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
            *value = found.ok_or_else(|| io::Error::other(format!("memory.stat has no line {name}")))?;
        }
        Ok(values)
    }
}

fn read_limit(root: &Path) -> Option<u64> {
    LimitedGroup::read(root).map(|group| group.limit).or_else(|| read_machine_memory(root))
}

fn read_machine_memory(root: &Path) -> Option<u64> {
    let text = fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_root(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        root
    }

    fn limit_of(files: &[(&str, &str)]) -> Option<u64> {
        read_limit(write_root(files).path())
    }

    #[test]
    fn caches_are_not_used_memory_and_the_sockets_of_version_2_are() {
        let used = |files: &[(&str, &str)]| {
            let root = write_root(files);
            LimitedGroup::read(root.path()).unwrap().observe_used(5).ok()
        };
        let (line, limit) = (("proc/self/cgroup", "0::/\n"), ("sys/fs/cgroup/memory.max", "4096\n"));
        let stat =
            "anon 100\nfile_mapped 7\nfile 900\nsock 60\npagetables 5\nshmem_thp 7\nshmem 20\nslab_reclaimable 35\n";
        let total = ("sys/fs/cgroup/memory.current", "1100\n");
        assert_eq!(used(&[line, limit, total, ("sys/fs/cgroup/memory.stat", stat)]), Some(185));
        assert_eq!(used(&[line, limit, total, ("sys/fs/cgroup/memory.stat", "anon 100\n")]), None);
        let (line, limit) =
            (("proc/self/cgroup", "4:memory:/app\n"), ("sys/fs/cgroup/memory/memory.limit_in_bytes", "4096\n"));
        let stat = "rss 1\ntotal_cache 900\ntotal_rss 100\ntotal_rss_huge 7\ntotal_shmem 20\n";
        assert_eq!(used(&[line, limit, ("sys/fs/cgroup/memory/memory.stat", stat)]), Some(125));
    }

    #[test]
    fn the_lowest_limit_counts_in_both_versions_of_control_groups() {
        let machine = ("proc/meminfo", "MemTotal:       8 kB\nMemFree: 1 kB\n");
        let (second, nested) = (("proc/self/cgroup", "0::/\n"), ("proc/self/cgroup", "0::/pod/app\n"));
        let first = ("proc/self/cgroup", "5:cpu:/other\n4:memory:/kubepods/pod/app\n0::/\n");
        assert_eq!(limit_of(&[]), None);
        assert_eq!(limit_of(&[machine, second, ("sys/fs/cgroup/memory.max", "max\n")]), Some(8192));
        assert_eq!(limit_of(&[machine, second, ("sys/fs/cgroup/memory.max", "4096\n")]), Some(4096));
        let (pod, app) = (("sys/fs/cgroup/pod/memory.max", "100\n"), ("sys/fs/cgroup/pod/app/memory.max", "200\n"));
        assert_eq!(limit_of(&[machine, nested, pod, app]), Some(100));
        assert_eq!(limit_of(&[machine, first, ("sys/fs/cgroup/memory/memory.limit_in_bytes", "300\n")]), Some(300));
    }
}
