//! The keys that must approve policies and other changes, and their approvals.

mod approvers;

pub use approvers::*;
