//! The logic of a pingward cluster, without any I/O.
//!
//! This crate has no clock, sockets, files, threads or logging, and no floats in state. Time, randomness and the
//! network are arguments. The logic is therefore the same on every replica, testable in milliseconds, and replayable on
//! recorded history.
//!
//! Read it in this order:
//!
//! 1. The basic types: [`id`], [`hasher`], [`units`], [`limits`], [`settings`]. [`text`] reads what people write.
//! 2. The commands of the replicated log and their outcomes: [`command`], [`outcome`], [`state`], [`features`].
//! 3. The logic that `apply` calls: members ([`join`], [`members`], [`queue`]), supers ([`roster`]), rounds
//!    ([`settle`], [`judge`], [`ban`], [`standing`], [`guardrails`]), points ([`ledger`]), policies ([`stage`],
//!    [`policies`]) and operators ([`operate`], [`tags`], [`idempotency`],
//!    [`restore`]).
//! 4. What happens before a settlement, in memory only: [`round`].
//! 5. The interface to policies ([`decide`]) and their input ([`columns`]).
//! 6. How others check the supers: [`audit`], [`statement`].
//!
//! Invariant: the kernel verifies signatures and never signs.
#![cfg_attr(not(test), no_std)]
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

extern crate alloc;

pub mod hasher;
pub mod id;
pub mod limits;
pub mod settings;
pub mod text;
pub mod units;

pub mod envelope;

pub mod command;
pub mod features;
pub mod outcome;
pub mod state;

pub mod join;
pub mod members;
pub mod queue;
pub mod restore;
pub mod roster;

pub mod settle;

pub mod reliability;

pub mod ban;
pub mod grounds;
pub mod judge;
pub mod standing;

pub mod guardrails;

pub mod ledger;

pub mod stage;

pub mod permits;
pub mod policies;

pub mod compensate;
pub mod idempotency;
pub mod operate;
pub mod owner;
pub mod preview;
pub mod remove;
pub mod tags;
mod warning;

pub mod canonical;
pub mod divergence;
pub mod random;

pub mod round;

pub mod cbor;
pub mod columns;
pub mod decide;
pub mod outlook;

pub mod backtest;
pub mod shadow;
pub mod shared;
pub mod simulation;

pub mod audit;
pub mod statement;

pub mod records;

#[cfg(test)]
mod scripts;
