//! Tests that need whole nodes of several roles, which run in one process.
#![cfg(test)]
#![forbid(unsafe_code)]

mod follower;
mod follower_streams;
mod kit;
mod metrics;
mod nodes;
mod notify;
mod steady_platform;
mod stub_super;
