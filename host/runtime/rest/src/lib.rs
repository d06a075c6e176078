//! The part of the REST API that every role has: the steps of a request, the console, and the routes of status, health,
//! metrics, events and records.
//!
//! A role implements [`RoleApi`]. It brings its own routes as a [`RouteTable`], and its answers to the shared ones.
//! [`App::routers`] combines both. A route of another role gives an error that names a node to ask.
//!
//! Every request passes [`serve`], which limits the number and the duration of requests. Handlers read it through
//! [`input`] and [`access`], and do slow work within the [`requester`]'s share of the [`capacity`].
//! Every error is an [`api::problem::Problem`].
//!
//! Invariants: no client input causes a panic. Every route has a [`Right`](api::operation::Right), which is checked before its
//! handler runs, and its [`parameters`]. Clients without a token can at most read, send signed data and, if `records.raw` is `open`, submit
//! unsigned records.
#![forbid(unsafe_code)]

pub mod access;
pub mod admin_socket;
mod app;
mod body;
pub mod bus;
pub mod capacity;
pub mod compression;
mod console;
mod context;
pub mod cors;
mod deadline;
mod directory;
pub mod end_mark;
mod event_stream;
mod events;
mod health;
pub mod hook_test;
pub mod idempotency;
pub mod input;
pub mod metrics;
mod other_roles;
pub mod paging;
pub mod parameters;
pub mod profiling;
pub mod records;
mod refusal_log;
pub mod repeats;
mod request_id;
pub mod requester;
mod route_table;
pub mod serve;
pub mod short_ids;
mod short_names;
pub mod signature;
pub mod signed;
pub mod startup;
mod status;
pub mod tag;
pub mod watch;

pub use app::{App, Routers, routes, store_failed};
pub use context::{Answer, Context, RoleApi, wrong_role};
pub use route_table::{Route, RouteTable, Routes, Served, describe};
