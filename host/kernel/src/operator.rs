//! The changes that operators make ([`operate`]), with their [`properties`], their retries and their [`preview`].

pub mod config_file;
pub mod idempotency;
pub mod maintenance;
pub mod names;
pub mod operate;
pub mod page;
pub mod preview;
pub mod properties;
pub mod repeats;
pub mod tags;
