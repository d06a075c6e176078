//! Commands for records and statements, and for the validators that sign them.

pub mod record;
pub mod statement;
pub mod validators;
pub mod verify;
