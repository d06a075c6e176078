//! Tests of simulated clusters, with the model of Raft and with the real one.
//!
//! They simulate many hours, so `cargo test` does not run them. `.ci/run clusters` does, with optimisation.

mod seeds;

mod model;
mod real;
