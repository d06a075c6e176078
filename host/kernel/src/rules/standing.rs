//! A [`ban`] with its [`grounds`], and the [`guardrails`] and the [`hold`] that limit the ban policy.

pub mod ban;
pub mod grounds;
pub mod guardrails;
pub mod hold;
