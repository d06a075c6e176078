//! Services, the results of their checks, and their places in the pool.

use core::fmt;

use minicbor::{Decode, Encode};

pub mod damping;
pub mod exchange;
pub mod expiry;
pub mod failure;
pub mod finding;
pub mod instructions;
pub mod ipv6;
pub mod pool;
pub mod report;
pub mod result;
pub mod service;
pub mod spot;

pub use damping::Damping;
pub use exchange::{Grades, Reply, Request, Seed, Transport};
pub use expiry::{CertificateChange, CertificateKind, ExpiringCertificate, Expiry};
pub use failure::{CommonCause, Failure, UsualTimes};
pub use instructions::{Instructions, NotFollowed, Redirects};
pub use ipv6::Ipv6Results;
pub use pool::{OldCause, PoolPlace, Renewal};
pub use report::{CheckColumns, CheckCounts, CheckReport, CheckedRound, PartialChecks};
pub use result::{CheckOutcome, CheckResult, Conclusion, HostReason, Verdict};
pub use service::{Endpoint, Host, Service, ServiceError, Spelling};
pub use spot::{SpotCheck, SpotChecks, SpotResult};

/// What checks do: the setting `checks.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
#[cbor(index_only)]
pub enum CheckMode {
    /// No checks run.
    #[default]
    #[n(0)]
    Off,
    /// Policies can read the results as extra columns.
    #[n(1)]
    Observe,
    /// A member is up only if it answers and passes.
    #[n(2)]
    Enforce,
}

impl CheckMode {
    /// The names, in the order of the setting's numbers.
    pub const NAMES: [&str; 3] = ["off", "observe", "enforce"];

    /// The mode of the setting's number.
    pub const fn from_number(number: u64) -> Self {
        match number {
            0 => Self::Off,
            1 => Self::Observe,
            _ => Self::Enforce,
        }
    }

    /// The name in the config file and the API.
    pub const fn name(self) -> &'static str {
        let [off, observe, enforce] = Self::NAMES;
        match self {
            Self::Off => off,
            Self::Observe => observe,
            Self::Enforce => enforce,
        }
    }
}

impl fmt::Display for CheckMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
