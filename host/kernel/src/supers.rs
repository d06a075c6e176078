//! The group of supers: who has a seat ([`roster`]), who may get one ([`permits`]), and a [`restore`] from a [`backup`].

pub mod backup;
pub mod elections;
pub mod handover;
pub mod permits;
pub mod restore;
pub mod roster;
