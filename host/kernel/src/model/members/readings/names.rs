//! The names of readings, and the setting that lists them.

use core::fmt;
use core::str::FromStr;

use super::{MAX_NAMES, NAME_CHARS};
use crate::base::plain;

/// What [`is_name`] accepts, for messages.
pub const NAME_RULE: &str = "a name begins with a letter, and has at most 32 letters, digits, `_` and `-`";

/// Whether a text can be the name of a reading. Upper and lower case differ, as in JSON.
pub fn is_name(text: &str) -> bool {
    text.len() <= NAME_CHARS
        && text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
}

/// The value of `readings.names`: up to [`MAX_NAMES`] different names. Its text has commas between them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadingNames(pub(crate) Vec<String>);

/// Why a list of names is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamesError {
    Invalid(String),
    Repeated(String),
    TooMany,
}

impl ReadingNames {
    pub fn new<S: AsRef<str>>(names: impl IntoIterator<Item = S>) -> Result<Self, NamesError> {
        let mut list = Self::default();
        for name in names {
            let name = name.as_ref();
            if !is_name(name) {
                return Err(NamesError::Invalid(plain::shortened(name, 2 * NAME_CHARS)));
            }
            if list.contains(name) {
                return Err(NamesError::Repeated(name.into()));
            }
            if list.len() == MAX_NAMES {
                return Err(NamesError::TooMany);
            }
            list.0.push(name.into());
        }
        Ok(list)
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    pub fn contains(&self, name: &str) -> bool {
        self.iter().any(|known| known == name)
    }

    pub const fn len(&self) -> usize {
        self.0.len()
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl FromStr for ReadingNames {
    type Err = NamesError;

    fn from_str(text: &str) -> Result<Self, NamesError> {
        // `cluster set` takes a value as the config file has it, which is `["temp", "pm25"]`.
        let text = text.trim();
        let text = text.strip_prefix('[').and_then(|list| list.strip_suffix(']')).unwrap_or(text).trim();
        if text.is_empty() {
            return Ok(Self::default());
        }
        Self::new(text.split(',').map(|name| name.trim().trim_matches(['"', '\''])))
    }
}

impl fmt::Display for ReadingNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(","))
    }
}

impl fmt::Display for NamesError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid(name) => write!(f, "`{name}` is not a name: {NAME_RULE}"),
            Self::Repeated(name) => write!(f, "`{name}` is listed twice"),
            Self::TooMany => write!(f, "there are more than {MAX_NAMES} names"),
        }
    }
}

impl core::error::Error for NamesError {}
