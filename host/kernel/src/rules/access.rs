//! Who may do what: [`operators`] with their roles, [`permits`], and requests that people have [`signed`].

pub mod idempotency;
pub mod operators;
pub mod permits;
pub mod signed;
pub(crate) mod texts;
