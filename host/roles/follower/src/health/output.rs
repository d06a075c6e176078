//! Reads what a health command has printed: a whole number, or a JSON object with readings.

use kernel::base::format::pluralize;
use kernel::model::members::readings::{self, MAX_NAMES, NAME_RULE};
use kernel::model::members::{ReadingError, ReadingNames, Readings, Reported};

use super::object;

/// The output of a run that has passed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    /// The whole number that the command printed.
    pub data: Option<u64>,
    pub readings: Readings,
    /// Why the output as a whole is not sent, if it looks like a reading.
    unreadable: Option<Unreadable>,
    /// The keys of the object that gave no reading.
    skipped: Vec<(String, Skipped)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unreadable {
    Number,
    Object,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Skipped {
    InvalidName,
    OutOfBounds,
    Quoted,
    Nested,
    /// Such as `"ok"`, `null` or `NaN`. Many services print these, so they matter only if the cluster expects a reading.
    NoNumber,
}

impl Output {
    pub fn parse(text: &str) -> Self {
        let text = text.trim();
        if let Some(data) = parse_whole_number(text) {
            return Self { data: Some(data), ..Self::default() };
        }

        let Some(object) = object::fields(text) else {
            return Self { unreadable: likely_intent(text), ..Self::default() };
        };

        let mut output = Self::default();
        for (key, value) in object {
            match parse_reading(&key, value) {
                Ok(millionths) => output.readings.set(&key, millionths),
                Err(why) => output.skipped.push((key, why)),
            }
        }
        output
    }

    /// Whether nothing was lost that may have been meant as a number.
    pub const fn is_all_usable(&self) -> bool {
        self.unreadable.is_none() && self.skipped.is_empty()
    }

    /// The content of a pong to supers that keep these readings.
    pub(crate) fn reported(&self, kept: &ReadingNames) -> Reported {
        let readings = self.readings.iter().filter(|(name, _)| kept.contains(name)).collect();
        Reported { data: self.data.unwrap_or(0), readings }
    }

    /// Why parts of the output do not reach the policies. `kept` is `None` until a super has named its readings. Anybody
    /// may read these sentences, so they quote nothing but valid names.
    pub fn warnings(&self, kept: Option<&ReadingNames>) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.unreadable.map(|unreadable| unreadable.text().to_owned()));
        let unnamed = self.skipped.iter().filter(|(_, why)| *why == Skipped::InvalidName).count();
        if unnamed > 0 {
            let numbers = pluralize(&unnamed, "number whose key is not a name", "numbers whose keys are not names");
            warnings.push(format!("not sent: {numbers}; {NAME_RULE}"));
        }

        for (reason, text) in [
            (Skipped::OutOfBounds, "a reading must be between -9,000,000,000 and 9,000,000,000"),
            (Skipped::Quoted, "print the number without quotes"),
            (Skipped::Nested, "the object must be flat, without lists or further objects"),
            (Skipped::NoNumber, "the value is not a number"),
        ] {
            let names = self.skipped.iter().filter(|(_, why)| *why == reason).map(|(name, _)| name.as_str());
            let names =
                names.filter(|name| reason != Skipped::NoNumber || kept.is_some_and(|kept| kept.contains(name)));
            warnings.extend(list(names).map(|names| format!("not sent: {names}; {text}")));
        }

        if let Some(kept) = kept
            && let Some(dropped) = list(self.readings.iter().map(|(name, _)| name).filter(|name| !kept.contains(name)))
        {
            let listed = list(kept.iter()).unwrap_or_else(|| "no name".into());
            warnings.push(format!("not kept: {dropped}; the cluster's setting readings.names lists {listed}"));
        }

        // A script whose sensor fails often prints only an error, and still exits with 0.
        let has_no_number = warnings.is_empty() && self.data.is_none() && self.readings.is_empty();
        if let Some(listed) = kept.filter(|_| has_no_number).and_then(|kept| list(kept.iter())) {
            warnings.push(format!("the output has no reading; the cluster's setting readings.names lists {listed}"));
        }
        warnings
    }
}

impl Unreadable {
    const fn text(self) -> &'static str {
        match self {
            Self::Number => {
                "the output is not sent, because it is not a whole number of 0 or more; print a reading as {\"NAME\":NUMBER}"
            }
            Self::Object => {
                "the output is not sent, because it is not one valid JSON object of at most 4,096 bytes; print other text to standard error"
            }
        }
    }
}

/// Nodes of blockchains report their height in hex.
fn parse_whole_number(text: &str) -> Option<u64> {
    text.strip_prefix("0x").map_or_else(|| text.parse().ok(), |hex| u64::from_str_radix(hex, 16).ok())
}

fn parse_reading(key: &str, json: &str) -> Result<i64, Skipped> {
    let value = match readings::parse(json) {
        Ok(millionths) => Ok(millionths),
        Err(ReadingError::OutOfBounds) => Err(Skipped::OutOfBounds),
        Err(ReadingError::NotANumber) if is_number(json.trim_matches('"')) => Err(Skipped::Quoted),
        Err(ReadingError::NotANumber) if json.starts_with(['{', '[']) && has_digit(json) => Err(Skipped::Nested),
        Err(ReadingError::NotANumber) => return Err(Skipped::NoNumber),
    };
    if readings::is_name(key) { value } else { Err(Skipped::InvalidName) }
}

/// What a text that is neither a whole number nor an object was probably meant to be; `None` for an ordinary message.
fn likely_intent(text: &str) -> Option<Unreadable> {
    // The styles and scripts of a web page have braces too.
    if text.ends_with('>') {
        return None;
    }
    if text.ends_with('}') || text.lines().any(|line| line.trim_start().starts_with('{')) {
        return Some(Unreadable::Object);
    }

    // A number may follow its name, and have a unit, as in `temp=21.4'C`. A sentence has more words.
    let line = text.lines().next_back()?;
    let value = line.rsplit_once('=').or_else(|| line.rsplit_once(": ")).map_or(line, |(_, value)| value).trim();
    let digits = value.trim_start_matches(['-', '+', '.', '"', '[']);
    let is_value = digits.starts_with(|first: char| first.is_ascii_digit()) && value.split_whitespace().count() <= 2;
    is_value.then_some(Unreadable::Number)
}

fn is_number(text: &str) -> bool {
    readings::parse(text) != Err(ReadingError::NotANumber)
}

fn has_digit(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}

/// The first few names; `None` if there are none.
fn list<'a>(mut names: impl Iterator<Item = &'a str>) -> Option<String> {
    let first: Vec<&str> = names.by_ref().take(MAX_NAMES).collect();
    let more = if names.next().is_some() { " and more" } else { "" };
    (!first.is_empty()).then(|| first.join(", ") + more)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> ReadingNames {
        text.parse().unwrap()
    }

    #[test]
    fn a_pong_has_the_whole_number_or_the_kept_readings() {
        let reported = |text| Output::parse(text).reported(&names("temp,pm25"));
        assert_eq!(reported(" 812\n"), Reported { data: 812, readings: Readings::default() });
        assert_eq!([reported("21.4"), reported("")], [Reported::default(), Reported::default()]);

        let readings = Readings::from_iter([("pm25", 7_000_000), ("temp", -3_500_000)]);
        assert_eq!(reported("{\n \"temp\": -3.5, \"pm25\": 7e0, \"wind\": 2\n}"), Reported { data: 0, readings });
    }

    #[test]
    fn one_odd_value_costs_only_itself() {
        let readings = |value: &str| Output::parse(&format!(r#"{{"a": 1, "temp": {value}, "b": 2}}"#)).readings;
        for (value, millionths) in [("-.5", -500_000), (".5", 500_000), ("+21.4", 21_400_000), ("007", 7_000_000)] {
            assert_eq!(readings(value).get("temp"), millionths, "{value}");
        }

        let nested = r#"{"x": NaN, "a": 5, "y": [1, "]"]}"#;
        for value in ["NaN", "-nan", "Infinity", "None", "", "21,4", "21.4 C", "12:30", r#""x\", \"a\": 9""#, nested] {
            assert_eq!(readings(value), Readings::from_iter([("a", 1_000_000), ("b", 2_000_000)]), "{value}");
        }
        assert_eq!(Output::parse("{\"a\": 1,\n}").readings.get("a"), 1_000_000);
    }

    #[test]
    fn output_that_looks_like_a_reading_and_is_lost_gets_its_reason() {
        for (text, why) in [
            ("21.4", "not a whole number"),
            ("-3", "not a whole number of 0 or more"),
            ("21,4 °C", "not a whole number"),
            ("temp=21.4'C", "not a whole number"),
            ("reading the sensor\n21", "not a whole number"),
            ("{temp: 21.4}", "not one valid JSON object"),
            (r#"{"temp": 1 "pm25": 7}"#, "not one valid JSON object"),
            ("{\"temp\":1}\n{\"temp\":2}", "not one valid JSON object"),
            (r#"{"temp":NaN}"#, "not sent: temp; the value is not a number"),
            ("sensor not found", "the output has no reading"),
            ("starting\n{\"temp\":1}", "not one valid JSON object"),
            (r#"{"temp":"21.4"}"#, "not sent: temp; print the number without quotes"),
            (r#"{"temp":1e10}"#, "not sent: temp; a reading must be between"),
            (r#"{"air":{"temp":1}}"#, "not sent: air; the object must be flat"),
            (r#"{"temp":null}"#, "not sent: temp; the value is not a number"),
            (r#"{"pm2.5\u001b":7}"#, "not sent: 1 number whose key is not a name"),
            (r#"{"pm2.5":7,"1h":2}"#, "not sent: 2 numbers whose keys are not names"),
            (r#"{"temp":"1","wind":"2"}"#, "not sent: temp, wind; print"),
            (r#"{"Temp":1,"temp":1}"#, "not kept: Temp; the cluster's setting readings.names lists temp"),
        ] {
            let warnings = Output::parse(text).warnings(Some(&names("temp")));
            assert!(matches!(&warnings[..], [only] if only.contains(why)), "{text}: {warnings:?}");
        }
    }

    #[test]
    fn ordinary_output_gets_no_warning() {
        for text in ["812", r#"{"status":"ok","error":null,"temp":1}"#] {
            assert_eq!(Output::parse(text).warnings(Some(&names("temp"))), [""; 0], "{text}");
        }
        for text in ["", "OK", "localhost:5432 - accepting connections"] {
            assert_eq!(Output::parse(text).warnings(Some(&ReadingNames::default())), [""; 0], "{text}");
        }
        assert_eq!(Output::parse("<style>\nbody { margin: 0 }\n</style>").warnings(None), [""; 0]);
        assert_eq!(Output::parse(r#"{"wind":2}"#).warnings(None), [""; 0], "no super has named its readings yet");
    }
}
