//! How much memory this process has. [`pgherd_core::backup::windows`] decides what to do with it.

use std::{fs, path::Path};

use pgherd_core::backup::windows::Allowance;

/// What this process may spend on the object store. The agent asks `InstanceConfig::allowance` instead.
#[must_use]
pub fn observe_allowance(parallelism: Option<u32>) -> Allowance {
    Allowance { memory: observe_memory_limit(), parallelism }
}

/// The lowest limit of this process's control groups, or else the machine's memory, in bytes. It reads a few small files, and a pod
/// that is resized gets another answer.
#[must_use]
pub fn observe_memory_limit() -> Option<u64> {
    read_limit(Path::new("/"))
}

fn read_limit(root: &Path) -> Option<u64> {
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let of_groups = groups.lines().filter_map(|line| read_group_limit(root, line));
    of_groups.chain(read_machine_memory(root)).min()
}

/// `line` is one of `/proc/self/cgroup`. A container may see its own group as the top folder, whatever path the line has.
fn read_group_limit(root: &Path, line: &str) -> Option<u64> {
    let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
    let (mount, file) = match controllers {
        "" => ("sys/fs/cgroup", "memory.max"),
        _ if controllers.split(',').any(|name| name == "memory") => ("sys/fs/cgroup/memory", "memory.limit_in_bytes"),
        _ => return None,
    };
    // A group without a limit says "max", or a number far above the machine's memory.
    let read = |group: &Path| fs::read_to_string(root.join(mount).join(group).join(file)).ok()?.trim().parse().ok();
    Path::new(group.trim_start_matches('/')).ancestors().filter_map(read).min()
}

fn read_machine_memory(root: &Path) -> Option<u64> {
    let text = fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_of(files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        read_limit(root.path())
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
