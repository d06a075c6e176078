//! The end of a round. Begin with [`settle`], which lists the steps.
//!
//! `observations` stores what the supers saw. [`standings`] applies the ban policy's answer, and `pay` that of the
//! reward policy. The [`guardrails`](super::standing::guardrails) limit both answers, and [`exceptions`] records where a member's result differs
//! from them.

pub mod accept;
mod answers;
pub mod calls;
pub mod exceptions;
mod observations;
mod pay;
mod record;
pub mod settle;
pub mod shortening;
pub mod standings;
pub mod status;
pub mod warning;
pub mod welcome;
