//! The roles of nodes.

use std::fmt;

use kernel::supers::permits::TrustedRole;

/// What a node does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Pings followers, settles rounds and stores the replicated state.
    Super,
    /// Answers pings and earns points.
    Follower,
    /// Evaluates, signs and stores records.
    Validator,
    /// Sends the addresses of supers and validators to new nodes.
    Bootstrap,
}

impl Role {
    /// All roles of this release.
    pub const ALL: [Self; 4] = [Self::Super, Self::Follower, Self::Validator, Self::Bootstrap];
    /// The words of all roles, in the order of [`Self::ALL`].
    pub const NAMES: [&'static str; 4] = ["super", "follower", "validator", "bootstrap"];

    /// The word for the role in config, commands and API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Super => "super",
            Self::Follower => "follower",
            Self::Validator => "validator",
            Self::Bootstrap => "bootstrap",
        }
    }

    /// `None` for the roles that anybody may take.
    #[must_use]
    pub const fn trusted(self) -> Option<TrustedRole> {
        match self {
            Self::Super => Some(TrustedRole::Super),
            Self::Validator => Some(TrustedRole::Validator),
            Self::Follower | Self::Bootstrap => None,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
