//! What the members of a case report in their pongs: `data` and readings.

use std::collections::BTreeMap;
use std::fmt;

use kernel::model::members::readings::{self, MISSING};
use kernel::model::members::{ReadingError, Reported};
use kernel::model::policies::Description;
use serde::Deserialize;
use serde::de::{Deserializer, Error, Unexpected, Visitor};

use super::file::{PerMember, Wide, unknown_word_text};

/// A reading in millionths, or [`MISSING`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Reading(pub(super) i64);

impl<'de> Deserialize<'de> for Reading {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Number;
        impl Visitor<'_> for Number {
            type Value = Reading;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a number such as -3.5, or \"missing\"")
            }
            fn visit_i64<E: Error>(self, value: i64) -> Result<Reading, E> {
                self.visit_str(&value.to_string())
            }
            fn visit_u64<E: Error>(self, value: u64) -> Result<Reading, E> {
                self.visit_str(&value.to_string())
            }
            fn visit_f64<E: Error>(self, value: f64) -> Result<Reading, E> {
                self.visit_str(&value.to_string())
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Reading, E> {
                match readings::parse(text) {
                    Ok(millionths) => Ok(Reading(millionths)),
                    // In a cluster too, the policy sees such a reading as missing.
                    Err(ReadingError::OutOfBounds) => Ok(Reading(MISSING)),
                    Err(ReadingError::NotANumber) if text == "missing" => Ok(Reading(MISSING)),
                    Err(ReadingError::NotANumber) => Err(E::invalid_value(Unexpected::Str(text), &self)),
                }
            }
        }

        deserializer.deserialize_any(Number)
    }
}

/// The values that `start`, or an entry of `rounds`, sets. Members repeat a value until a later entry replaces it.
#[derive(Clone, Copy)]
pub(super) struct NewValues<'a> {
    pub(super) data: Option<&'a PerMember<Wide>>,
    pub(super) readings: &'a BTreeMap<String, PerMember<Reading>>,
}

impl NewValues<'_> {
    pub(super) fn has_length(self, members: usize) -> bool {
        PerMember::has_length(self.data, members)
            && self.readings.values().all(|values| PerMember::has_length(Some(values), members))
    }

    pub(super) fn apply(self, members: &mut [Reported]) {
        for (at, reported) in members.iter_mut().enumerate() {
            if let Some(Wide(data)) = PerMember::value_at(self.data, at) {
                reported.data = data;
            }
            for (name, values) in self.readings {
                if let Some(Reading(millionths)) = PerMember::value_at(Some(values), at) {
                    reported.readings.set(name, millionths);
                }
            }
        }
    }
}

/// Checks that the policy requests all these readings. A mistyped name would otherwise test a missing reading.
pub(super) fn check_requested<T>(readings: &BTreeMap<String, T>, description: &Description) -> Result<(), String> {
    let Some(name) = readings.keys().find(|name| !description.readings().any(|known| known == **name)) else {
        return Ok(());
    };

    let requested: Vec<String> = description.readings().collect();
    if requested.is_empty() {
        return Err(format!("`readings` has `{name}`, but the policy does not request the column `reading.{name}`"));
    }
    Err(unknown_word_text(name, "reading", &requested.iter().map(String::as_str).collect::<Vec<_>>()))
}
