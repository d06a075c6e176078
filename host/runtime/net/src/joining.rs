//! How a new node finds its cluster, and how it becomes a super or a validator. `kernel::rules::access::permits` has the
//! rules.

pub mod applicant;
pub mod client;
pub mod token;
