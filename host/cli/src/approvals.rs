//! The keys that must approve policies and other changes, and their approvals.

pub mod approvers;
pub mod change;
pub(crate) mod policy;
