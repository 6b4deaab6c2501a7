//! Tests of `look` with a real PostgreSQL, and without Kubernetes. Accidents are staged in `shop.sql`, found in the server's WAL, and
//! repaired from a real recovery. pg_dump judges the result.

mod accidents;
mod child;
mod claims;
mod concurrency;
mod database_restores;
mod hard;
mod kubernetes;
mod leftovers;
mod loads;
mod pod;
mod random;
mod realistic;
mod recipes;
mod saved_rows;
mod scene;
mod site;
mod take_backs;
mod takes;
mod undos;

use pgherd_test_kit::postgres;
