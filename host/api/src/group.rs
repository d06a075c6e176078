//! The group of supers.

mod supers;

pub use supers::*;
