//! Reads the statuses of a trace, and remembers how each value was understood.

use std::collections::BTreeMap;

use commands::failure::Failure;
use kernel::model::rounds::Presence;

use super::quote;

pub const HINT: &str = "write up or 1, down or 0, and unknown or nothing; or name the values that mean up, such as --up 0 \
    or --up 200-399";
/// Maximum number of different values that are remembered.
const MAX_VALUES: usize = 100;

const UP: &[&str] =
    &["1", "up", "true", "t", "yes", "y", "online", "ok", "success", "active", "1.0", "1.00", "1,0", "1,00"];
const DOWN: &[&str] = &[
    "0", "down", "false", "f", "no", "n", "offline", "fail", "failed", "failure", "timeout", "inactive", "0.0", "0.00",
    "0,0", "0,00",
];
const UNKNOWN: &[&str] = &["unknown", "?", "paused", "pending", "maintenance"];
const MISSING: &[&str] = &["", "null", "none", "nan", "na", "n/a", "#n/a", "\\n"];

fn is_any(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| text.eq_ignore_ascii_case(word))
}

/// Whether a cell has no value.
pub fn is_missing(text: &str) -> bool {
    is_any(text, MISSING)
}

pub fn is_up_or_down(text: &str) -> bool {
    is_any(text, UP) || is_any(text, DOWN)
}

/// What the values of a status mean.
#[derive(Clone, Debug)]
pub enum Vocabulary {
    /// The usual words, and 1 and 0.
    Words,
    /// Also 2, a failed check that Uptime Kuma calls pending, and 3, maintenance.
    UptimeKuma,
    /// These values or ranges of numbers are up. All others are down, unless they are missing or unknown.
    Up(Vec<String>),
}

impl Vocabulary {
    fn presence(&self, text: &str) -> Option<Presence> {
        let is_unknown = || is_any(text, UNKNOWN) || is_missing(text);
        match self {
            Self::Up(values) if values.iter().any(|value| covers(value, text)) => Some(Presence::Up),
            Self::Up(_) => Some(if is_unknown() { Presence::Unknown } else { Presence::Down }),
            Self::UptimeKuma if text == "2" => Some(Presence::Down),
            Self::UptimeKuma if text == "3" => Some(Presence::Unknown),
            Self::Words | Self::UptimeKuma if is_any(text, UP) => Some(Presence::Up),
            Self::Words | Self::UptimeKuma if is_any(text, DOWN) => Some(Presence::Down),
            Self::Words | Self::UptimeKuma if is_unknown() => Some(Presence::Unknown),
            Self::Words | Self::UptimeKuma => None,
        }
    }
}

/// Whether a value of `--up` is this text, the same number, or a range that includes the number.
fn covers(value: &str, text: &str) -> bool {
    let number = |text: &str| text.trim().replace(',', ".").parse::<f64>().ok();
    let range = number(value).map(|single| (single, single)).or_else(|| {
        let (low, high) = value.split_once('-')?;
        number(low).zip(number(high))
    });
    let is_in_range = range.zip(number(text)).is_some_and(|((low, high), number)| (low..=high).contains(&number));
    is_in_range || value.trim().to_lowercase() == text.to_lowercase()
}

pub struct Statuses {
    vocabulary: Vocabulary,
    values: BTreeMap<String, Presence>,
}

impl Statuses {
    /// The values of `--up` replace the vocabulary of the file.
    pub fn new(up: &[String], vocabulary: Vocabulary) -> Self {
        Self { vocabulary: if up.is_empty() { vocabulary } else { Vocabulary::Up(up.into()) }, values: BTreeMap::new() }
    }

    pub fn read(&mut self, text: &str) -> Result<Presence, Failure> {
        if let Some(presence) = self.values.get(text) {
            return Ok(*presence);
        }

        let presence = self.vocabulary.presence(text);
        let presence = presence.ok_or_else(|| Failure::new(format!("{} is not a status", quote(text)), HINT))?;
        if self.values.len() < MAX_VALUES {
            self.values.insert(text.into(), presence);
        }
        Ok(presence)
    }

    /// The values that were read with this meaning.
    pub fn values(&self, presence: Presence) -> Vec<String> {
        self.values.iter().filter(|(_, read)| **read == presence).map(|(text, _)| text.clone()).collect()
    }
}
