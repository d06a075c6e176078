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
pub mod audit;
pub mod connected_followers;
pub mod context;
pub mod early_warnings;
pub mod explain;
pub mod forecast_fit;
pub mod group;
pub mod grpc;
pub mod joining;
pub mod mailbox;
pub mod metrics;
pub mod notify;
pub mod policy_compiler;
pub mod policy_manager;
pub mod records;
pub mod rest;
pub mod restore;
pub mod roles;
pub mod server;
pub mod shadow;
pub mod statements;
