//! What a cluster stores and exchanges: a [`command`] changes rows, and yields an [`outcome`].
//!
//! The rows lie in folders by subject, each with the methods that need no other part of the state. A subject's module
//! exports all its types.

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
