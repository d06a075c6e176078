//! The end of a round. The leader [`calls`] the policies, and every super applies their answers in [`settle`], which
//! lists the steps.
//!
//! `observations` stores what the supers saw. [`standings`] applies the ban policy's answer, and `pay` that of the
//! reward policy. [`exceptions`] records where a member's result differs from them. Afterwards, each follower gets its
//! [`status`].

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
