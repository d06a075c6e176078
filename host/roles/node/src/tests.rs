//! Tests that need several roles.

mod follower;
mod follower_streams;
mod kit;
mod metrics;
mod nodes;
mod notify;
mod steady_platform;
mod stub_super;
