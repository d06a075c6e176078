//! Tests that need several roles.

mod description;
mod follower;
mod follower_streams;
mod kit;
mod metrics;
mod nodes;
mod notify;
mod rest;
mod stub_super;
