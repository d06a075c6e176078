//! The end of a round. Begin with [`settle`], which lists the steps.
//!
//! `observations` stores what the supers saw. [`standings`] applies the ban policy's answer, and `pay` that of the
//! reward policy. The [`guardrails`] limit both answers, and [`exceptions`] records where a member's result differs
//! from them.

mod answers;
pub mod ban;
pub mod deductions;
pub mod exceptions;
pub mod grounds;
pub mod guardrails;
pub mod hold;
mod observations;
mod pay;
pub mod pay_flow;
mod record;
pub mod settle;
pub mod standings;
