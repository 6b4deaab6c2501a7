//! `spec.backup.restoreOnCreate`: clusters from one manifest that follow each other in one store, or meet there.

mod empty_start;
mod losses;
mod rivals;
mod site;
