//! The roles of nodes.

use kernel::model::access::TrustedRole;

kernel::named_enum! {
    /// What a node does.
    #[derive(PartialOrd, Ord)]
    pub enum Role {
        /// Pings followers, settles rounds and stores the replicated state.
        Super = "super",
        /// Answers pings and earns points.
        Follower = "follower",
        /// Evaluates, signs and stores records.
        Validator = "validator",
        /// Sends the addresses of supers and validators to new nodes.
        Bootstrap = "bootstrap",
    }
}

impl Role {
    /// `None` for the roles that anybody may take.
    pub const fn trusted(self) -> Option<TrustedRole> {
        match self {
            Self::Super => Some(TrustedRole::Super),
            Self::Validator => Some(TrustedRole::Validator),
            Self::Follower | Self::Bootstrap => None,
        }
    }
}
