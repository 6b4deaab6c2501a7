//! The optional features. The spec turns each of them on or off.

pub mod certificates;
pub mod memory_guard;
pub mod migration;
pub mod pooler;
pub mod scripts;
pub mod upgrade;
pub mod warming;
