//! The address to which a member's points are paid out. See `protocol.md#payouts`.
//!
//! pingward sends no money, so an address is opaque text. Only Ethereum's have a form and a checksum that are tested, because
//! money that is sent to a mistyped one is lost.

use core::fmt;

use minicbor::{Decode, Encode};
use sha3::{Digest as _, Keccak256};

use crate::base::limits::PAYOUT_ADDRESS_BYTES;
use crate::base::plain::{self, TextError};
use crate::base::text::trim_copied;

/// The names of the values of `payouts.addresses`, in the order of their numbers.
pub const ADDRESS_FORMS: [&str; 2] = ["any", "ethereum"];
const ETHEREUM_DIGITS: usize = 40;
/// A longer text after `0x` is not meant as an Ethereum address. Other chains have addresses of 62 to 64 digits.
const NEAR_MISS_CHARS: usize = 50;

/// A valid address. That of Ethereum has the capitals of its checksum, so equal addresses are equal texts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct PayoutAddress(#[n(0)] String);

/// Why a text is no address. The message follows the name of the text and a colon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressError {
    Empty,
    Text(TextError),
    /// It has an invisible character, or spaces, quotes or commas around it.
    Copied,
    /// It looks like an Ethereum address, but has this number of characters after `0x`.
    Length(usize),
    /// It looks like an Ethereum address, but has this character.
    Digit(char),
    /// It has the digits of an Ethereum address, without `0x` before them.
    Prefix,
    /// Its capitals do not match its digits.
    Checksum,
    /// Ethereum's address that nobody owns.
    Zero,
    /// The network accepts only addresses of Ethereum.
    NotEthereum,
}

impl fmt::Display for AddressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("it is empty"),
            Self::Text(error) => error.fmt(f),
            Self::Copied => f.write_str("remove invisible characters, and the spaces, quotes or commas around it"),
            Self::Length(found) => {
                write!(f, "an Ethereum address has {ETHEREUM_DIGITS} hex digits after `0x`, not {found}; copy it again")
            }
            Self::Digit(found) => write!(f, "an Ethereum address has only hex digits, not `{found}`; copy it again"),
            Self::Prefix => f.write_str("an Ethereum address begins with `0x`"),
            Self::Checksum => {
                f.write_str("the checksum of this Ethereum address is wrong, so it is mistyped; copy it again")
            }
            Self::Zero => f.write_str("nobody owns Ethereum's zero address; name your own"),
            Self::NotEthereum => {
                write!(
                    f,
                    "this network pays only to Ethereum addresses: `0x` and {ETHEREUM_DIGITS} hex digits, nothing else"
                )
            }
        }
    }
}

impl core::error::Error for AddressError {}

impl PayoutAddress {
    /// What a reader gets in place of an address that it may not see.
    pub const HIDDEN: &'static str = "hidden";

    pub fn hidden() -> Self {
        Self(Self::HIDDEN.into())
    }

    /// The text for a reader.
    pub fn shown(&self, is_visible: bool) -> String {
        if is_visible { self.0.clone() } else { Self::HIDDEN.into() }
    }

    /// Checks an address. An Ethereum address whose letters all have the same case has no checksum (EIP-55), and is
    /// accepted.
    pub fn parse(text: &str) -> Result<Self, AddressError> {
        plain::check(text, PAYOUT_ADDRESS_BYTES).map_err(AddressError::Text)?;
        if text.is_empty() {
            return Err(AddressError::Empty);
        }
        if trim_copied(text) != text || !text.chars().all(plain::is_allowed_in_protocol) {
            return Err(AddressError::Copied);
        }

        match text.strip_prefix("0x") {
            Some(digits) if is_meant_for_ethereum(digits) => Self::parse_ethereum(digits),
            _ if has_wrong_prefix(text) => Err(AddressError::Prefix),
            _ => Ok(Self(text.into())),
        }
    }

    /// Like [`PayoutAddress::parse`], in a network that may accept only addresses of Ethereum.
    pub fn parse_for(text: &str, needs_ethereum: bool) -> Result<Self, AddressError> {
        Some(Self::parse(text)?).filter(|address| address.is_accepted(needs_ethereum)).ok_or(AddressError::NotEthereum)
    }

    pub(crate) fn is_accepted(&self, needs_ethereum: bool) -> bool {
        !needs_ethereum || self.0.strip_prefix("0x").is_some_and(is_ethereum_digits)
    }

    fn parse_ethereum(digits: &str) -> Result<Self, AddressError> {
        if let Some(found) = digits.chars().find(|c| !c.is_ascii_hexdigit()) {
            return Err(AddressError::Digit(found));
        }
        if digits.len() != ETHEREUM_DIGITS {
            return Err(AddressError::Length(digits.len()));
        }
        if digits.bytes().all(|digit| digit == b'0') {
            return Err(AddressError::Zero);
        }

        let checksummed = with_checksum(digits);
        let has_checksum = digits.contains(char::is_lowercase) && digits.contains(char::is_uppercase);
        if has_checksum && !checksummed.ends_with(digits) { Err(AddressError::Checksum) } else { Ok(Self(checksummed)) }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The bytes of an Ethereum address; `None` for any other.
    pub fn ethereum(&self) -> Option<[u8; 20]> {
        let digits = self.0.strip_prefix("0x").filter(|digits| is_ethereum_digits(digits))?;
        hex::FromHex::from_hex(digits).ok()
    }
}

impl fmt::Display for PayoutAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

fn is_ethereum_digits(text: &str) -> bool {
    text.len() == ETHEREUM_DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Whether the text after `0x` is mostly digits. A name such as `0xcafe.eth` is not.
fn is_meant_for_ethereum(text: &str) -> bool {
    let chars = text.chars().count();
    let digits = text.chars().filter(char::is_ascii_hexdigit).count();
    chars <= NEAR_MISS_CHARS && (digits == chars || digits >= ETHEREUM_DIGITS * 3 / 4)
}

/// Whether the text has the digits of an Ethereum address, and its `0x` is missing or mistyped.
fn has_wrong_prefix(text: &str) -> bool {
    ["", "x", "0X", "Ox", "ox", "0×", "0\u{445}"]
        .into_iter()
        .any(|prefix| text.strip_prefix(prefix).is_some_and(is_ethereum_digits))
}

/// EIP-55: a letter is a capital if the digit at its place in the hash of the small letters is 8 or more.
fn with_checksum(digits: &str) -> String {
    let digits = digits.to_ascii_lowercase();
    let hash = Keccak256::digest(digits.as_bytes());
    let is_capital = hash.iter().flat_map(|byte| [byte & 0x80 != 0, byte & 0x08 != 0]);
    let cased =
        digits.chars().zip(is_capital).map(|(c, is_capital)| if is_capital { c.to_ascii_uppercase() } else { c });
    "0x".chars().chain(cased).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test cases of EIP-55.
    const CHECKSUMMED: [&str; 8] = [
        "0x52908400098527886E0F7030069857D2E4169EE7",
        "0x8617E340B3D01FA5F11F306F4090FD50E238070D",
        "0xde709f2102306220921060314715629080e2fb77",
        "0x27b1fdb04752bbc536007a920d24acb045561c26",
        "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed",
        "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359",
        "0xdbF03B407c01E7cD3CBea99509d93f8DDDC8C6FB",
        "0xD1220A0cf47c7B9Be7A2E6BA89F429762e7b9aDb",
    ];

    #[test]
    fn every_spelling_of_an_ethereum_address_gives_the_one_with_its_checksum() {
        for address in CHECKSUMMED {
            for text in [address.into(), address.to_lowercase(), format!("0x{}", address[2..].to_uppercase())] {
                let parsed = PayoutAddress::parse(&text).unwrap();
                assert_eq!(parsed.as_str(), address);
                let digits = parsed.ethereum().unwrap().map(|byte| format!("{byte:02x}")).concat();
                assert_eq!(digits, address[2..].to_lowercase());
            }
        }
    }

    #[test]
    fn every_mistyped_digit_of_an_address_fails_the_checksum() {
        let address = CHECKSUMMED[4];
        for at in 2..address.len() {
            let other = if &address[at..=at] == "7" { "8" } else { "7" };
            let mistyped = format!("{}{other}{}", &address[..at], &address[at + 1..]);
            assert_eq!(PayoutAddress::parse(&mistyped), Err(AddressError::Checksum), "{mistyped}");
        }
    }

    #[test]
    fn near_misses_are_refused() {
        let address = CHECKSUMMED[4];
        let too_long = TextError::TooLong { bytes: PAYOUT_ADDRESS_BYTES + 1, max_bytes: PAYOUT_ADDRESS_BYTES };
        for (text, error) in [
            (address[..41].into(), AddressError::Length(39)),
            (format!("{address}0"), AddressError::Length(41)),
            ("0x1234".into(), AddressError::Length(4)),
            (address.replace('0', "O").replacen('O', "0", 1), AddressError::Digit('O')),
            (format!("{address}."), AddressError::Digit('.')),
            (address[2..].into(), AddressError::Prefix),
            (address.replace('x', "X"), AddressError::Prefix),
            (format!(" {address}"), AddressError::Copied),
            (format!("\"{address}\""), AddressError::Copied),
            ("a\u{200b}b".into(), AddressError::Copied),
            (format!("0x{}", "0".repeat(40)), AddressError::Zero),
            (String::new(), AddressError::Empty),
            ("a\nb".into(), AddressError::Text(TextError::ChangesLayout { found: '\n', position: 2 })),
            ("a".repeat(PAYOUT_ADDRESS_BYTES + 1), AddressError::Text(too_long)),
        ] {
            assert_eq!(PayoutAddress::parse(&text), Err(error), "{text}");
        }
    }

    #[test]
    fn other_addresses_stay_as_they_are() {
        let long = format!("0x{}", "aB".repeat(32));
        for text in ["DE89 3704 0044 0532 0130 00", "0xcafe.eth", "0xdead@example.org", "Конто 7", "=1+1", &long] {
            let parsed = PayoutAddress::parse(text).unwrap();
            assert_eq!((parsed.as_str(), parsed.ethereum()), (text, None));
        }
    }
}
