//! Write a check in Rust. A check tests the service of a member: it builds a [`Request`] from a [`Seed`], and maps the
//! [`Reply`] to a [`Verdict`]. The host does all I/O, and reports connection errors and timeouts itself.
//!
//! ```
//! use pingward_sdk::check::{Check, Outcome, Reply, Request, Seed, Transport, Verdict};
//! use pingward_sdk::{About, Config, Policy, reasons, testing::Trial};
//!
//! /// Passes services whose queue has at most `limit` jobs.
//! pub struct Rule {
//!     limit: i64,
//! }
//!
//! reasons! {
//!     /// The host replaces `{number}` with the verdict's value.
//!     pub enum Why of rule: &Rule {
//!         NoNumber: "the body is not a number",
//!         Jobs: format!("{{number}} jobs are waiting, limit {}", rule.limit),
//!     }
//! }
//!
//! impl Policy for Rule {
//!     fn configure(config: &mut Config) -> Result<Self, String> {
//!         Ok(Self { limit: config.integer("limit", 10, 0..=1_000)? as i64 })
//!     }
//!
//!     fn about(&self) -> About {
//!         About::new("my-check", "0.1.0").reasons(Why::texts(self))
//!     }
//! }
//!
//! impl Check for Rule {
//!     fn transport(&self) -> Transport {
//!         Transport::Http
//!     }
//!
//!     fn prepare(&self, _seed: &Seed, _now_ms: u64) -> Request {
//!         Request::get("/queue")
//!     }
//!
//!     fn judge(&self, reply: &Reply) -> Verdict {
//!         match reply.text().and_then(|text| text.parse().ok()) {
//!             None => Verdict::failed(Why::NoNumber),
//!             Some(jobs) => Verdict::passed_if(jobs <= self.limit, Why::Jobs).value(jobs),
//!         }
//!     }
//! }
//!
//! pingward_sdk::export_check!(Rule);
//!
//! let trial = Trial::<Rule>::new("{}").unwrap();
//! let judged = trial.judge(&Reply::http(200, "12\n"));
//! assert_eq!(judged, (Outcome::Failed, "{number} jobs are waiting, limit 10", 12));
//! ```
//!
//! Reward and ban policies read the results of checks with [`Members::checks`](crate::Members::checks).

// The functions of this module are generic or `#[inline]`, so only the crates that call them compile them. This keeps
// them from changing the bytes of other components.

mod exchange;
#[doc(hidden)]
pub mod export;
mod results;
mod settings;
#[cfg(not(target_arch = "wasm32"))]
pub(crate) mod trial;

pub use exchange::{REPLY_BYTES, REQUEST_BYTES, Reply, Request, Seed};
pub use results::Results;
pub use settings::{Limit, excerpt};

use crate::{Policy, Reason};

/// A check of a service. Its [`About`](crate::About) can have reasons, but no memory and no extra columns.
///
/// The text of a reason can show the verdict's value: `{number}` as it is, `{seconds}` or `{micros}` as a duration.
pub trait Check: Policy {
    /// How the host carries the requests.
    fn transport(&self) -> Transport;

    /// Builds the request for one member. `now_ms` is the time in ms since 1970.
    fn prepare(&self, seed: &Seed, now_ms: u64) -> Request;

    /// Judges one reply. The member chooses every byte of it, so judge nonsense as failed. A panic voids the check, and
    /// a member that can cause one is never found to have failed.
    fn judge(&self, reply: &Reply) -> Verdict;
}

/// How the host carries a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// HTTP without encryption.
    Http = 0,
    /// HTTP over TLS, with a certificate that the super's system trusts.
    Https = 1,
    /// Bytes on a TCP connection.
    Tcp = 2,
    /// Bytes on a TLS connection, with a certificate that the super's system trusts.
    Tls = 3,
    /// One datagram in each direction.
    Udp = 4,
}

/// Whether a service passed a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The service does not work.
    Failed = 0,
    /// The service works.
    Passed = 1,
    /// There is no judgement. This counts neither for nor against the member.
    Unknown = 2,
}

/// The judgement on one reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Passed, failed or unknown.
    pub outcome: Outcome,
    /// One of the check's [`reasons!`](crate::reasons), or [`Reason::NONE`].
    pub reason: Reason,
    /// A number for the reason's text and for policies, such as an age or a block height; 0 = none.
    pub value: i64,
}

impl Verdict {
    /// The service works.
    #[must_use]
    #[inline]
    pub fn passed(reason: impl Into<Reason>) -> Self {
        Self { outcome: Outcome::Passed, reason: reason.into(), value: 0 }
    }

    /// The service does not work. The node's owner sees the reason.
    #[must_use]
    #[inline]
    pub fn failed(reason: impl Into<Reason>) -> Self {
        Self { outcome: Outcome::Failed, reason: reason.into(), value: 0 }
    }

    /// The reply permits no judgement. The member gets no strike and keeps its place in the pool, so do not use this for
    /// replies that are wrong.
    #[must_use]
    #[inline]
    pub fn unknown(reason: impl Into<Reason>) -> Self {
        Self { outcome: Outcome::Unknown, reason: reason.into(), value: 0 }
    }

    /// Passed or failed, with a reason that fits both, such as `{seconds} behind, limit 6 h`.
    #[must_use]
    #[inline]
    pub fn passed_if(has_passed: bool, reason: impl Into<Reason>) -> Self {
        if has_passed { Self::passed(reason) } else { Self::failed(reason) }
    }

    /// Sets the value.
    #[must_use]
    #[inline]
    pub const fn value(mut self, value: i64) -> Self {
        self.value = value;
        self
    }
}

/// Exports a [`Check`] as a component of the world `check-policy`. Use it once in a crate. In native builds it has no
/// effect.
#[macro_export]
macro_rules! export_check {
    ($rule:ty) => {
        #[cfg(target_arch = "wasm32")]
        const _: () = {
            use $crate::bindings::check as world;
            use $crate::check::export::{self, types};
            struct Component;
            impl types::Guest for Component {
                fn describe(config: String) -> Result<types::Description, String> {
                    export::describe::<$rule>(&config)
                }
                fn prepare(config: String, now_ms: u64, seeds: Vec<Vec<u8>>) -> Result<Vec<types::Request>, String> {
                    export::prepare::<$rule>(&config, now_ms, &seeds)
                }
                fn judge(config: String, replies: Vec<types::Reply>) -> Result<Vec<types::Verdict>, String> {
                    export::judge::<$rule>(&config, replies)
                }
            }
    world::export_world!(Component with_types_in world);
        };
    };
}
