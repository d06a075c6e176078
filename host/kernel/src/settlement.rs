//! The end of a round. [`settle`] applies the decisions of the policies, and the [`guardrails`] limit them.

pub mod ban;
pub mod exceptions;
pub mod grounds;
pub mod guardrails;
mod pay;
pub mod pay_flow;
pub mod settle;
pub mod standings;
