//! The agent's two processes. The supervisor is PID 1 and the fence. Its child starts all tasks, and then runs the control loop.

pub mod control_loop;
pub mod install;
pub mod run;
pub mod supervisor;
