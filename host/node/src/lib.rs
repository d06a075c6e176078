//! A pingward node, which the command line, the demo and the tests start.
//!
//! A [`config`] describes a node. The [`server`] module starts it: one of the [`roles`], with gRPC and REST beside it.
//! The role of a super makes no decisions: it passes messages to the kernel, and proposes the results to the [`group`].
#![cfg_attr(
    test,
    allow(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing,
        reason = "a test that fails may panic"
    )
)]
#![forbid(unsafe_code)]

pub mod alerts;
pub mod announce;
pub mod audit;
pub mod builtin;
pub mod cluster_time;
pub mod config;
pub mod connected_followers;
pub mod context;
pub mod dial;
pub mod disk_space;
pub mod early_warnings;
pub mod envelope;
pub mod events;
pub mod explain;
pub mod files;
pub mod forecast_fit;
pub mod frames;
pub mod group;
pub mod grpc;
pub mod joining;
pub mod json_input;
pub mod keys;
pub mod known_peers;
pub mod listen;
pub mod mailbox;
pub mod metrics;
pub mod network_faults;
pub mod notify;
pub mod policy_compiler;
pub mod policy_manager;
pub mod problem;
pub mod records;
pub mod rest;
pub mod restore;
pub mod retry;
pub mod roles;
pub mod server;
pub mod shadow;
pub mod statements;
pub mod tasks;
pub mod text;
pub mod tls;
pub mod view;
