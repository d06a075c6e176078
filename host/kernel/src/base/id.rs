//! Identifiers. Each one is parsed and checked once, when it enters the program, and is valid from then on.
//!
//! Keys and digests are understood as people copy them: in upper or lower case, with `0x` or `sha256:` before them, and
//! with spaces, line ends or quotes around them. An [`IdPrefix`] is the shortened form that tables show.

use core::fmt;
use core::ops::RangeInclusive;
use core::str::FromStr;

use hex::FromHexError;
use minicbor::{Decode, Encode};

use crate::base::format::hex;
use crate::base::hasher::Hasher;
use crate::base::text::trim_copied;

mod version;

pub use version::{ProtocolVersion, VersionRange};

/// Why a text is not a valid identifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParseIdError {
    /// The text has the wrong number of hex digits.
    Length {
        /// Hex digits that are needed.
        expected: usize,
        /// Characters that were given.
        found: usize,
    },
    /// A character is not a hex digit.
    NotHex {
        /// Its position among the hex digits, from 0.
        at: usize,
    },
    /// The bytes are not a usable ed25519 public key: not a point on the curve, or one of small order. Signatures under
    /// such a key can be forged.
    WeakKey,
    /// The text is a key or digest that was shortened for a table.
    Shortened {
        /// Hex digits that are needed.
        expected: usize,
        /// Hex digits that are left.
        found: usize,
    },
    /// `sha256:` precedes the digits of a key. Points that are sent to a digest would be lost, because it has no
    /// private key.
    DigestNotKey,
    /// The version is not written `major.minor`, or a number is above 65,535.
    Version,
    /// The cluster name does not consist of 1 to 32 characters of `a-z`, `0-9` and `-`.
    Name,
}

impl fmt::Display for ParseIdError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Length { expected, found } => write!(f, "expected {expected} hex digits, found {found} characters"),
            Self::NotHex { at } => write!(f, "digit {} is not one of 0-9 and a-f", at + 1),
            Self::WeakKey => f.write_str("this is not a usable ed25519 public key"),
            Self::Shortened { expected, found } => {
                write!(f, "expected all {expected} hex digits, not the first {found}")
            }
            Self::DigestNotKey => f.write_str("expected a key, found a digest: remove `sha256:` if it is a key"),
            Self::Version => f.write_str("a version is written MAJOR.MINOR, such as 0.1"),
            Self::Name => f.write_str("use 1 to 32 characters of a-z, 0-9 and -"),
        }
    }
}

impl core::error::Error for ParseIdError {}

fn from_hex<const N: usize>(text: &str) -> Result<[u8; N], ParseIdError> {
    let mut bytes = [0; N];
    match hex::decode_to_slice(text, &mut bytes) {
        Ok(()) => Ok(bytes),
        Err(FromHexError::InvalidHexCharacter { index, .. }) => Err(ParseIdError::NotHex { at: index }),
        Err(FromHexError::OddLength | FromHexError::InvalidStringLength) => {
            Err(ParseIdError::Length { expected: 2 * N, found: text.chars().count() })
        }
    }
}

/// A key or digest as people copy it: its digits, and whether `sha256:` precedes them.
fn copied_digits(text: &str) -> (&str, bool) {
    let text = trim_copied(text);
    let (text, is_digest) = match text.split_at_checked("sha256:".len()) {
        Some((start, rest)) if start.eq_ignore_ascii_case("sha256:") => (trim_copied(rest), true),
        Some(_) | None => (text, false),
    };
    (text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")).unwrap_or(text), is_digest)
}

/// The digits of a shortened key or digest; `None` if no dots follow them.
fn without_dots(digits: &str) -> Option<&str> {
    digits.strip_suffix('…').or_else(|| digits.strip_suffix("...")).map(|digits| digits.trim_end_matches('.'))
}

/// Reads the digits of a complete key or digest.
fn from_copied<const N: usize>(digits: &str) -> Result<[u8; N], ParseIdError> {
    match without_dots(digits) {
        Some(digits) => Err(ParseIdError::Shortened { expected: 2 * N, found: digits.chars().count() }),
        None => from_hex(digits),
    }
}

/// Orders a newtype by its random bytes. The first eight nearly always decide, and need no call of `memcmp`.
macro_rules! byte_order {
    ($name:ident) => {
        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> core::cmp::Ordering {
                let start = |id: &Self| id.0.first_chunk().copied().map(u64::from_be_bytes);
                start(self).cmp(&start(other)).then_with(|| self.0.cmp(&other.0))
            }
        }

        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }
    };
}

/// Implements CBOR for a newtype around a byte array, as a byte string of exactly that length.
macro_rules! cbor_bytes {
    ($name:ident, $len:literal) => {
        impl<C> Encode<C> for $name {
            fn encode<W: minicbor::encode::Write>(
                &self,
                e: &mut minicbor::Encoder<W>,
                _: &mut C,
            ) -> Result<(), minicbor::encode::Error<W::Error>> {
                e.bytes(&self.0)?.ok()
            }
        }
        impl<'b, C> Decode<'b, C> for $name {
            fn decode(d: &mut minicbor::Decoder<'b>, _: &mut C) -> Result<Self, minicbor::decode::Error> {
                let bytes: [u8; $len] = d
                    .bytes()?
                    .try_into()
                    .map_err(|_| minicbor::decode::Error::message(concat!(stringify!($name), ": length")))?;
                Ok(Self(bytes))
            }
        }
    };
}

/// A node, a wallet or an author: its ed25519 public key, written as 64 hex digits. A node has no other identity.
///
/// A value made by [`NodeId::parse`] or [`NodeId::checked`] is a usable key. Decoding from CBOR does not check the
/// key again, because stored and replicated keys were checked when they arrived.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct NodeId(pub [u8; 32]);

cbor_bytes!(NodeId, 32);
byte_order!(NodeId);

impl NodeId {
    /// Reads 64 hex digits, as people copy them, and checks the key.
    ///
    /// # Errors
    /// [`ParseIdError`] if the text is not 64 hex digits or the key is weak.
    pub fn parse(text: &str) -> Result<Self, ParseIdError> {
        Self::checked(Self::parse_unchecked(text)?.0)
    }

    /// Like [`NodeId::parse`], for looking up a known key. The check takes far longer than the lookup.
    pub fn parse_unchecked(text: &str) -> Result<Self, ParseIdError> {
        let (digits, is_digest) = copied_digits(text);
        if is_digest { Err(ParseIdError::DigestNotKey) } else { from_copied(digits).map(Self) }
    }

    /// Checks that the bytes are a point of the curve and not one of small order (`is_weak`).
    pub fn checked(bytes: [u8; 32]) -> Result<Self, ParseIdError> {
        match ed25519_dalek::VerifyingKey::from_bytes(&bytes) {
            Ok(key) if !key.is_weak() => Ok(Self(bytes)),
            Ok(_) | Err(_) => Err(ParseIdError::WeakKey),
        }
    }

    /// The first 8 hex digits, which are shown beside a name.
    pub fn short(&self) -> String {
        self.to_string().chars().take(8).collect()
    }
}

impl FromStr for NodeId {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&hex(&self.0), f)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&hex(self.0.get(..4).unwrap_or_default()), f)
    }
}

/// A SHA-256, written `sha256:` and 64 hex digits. `sha256:` may be left out in text that is parsed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Digest(pub [u8; 32]);

cbor_bytes!(Digest, 32);
byte_order!(Digest);

impl Digest {
    /// The digest of some bytes.
    pub fn of(bytes: &[u8]) -> Self {
        Self::of_parts(&[bytes])
    }

    /// The digest of several byte strings, concatenated. Callers add separators if the lengths vary.
    pub fn of_parts(parts: &[&[u8]]) -> Self {
        let mut hasher = Hasher::default();
        for part in parts {
            hasher.update(part);
        }
        hasher.finish()
    }

    /// The identity of a policy: SHA-256 of its component's digest followed by its config's digest.
    pub fn of_policy(component: Self, config: Self) -> Self {
        Self::of_parts(&[&component.0, &config.0])
    }
}

impl FromStr for Digest {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        from_copied(copied_digits(text).0).map(Self)
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("sha256:")?;
        fmt::Display::fmt(&hex(&self.0), f)
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&hex(self.0.get(..4).unwrap_or_default()), f)
    }
}

/// The first digits of a key or digest, such as `a53af5b9` or `a53af5b9…`. Tables show keys and digests like that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdPrefix {
    digits: String,
}

impl IdPrefix {
    /// Minimum number of digits. Fewer would often fit several nodes.
    pub const MIN_DIGITS: usize = 8;

    /// Reads 8 to 64 hex digits, as people copy them. `None` if the text is something else, such as a name.
    pub fn parse(text: &str) -> Option<Self> {
        let (digits, _) = copied_digits(text);
        let digits = without_dots(digits).unwrap_or(digits);
        let is_prefix =
            (Self::MIN_DIGITS..=64).contains(&digits.len()) && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        is_prefix.then(|| Self { digits: digits.to_ascii_lowercase() })
    }

    /// The digits, in lower case.
    pub fn digits(&self) -> &str {
        &self.digits
    }

    /// The first and the last key with these digits.
    pub fn keys(&self) -> RangeInclusive<NodeId> {
        let [first, last] = self.bounds();
        NodeId(first)..=NodeId(last)
    }

    /// The first and the last digest with these digits.
    pub fn digests(&self) -> RangeInclusive<Digest> {
        let [first, last] = self.bounds();
        Digest(first)..=Digest(last)
    }

    fn bounds(&self) -> [[u8; 32]; 2] {
        [format!("{:0<64}", self.digits), format!("{:f<64}", self.digits)]
            .map(|digits| from_hex(&digits).expect("`parse` accepts only up to 64 hex digits"))
    }
}

/// An ed25519 signature, as bytes that are not verified yet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Signature(pub [u8; 64]);

cbor_bytes!(Signature, 64);

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&hex(self.0.get(..4).unwrap_or_default()), f)
    }
}

/// 16 random bytes that identify an incarnation of a cluster. Signed messages name the incarnation, so that they are
/// invalid in the next one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Genesis(pub [u8; 16]);

cbor_bytes!(Genesis, 16);

impl fmt::Display for Genesis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&hex(&self.0), f)
    }
}

impl fmt::Debug for Genesis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&hex(&self.0), f)
    }
}

/// The identity of a cluster: the name in its config and its genesis. Written `id#genesis`.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct ClusterId {
    /// The name in the config, at most 32 characters of `[a-z0-9-]`.
    #[n(0)]
    pub id: String,
    /// Random bytes of this incarnation.
    #[n(1)]
    pub genesis: Genesis,
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.id, self.genesis)
    }
}

impl FromStr for ClusterId {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (id, genesis) = text.split_once('#').ok_or(ParseIdError::Name)?;
        if !is_name(id) {
            return Err(ParseIdError::Name);
        }
        Ok(Self { id: id.to_string(), genesis: Genesis(from_hex(genesis)?) })
    }
}

/// Whether a text may name a node or a cluster: 1 to 32 characters of `[a-z0-9-]`. Names are not unique and never used
/// as identity.
pub fn is_name(text: &str) -> bool {
    (1..=32).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
}

/// Defines a newtype around a number. Its text and its CBOR are those of the number.
macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Encode, Decode)]
        #[cbor(transparent)]
        pub struct $name(#[n(0)] pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number!(
    /// A round's number. The first round of a cluster is 1; 0 means "none settled yet".
    RoundId(u64)
);
number!(
    /// A Raft term. It rises with each election of a leader. A super that is alone in its group starts a new term each
    /// time it starts.
    Term(u64)
);
number!(
    /// An index in the replicated log, from 1.
    LogIndex(u64)
);
number!(
    /// The number of a super within its group, 0 to 7. A super keeps its seat until it is removed.
    Seat(u8)
);
number!(
    /// A member's number: assigned at its first join, ascending and never reused. Stored columns are in the order of
    /// these numbers, and the history names members by them.
    MemberNumber(u32)
);

impl RoundId {
    /// The round after this one.
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// The round that is `rounds` after this one.
    #[must_use]
    pub const fn plus(self, rounds: u64) -> Self {
        Self(self.0.saturating_add(rounds))
    }

    /// How many rounds this one is after `earlier`; 0 if it is not later.
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

#[cfg(test)]
mod tests;
