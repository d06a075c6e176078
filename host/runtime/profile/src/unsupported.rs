//! Replaces the module `sampling` on systems whose stacks it cannot read.

use crate::{Kind, Profile, StartError};

/// Whether this system can record profiles.
pub const IS_SUPPORTED: bool = false;

/// A recording, which cannot exist on this system.
#[derive(Debug)]
pub enum Recording {}

impl Recording {
    /// # Errors
    /// Always.
    pub fn start(_: Kind) -> Result<Self, StartError> {
        Err(std::io::Error::other("profiles need Linux on x86-64 or 64-bit Arm").into())
    }

    /// Ends the recording.
    pub const fn finish(self) -> Profile {
        match self {}
    }
}

pub(crate) mod heap {
    pub(crate) const fn allocated(_: usize, _: usize) {}
    pub(crate) const fn freed(_: usize) {}
}
