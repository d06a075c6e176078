//! Protocol versions, and the ranges of them that a cluster accepts.

use core::fmt;
use core::str::FromStr;

use minicbor::{Decode, Encode};

use super::ParseIdError;

/// A protocol version that a node speaks, `major.minor`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default, Encode, Decode)]
pub struct ProtocolVersion {
    /// Raised by breaking changes.
    #[n(0)]
    pub major: u16,
    /// Raised by additions.
    #[n(1)]
    pub minor: u16,
}

impl ProtocolVersion {
    /// The version that this release speaks.
    pub const OURS: Self = Self { major: 0, minor: 1 };
}

impl fmt::Display for ProtocolVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

impl FromStr for ProtocolVersion {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts: Option<Vec<u16>> = text.split('.').map(|part| part.parse().ok()).collect();
        match parts.as_deref() {
            Some([major, minor]) => Ok(Self { major: *major, minor: *minor }),
            _ => Err(ParseIdError::Version),
        }
    }
}

/// A range of protocol versions, written as in Cargo: `>=0.1, <0.2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionRange(semver::VersionReq);

impl VersionRange {
    /// Whether a version lies in the range.
    pub fn accepts(&self, version: ProtocolVersion) -> bool {
        self.contains(version.major.into(), version.minor.into())
    }

    /// Whether every version that `other` accepts is accepted here, too.
    pub fn covers(&self, other: &Self) -> bool {
        // Both ranges can begin and end only at these versions, so it is enough to check them.
        let edges = self.0.comparators.iter().chain(&other.0.comparators).flat_map(|bound| {
            let major = bound.major;
            let minor = bound.minor.unwrap_or_default();
            [(major, 0), (major, minor), (major, minor.saturating_add(1)), (major.saturating_add(1), 0)]
        });
        core::iter::once((0, 0))
            .chain(edges)
            .all(|(major, minor)| !other.contains(major, minor) || self.contains(major, minor))
    }

    fn contains(&self, major: u64, minor: u64) -> bool {
        self.0.matches(&semver::Version::new(major, minor, 0))
    }
}

impl FromStr for VersionRange {
    type Err = semver::Error;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

impl fmt::Display for VersionRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<C> Encode<C> for VersionRange {
    fn encode<W: minicbor::encode::Write>(
        &self,
        e: &mut minicbor::Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        e.str(&self.to_string())?.ok()
    }
}

impl<'b, C> Decode<'b, C> for VersionRange {
    fn decode(d: &mut minicbor::Decoder<'b>, _: &mut C) -> Result<Self, minicbor::decode::Error> {
        d.str()?.parse().map_err(|_| minicbor::decode::Error::message("VersionRange"))
    }
}
