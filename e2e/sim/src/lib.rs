//! Nothing: the simulation is a test, `tests/sim`, so that no program is built with it. See docs/developers/decisions.md, no. 3.
