//! Tests that need several roles.

mod description;
mod follower;
mod metrics;
mod nodes;
mod notify;
mod rest;
mod streams;
mod stub_super;
