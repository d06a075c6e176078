//! What followers report, as JSON.

use std::collections::BTreeMap;

use kernel::model::members::readings::{self, MISSING};
use kernel::model::members::{Readings, Reported};
use kernel::model::standing::ReadingGrounds;
use serde::{Deserialize, Serialize};
use serde_json::Number;
use utoipa::ToSchema;

/// What a follower has reported in a round. Only clients that may read the inputs of policies see it, and the keys of
/// the node and of its owner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReportedView {
    /// Its readings, such as `{"temp": -3.5}`, without the missing ones; null if the client may not see them.
    #[schema(value_type = Option<BTreeMap<String, f64>>)]
    pub readings: Option<BTreeMap<String, Number>>,
    /// The `data` of its pong, in decimal digits, because many programs round a number of 64 bits. Null if there is none,
    /// or if the client may not see it.
    pub data: Option<String>,
}

impl ReportedView {
    /// The view for a client that may see it; `reported` is `None` for a round without a pong.
    pub fn of(reported: Option<&Reported>) -> Self {
        let readings = reported.map(|reported| reading_numbers(&reported.readings)).unwrap_or_default();
        Self { readings: Some(readings), data: reported.map(|reported| reported.data.to_string()) }
    }
}

/// The readings that the reward and the ban policy read in a round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyReadings {
    /// Each reading by its name; null if it was missing.
    #[schema(value_type = BTreeMap<String, Option<f64>>)]
    pub readings: BTreeMap<String, Option<Number>>,
    /// The `data` of the same pong, in decimal digits; null if the cluster kept no readings in that round.
    pub data: Option<String>,
}

impl PolicyReadings {
    /// The readings with these names; `None` if there are no names.
    pub fn of(names: Vec<String>, grounds: Option<&ReadingGrounds>) -> Option<Self> {
        let known: Readings = grounds.iter().flat_map(|grounds| grounds.values.iter().cloned()).collect();
        let mut readings = BTreeMap::new();
        for name in names {
            let value = Some(known.get(&name)).filter(|millionths| *millionths != MISSING);
            readings.insert(name, value.map(number));
        }
        (!readings.is_empty()).then(|| Self { readings, data: grounds.map(|grounds| grounds.data.to_string()) })
    }

    /// Such as `pm25 missing, temp -3.5`.
    pub fn text(&self) -> String {
        join(self.readings.iter().map(|(name, value)| (name, value.as_ref())))
    }
}

/// Readings as the numbers that the follower has printed.
pub fn reading_numbers(readings: &Readings) -> BTreeMap<String, Number> {
    readings.iter().map(|(name, millionths)| (name.into(), number(millionths))).collect()
}

/// Such as `pm25 7, temp -3.5`.
pub fn readings_text(readings: &BTreeMap<String, Number>) -> String {
    join(readings.iter().map(|(name, value)| (name, Some(value))))
}

fn number(millionths: i64) -> Number {
    readings::format(millionths).parse().expect("a decimal number is valid JSON")
}

fn join<'a>(readings: impl Iterator<Item = (&'a String, Option<&'a Number>)>) -> String {
    // Unlike JSON's number, a float is printed without an exponent.
    let texts = readings.map(|(name, value)| match value.and_then(Number::as_f64) {
        Some(value) => format!("{name} {value}"),
        None => format!("{name} missing"),
    });
    texts.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readings_are_numbers_and_data_is_text() {
        let readings = Readings::from_iter([("temp", -3_500_000), ("pm25", 7_000_000), ("rain", 21_400_001)]);
        let view = ReportedView::of(Some(&Reported { data: u64::MAX, readings }));
        let json = r#"{"readings":{"pm25":7,"rain":21.400001,"temp":-3.5},"data":"18446744073709551615"}"#;
        assert_eq!(serde_json::to_string(&view).unwrap(), json);
        assert_eq!(readings_text(&reading_numbers(&Readings::from_iter([("a", 1)]))), "a 0.000001");
    }

    #[test]
    fn an_explanation_has_only_the_readings_that_a_policy_read() {
        let values = vec![("temp".into(), 21_400_000), ("wind".into(), 1), ("pm25".into(), MISSING)];
        let grounds = ReadingGrounds { data: 0, values };
        let read = PolicyReadings::of(vec!["temp".into(), "pm25".into()], Some(&grounds)).unwrap();
        assert_eq!(read.text(), "pm25 missing, temp 21.4");
        assert_eq!(PolicyReadings::of(Vec::new(), Some(&grounds)), None);
    }
}
