//! Reads how often the container has reached its CPU limit, with either version of control groups. It touches no volume.

use std::{fs, path::Path};

use pgherd_core::load::summary::Throttled;

/// The counters of the control group with the lowest CPU limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CpuCounters {
    limit_millicores: u64,
    period_us: u64,
    throttled_periods: u64,
}

impl CpuCounters {
    /// None without a limit. A pod can be resized, so the limit is read each time.
    pub(super) fn observe() -> Option<Self> {
        Self::read(Path::new("/"))
    }

    /// What has happened in the `ms` milliseconds since the earlier counters were read.
    pub(super) fn since(self, earlier: Self, ms: u64) -> Throttled {
        let periods = self.throttled_periods.saturating_sub(earlier.throttled_periods);
        Throttled {
            ms: (periods.saturating_mul(self.period_us) / 1_000).min(ms),
            limit_millicores: self.limit_millicores,
        }
    }

    /// A container may see its own group as the top folder, whatever path `/proc` names.
    fn read(root: &Path) -> Option<Self> {
        let lines = fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
        let groups = lines.lines().filter_map(|line| match line.split_once(':')?.1.split_once(':')? {
            ("", group) => Some(("sys/fs/cgroup", group)),
            (controllers, group) => {
                controllers.split(',').any(|name| name == "cpu").then_some(("sys/fs/cgroup/cpu", group))
            }
        });
        let folders = groups.flat_map(|(mount, group)| {
            Path::new(group.trim_start_matches('/')).ancestors().map(move |group| root.join(mount).join(group))
        });
        folders.filter_map(|folder| Self::read_group(&folder)).min_by_key(|group| group.limit_millicores)
    }

    /// A group without a limit has the quota `max` or -1.
    fn read_group(folder: &Path) -> Option<Self> {
        let read = |name: &str| fs::read_to_string(folder.join(name)).ok();
        let limit = read("cpu.max").or_else(|| Some(read("cpu.cfs_quota_us")? + " " + &read("cpu.cfs_period_us")?))?;
        let mut numbers = limit.split_whitespace().map(|number| number.parse::<u64>().ok());
        let (quota_us, period_us) = (numbers.next()??, numbers.next()??);
        let throttled_periods =
            read("cpu.stat")?.lines().find_map(|line| line.strip_prefix("nr_throttled ")?.parse().ok())?;
        Some(Self {
            limit_millicores: quota_us.saturating_mul(1_000).checked_div(period_us)?,
            period_us,
            throttled_periods,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(files: &[(&str, &str)]) -> Option<(u64, u64)> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            fs::create_dir_all(root.path().join(path).parent().unwrap()).unwrap();
            fs::write(root.path().join(path), text).unwrap();
        }
        CpuCounters::read(root.path()).map(|counters| (counters.limit_millicores, counters.throttled_periods))
    }

    #[test]
    fn the_lowest_limit_counts_in_both_versions_of_control_groups() {
        let stat = "nr_periods 90\nnr_throttled 7\nthrottled_usec 5\n";
        let second = [
            ("proc/self/cgroup", "0::/pod/app\n"),
            ("sys/fs/cgroup/pod/app/cpu.max", "max 100000\n"),
            ("sys/fs/cgroup/pod/app/cpu.stat", stat),
        ];
        assert_eq!(read(&second), None);
        let pod = [("sys/fs/cgroup/pod/cpu.max", "50000 100000\n"), ("sys/fs/cgroup/pod/cpu.stat", stat)];
        assert_eq!(read(&[&second[..], &pod].concat()), Some((500, 7)));
        let first = |quota| {
            let (line, period) = ("3:cpuset:/a\n2:cpu,cpuacct:/kubepods/app\n0::/\n", "100000\n");
            read(&[
                ("proc/self/cgroup", line),
                ("sys/fs/cgroup/cpu/cpu.cfs_quota_us", quota),
                ("sys/fs/cgroup/cpu/cpu.cfs_period_us", period),
                ("sys/fs/cgroup/cpu/cpu.stat", stat),
            ])
        };
        assert_eq!([first("10000\n"), first("-1\n")], [Some((100, 7)), None]);
    }
}
