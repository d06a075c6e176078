//! A cluster can require that several named keys sign its [`policies`], and other [`changes`] such as payouts.

pub mod changes;
pub mod policies;
pub mod words;
