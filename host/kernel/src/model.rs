//! The replicated state machine: a [`command`] changes the [`state`](crate::state), and yields an [`outcome`].

pub mod access;
pub mod approvals;
pub mod checks;
pub mod command;
pub mod features;
pub mod members;
pub(crate) mod meta;
pub mod operation_properties;
pub mod outcome;
pub mod points;
pub mod policies;
pub mod records;
pub mod restore;
pub mod rounds;
pub mod settings;
pub mod standing;
pub mod time;
