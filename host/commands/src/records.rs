//! Commands for records and statements, and for the validators that sign them.

pub(crate) mod budget;
mod import;
mod list;
mod reader;
pub mod record;
mod reopen;
mod resume;
pub mod saved;
pub(crate) mod sets;
pub(crate) mod submission;
pub mod submit;
pub mod validators;
pub mod verify;
mod watch;
