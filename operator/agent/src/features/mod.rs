//! The optional features. Each is used only if the spec asks for it.

pub mod migration;
pub mod pooler;
pub mod scripts;
pub mod upgrade;
