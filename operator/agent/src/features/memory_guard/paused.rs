//! Stops and continues sessions with signals. No session may stay stopped: whatever ends the guard continues them, and if the agent
//! dies, the supervisor kills PostgreSQL.

use std::io;

use nix::sys::signal::Signal;

use super::send;

/// The processes of one pause. Both lists are sorted.
pub(super) struct Paused {
    /// None in a dry run.
    signals: Option<(Signal, Signal)>,
    stopped: Vec<i32>,
    /// These stay free until the pause ends, because a parallel query still has to clean up when its victim is gone.
    released: Vec<i32>,
}

impl Paused {
    pub(super) fn new() -> Self {
        Self { signals: Some((Signal::SIGSTOP, Signal::SIGCONT)), stopped: Vec::new(), released: Vec::new() }
    }

    /// Runs the same code, but sends no signals.
    pub(super) fn for_dry_run() -> Self {
        Self { signals: None, stopped: Vec::new(), released: Vec::new() }
    }

    /// Stops those of the sessions that run and were not released.
    pub(super) fn stop(&mut self, sessions: &[i32]) -> io::Result<()> {
        for pid in sessions {
            if let (Err(place), Err(_)) = (self.stopped.binary_search(pid), self.released.binary_search(pid))
                && send(*pid, self.signals.map(|(stop, _)| stop))?
            {
                self.stopped.insert(place, *pid);
            }
        }
        Ok(())
    }

    /// Takes over the sessions that another thread has stopped, and continues those that were released here. It stops the others
    /// again, because the end of the last pause may have continued them since.
    pub(super) fn adopt(&mut self, mut other: Self) -> io::Result<()> {
        self.stop(&other.stopped)?;
        other.stopped.retain(|pid| self.stopped.binary_search(pid).is_err());
        Ok(())
    }

    /// Lets these processes run for the rest of the pause.
    pub(super) fn release(&mut self, pids: &[i32]) -> io::Result<()> {
        for pid in pids {
            if let Err(place) = self.released.binary_search(pid) {
                self.released.insert(place, *pid);
            }
            if let Ok(place) = self.stopped.binary_search(pid) {
                send(*pid, self.signals.map(|(_, resume)| resume))?;
                self.stopped.remove(place);
            }
        }
        Ok(())
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        for pid in &self.stopped {
            if let Err(error) = send(*pid, self.signals.map(|(_, resume)| resume)) {
                tracing::error!(error = %error, pid, "the memory guard has failed to continue a paused session");
            }
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::{
        panic::{AssertUnwindSafe, catch_unwind},
        process::{Child, Command},
    };

    use nix::{
        sys::wait::{WaitPidFlag, WaitStatus, waitpid},
        unistd::Pid,
    };

    use super::*;

    struct Session(Child);

    impl Session {
        fn start() -> Self {
            Self(Command::new("sleep").arg("30").spawn().unwrap())
        }

        fn pid(&self) -> i32 {
            self.0.id().try_into().unwrap()
        }

        fn await_stop(&self) {
            let status = waitpid(Pid::from_raw(self.pid()), Some(WaitPidFlag::WUNTRACED)).unwrap();
            assert!(matches!(status, WaitStatus::Stopped(..)), "{status:?}");
        }

        /// A signal that is still on its way counts too.
        fn is_stopped(&self) -> bool {
            let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap();
            status.contains("(stopped)") || !status.contains("ShdPnd:\t0000000000000000")
        }
    }

    impl Drop for Session {
        fn drop(&mut self) {
            self.0.kill().unwrap();
            self.0.wait().unwrap();
        }
    }

    #[test]
    fn a_panic_of_the_guard_continues_the_sessions() {
        let (session, mut paused) = (Session::start(), Paused::new());
        paused.stop(&[session.pid()]).unwrap();
        session.await_stop();
        let guard = AssertUnwindSafe(move || {
            let _paused = paused;
            panic!("the guard fails");
        });
        assert!(catch_unwind(guard).is_err());
        assert!(!session.is_stopped());
    }

    #[test]
    fn a_late_brake_leaves_the_victim_running_and_the_others_paused() {
        let (victim, other, mut paused, mut brake) = (Session::start(), Session::start(), Paused::new(), Paused::new());
        paused.release(&[victim.pid()]).unwrap();
        brake.stop(&[victim.pid(), other.pid()]).unwrap();
        victim.await_stop();
        other.await_stop();
        paused.adopt(brake).unwrap();
        assert_eq!([victim.is_stopped(), other.is_stopped()], [false, true]);
        drop(paused);
        assert!(!other.is_stopped());
    }

    #[test]
    fn the_end_of_one_pause_does_not_undo_the_next() {
        let (session, [mut last, mut brake, mut next]) = (Session::start(), [(); 3].map(|()| Paused::new()));
        last.stop(&[session.pid()]).unwrap();
        brake.stop(&[session.pid()]).unwrap();
        drop(last);
        assert!(!session.is_stopped());
        next.adopt(brake).unwrap();
        session.await_stop();
    }

    #[test]
    fn a_released_victim_is_not_stopped_again_and_a_dry_run_stops_nobody() {
        let (victim, mut paused, mut dry_run) = (Session::start(), Paused::new(), Paused::for_dry_run());
        paused.stop(&[victim.pid()]).unwrap();
        victim.await_stop();
        paused.release(&[victim.pid()]).unwrap();
        paused.stop(&[victim.pid()]).unwrap();
        dry_run.stop(&[victim.pid()]).unwrap();
        assert!(!victim.is_stopped());
    }
}
