//! The ways in which a policy can fail.

use core::fmt;

use minicbor::{Decode, Encode};

use crate::Settings;
use crate::base::plain;
use crate::model::settings::Purpose;

crate::named_enum! {
    /// How a policy failed. The number is stored.
    #[derive(PartialOrd, Ord, Encode, Decode)]
    #[cbor(index_only)]
    pub enum FaultKind {
        /// It trapped: a panic, a division by zero, an access out of bounds.
        #[n(0)]
        Trap = "trap",
        /// It used up its fuel.
        #[n(1)]
        Fuel = "fuel",
        /// It exceeded the wall-clock limit. This is never deterministic.
        #[n(2)]
        Deadline = "deadline",
        /// It asked for more memory than its limit.
        #[n(3)]
        Memory = "memory",
        /// It exceeded the depth of its stack. The exact depth depends on the machine code.
        #[n(4)]
        Stack = "stack",
        /// It returned more data than its limit.
        #[n(5)]
        Output = "output",
        /// A column of its answer has the wrong length.
        #[n(6)]
        Length = "length",
        /// A code in its answer is out of range.
        #[n(7)]
        Code = "code",
        /// It returned an error of its own.
        #[n(8)]
        Refused = "refused",
        /// The change of its memory exceeds the limit.
        #[n(9)]
        Delta = "delta",
        /// Its positive points exceed the round's cap.
        #[n(10)]
        Points = "points",
        /// It wrote more to `log` than its limit.
        #[n(11)]
        Log = "log",
        /// The policy is not compiled on this machine or is for another slot, or the host failed while running it. The
        /// policy is not to blame.
        #[n(12)]
        NotPrepared = "not_prepared",
    }
}

impl FaultKind {
    /// Whether the same inputs give the same fault on every machine. Several such faults within 10 rounds lead to a
    /// rollback. Faults of the time limit do so only if they occur in consecutive rounds.
    pub const fn is_deterministic(self) -> bool {
        !matches!(self, Self::Deadline | Self::NotPrepared)
    }

    /// The settings that a policy with this fault has exceeded; none if the fault is an error in the policy.
    pub fn limits(self) -> impl Iterator<Item = &'static str> {
        Settings::keys_for(Purpose::Limit(self)).map(|key| key.name)
    }
}

/// The fault of a policy, with a message for its author.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Fault {
    /// How it failed.
    #[n(0)]
    pub kind: FaultKind,
    /// For example a panic's text, or the column that is too short. It is only for people: the program never evaluates
    /// it. Long messages are cut at [`Fault::MESSAGE_BYTES`], and control characters are replaced.
    #[n(1)]
    pub message: String,
}

impl Fault {
    /// Length at which a message is cut, bytes.
    pub const MESSAGE_BYTES: usize = 1_024;

    /// A fault with its message cut to the limit and control characters replaced.
    pub fn new(kind: FaultKind, message: &str) -> Self {
        Self { kind, message: plain::shortened(message, Self::MESSAGE_BYTES) }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.kind.name(), self.message)
    }
}
