//! The group of supers: who has a seat ([`roster`]), who leads ([`elections`], [`handover`]), and whether all have the
//! same state ([`divergence`]).

pub mod divergence;
pub mod elections;
pub mod handover;
pub mod roster;
