//! A standby cluster: instances that replay the archive of another cluster until they are promoted.

mod following;
mod moves;
mod obstacles;
mod promotion;
mod site;
