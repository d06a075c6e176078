//! Options and steps that several commands of operators share.

pub(crate) mod change;
pub(crate) mod selection;
pub(crate) mod start;
pub mod units;
