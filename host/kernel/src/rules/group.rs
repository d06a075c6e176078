//! The group of supers: who has a seat ([`roster`]), who may get one ([`permits`](super::access::permits)), and a [`restore`](crate::restore) from a [`backup`](crate::restore::backup).

pub mod divergence;
pub mod elections;
pub mod handover;
pub mod roster;
