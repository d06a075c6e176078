//! Tests with real processes. [`kit`] starts and observes them. The other modules test groups of supers with real
//! faults: processes are killed, paused and disconnected while clients use them, and all answers are checked.
//!
//! [`faults`] starts a group ([`supers`], [`net`], [`followers`], [`record_nodes`]), puts it under load ([`load`]),
//! injects faults, and checks invariants ([`audit`]). [`linearizability`] checks whether a history is linearizable,
//! with [`wallet`] as the model.
#![allow(clippy::indexing_slicing, reason = "a missing field of JSON is null")]
#![forbid(unsafe_code)]

pub mod audit;
pub mod faults;
pub mod followers;
pub mod kit;
pub mod linearizability;
pub mod load;
pub mod net;
pub mod record_nodes;
pub mod supers;
pub mod wallet;
