//! The group of supers: who has a seat ([`roster`]), who leads ([`elections`], [`step_down`]), and whether all have the
//! same state ([`divergence`]).

pub mod divergence;
pub mod elections;
pub mod roster;
pub mod step_down;
