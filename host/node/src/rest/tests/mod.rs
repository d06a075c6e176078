//! Tests of the API, mostly without a socket: every route, every error, and that errors have no effect.

mod backup;
mod claims;
mod cluster;
mod console;
mod decisions;
mod entries;
mod event_source;
mod events;
mod explain;
mod forecast;
mod idempotency;
mod inputs;
mod lists;
mod metrics;
mod node_removal;
mod openapi;
mod owners;
mod pair;
mod problems;
mod reads;
mod rig;
mod short_ids;
mod socket;
mod stage;
mod tags;
mod web;
