//! The replicated state machine: a [`command`] changes the [`state`], and yields an [`outcome`].

pub mod attachment;
pub mod canonical;
pub mod command;
pub mod divergence;
pub mod features;
pub mod outcome;
pub mod settings;
pub mod state;
pub(crate) mod texts;
