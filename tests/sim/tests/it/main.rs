//! Tests of simulated clusters, with the model of Raft and with the real one.

mod seeds;

mod model;
mod real;
