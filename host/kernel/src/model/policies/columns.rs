//! The names and meanings of the extra columns that a policy may request.

pub mod extra;
pub(crate) mod labels;
pub(crate) mod legacy;
pub mod table;
