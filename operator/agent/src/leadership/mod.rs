//! What lets a primary go on in its term: the renewals of the Lease, the failsafe, and the admission of clients.

pub mod admission;
pub mod failsafe;
pub mod keep;
