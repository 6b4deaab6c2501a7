//! The optional features. The spec or a command of the plugin turns most of them on.

pub mod certificates;
pub mod memory_guard;
pub mod migration;
pub mod pooler;
pub mod relay;
pub mod runner;
pub mod scripts;
pub mod upgrade;
pub mod warming;
