//! Corrections of the cluster's time.

mod rewind;

pub use rewind::*;
