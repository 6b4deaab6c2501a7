//! Makes a small database as slow as a large one: `slow_disk.c` delays each write of a process of PostgreSQL.

use std::{fs, os::unix::fs::symlink, process::Command, time::Duration};

use pgherd_test_kit::again;

use super::Cluster;

const LIBRARY: &str = "slow_disk.so";

/// Runs the test again with the library loaded into each PostgreSQL. True when that was done.
pub fn ran_with_slow_disk() -> bool {
    if again::is_second_run() {
        return false;
    }
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let (source, library) = (folder.path().join("slow_disk.c"), folder.path().join(LIBRARY));
    fs::write(&source, include_str!("slow_disk.c")).unwrap();
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-Wall", "-Wextra", "-Werror", "-o"]).args([&library, &source]);
    assert!(compiler.status().unwrap().success(), "slow_disk.c does not compile");
    again::run_with(&[("LD_PRELOAD", library.display().to_string())]);
    true
}

/// A process whose writes can be delayed.
#[derive(Clone, Copy)]
pub enum Writer {
    Startup,
    Checkpointer,
}

impl Cluster {
    /// Delays each write of this process from now on, also after a restart. No delay lets a write that waits go on at once.
    pub fn delay_writes(&self, pod: &str, writer: Writer, delay: Duration) {
        let name = match writer {
            Writer::Startup => "slow-startup",
            Writer::Checkpointer => "slow-checkpointer",
        };
        self.set_delay(pod, name, delay);
    }

    /// Delays each reading of the control file by the agent from now on.
    pub fn delay_control_file(&self, pod: &str, delay: Duration) {
        self.set_delay(pod, "slow-control", delay);
    }

    fn set_delay(&self, pod: &str, name: &str, delay: Duration) {
        let home = self.root.path().join(pod);
        symlink(delay.as_millis().to_string(), home.join("next-delay")).unwrap();
        fs::rename(home.join("next-delay"), home.join(name)).unwrap();
    }
}
