//! Text that PostgreSQL reads: configuration, host-based authentication and quoting. Renders and checks; writes nothing. And the
//! checksums of its pages, and the size of its WAL.

pub mod amount;
pub mod buffered_pages;
pub mod comparison;
pub mod conf;
pub mod conf_file;
pub mod connection;
pub mod content;
pub mod demotion_token;
pub mod dump_contents;
pub mod extra_keys;
pub mod fitting;
pub mod harmful;
pub mod hba;
pub mod inherited;
pub mod logical_slots;
pub mod lsn;
pub mod memory_guard;
pub mod modules;
pub mod outdated;
pub mod page;
pub mod parameters;
pub mod processor;
pub mod quote;
pub mod rewind;
pub mod roles;
pub mod segment;
pub mod session_settings;
pub mod shutdown;
pub mod source;
pub mod standby_minimums;
pub mod statements;
pub mod time;
pub mod timeline;
pub mod version;
pub mod wal_size;
