//! The conditions on labels. The host tests them: each key has one column, with a bit for each list of values.
//! A key with a lowest number has a column with that number.

use std::fmt;

use pingward_sdk::check::excerpt;
use pingward_sdk::config::Value;
use pingward_sdk::extra;

use crate::parse::integer;

/// The most keys in a table. With the other columns, they stay within the host's limit.
pub(crate) const MAX_KEYS: usize = 8;

/// The most keys with a lowest number, for the same reason.
pub(crate) const MAX_NUMBERS: usize = 3;

/// A member's numbers, by column.
pub(crate) type Numbers = [Option<i64>; MAX_NUMBERS];

/// A member's values in the columns.
pub(crate) type Bits = [u32; MAX_KEYS];

/// The condition that a label has one of some values.
#[derive(Clone, Debug)]
pub(crate) struct HasLabel {
    key: String,
    values: Vec<String>,
    column: usize,
    bit: usize,
}

impl HasLabel {
    pub(crate) fn holds(&self, bits: &Bits) -> bool {
        bits.get(self.column).is_some_and(|bits| bits >> self.bit & 1 == 1)
    }

    /// Makes this condition hold, if each member that meets `other` meets it too.
    pub(crate) fn set_if_implied_by(&self, other: &Self, bits: &mut Bits) {
        let is_own = |value: &String| self.values.iter().any(|own| own.eq_ignore_ascii_case(value));
        if self.column == other.column
            && other.values.iter().all(is_own)
            && let Some(bits) = bits.get_mut(self.column)
        {
            *bits |= 1 << self.bit;
        }
    }
}

impl fmt::Display for HasLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the label {}={}", self.key, self.values.join(" or "))
    }
}

/// The condition that a label is a whole number of at least `lowest`.
#[derive(Clone, Debug)]
pub(crate) struct MinLabel {
    key: String,
    lowest: i64,
    column: usize,
}

impl MinLabel {
    pub(crate) fn holds(&self, numbers: &Numbers) -> bool {
        numbers.get(self.column).is_some_and(|number| *number >= Some(self.lowest))
    }

    /// Makes this condition just hold.
    pub(crate) fn set_lowest(&self, numbers: &mut Numbers) {
        if let Some(number) = numbers.get_mut(self.column) {
            *number = Some(self.lowest);
        }
    }
}

impl fmt::Display for MinLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a label {} of at least {}", self.key, self.lowest)
    }
}

/// The keys that are read as numbers.
#[derive(Clone, Debug, Default)]
pub(crate) struct NumberColumns(Vec<String>);

impl NumberColumns {
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|key| extra::number(key))
    }

    /// Reads the `min_labels` of a rule.
    pub(crate) fn read(&mut self, labels: &Value) -> Result<Vec<MinLabel>, String> {
        let Value::Object(entries) = labels else {
            return Err("`min_labels` must be a table, such as {\"stake\":1000}".into());
        };
        entries.iter().map(|(key, value)| self.add(key, value)).collect()
    }

    fn add(&mut self, key: &str, value: &Value) -> Result<MinLabel, String> {
        check_key(key)?;
        let lowest = integer(value).ok_or_else(|| format!("`{key}` in `min_labels` must be a whole number"))?;

        let column = self.0.iter().position(|known| known == key).unwrap_or(self.0.len());
        if column == MAX_NUMBERS {
            return Err(format!("a table can have at most {MAX_NUMBERS} labels in `min_labels`"));
        }

        if column == self.0.len() {
            self.0.push(key.into());
        }

        Ok(MinLabel { key: key.into(), lowest, column })
    }
}

/// Each key with its lists of values. A rule adds at most one list to a key, so they fit into 32 bits.
#[derive(Clone, Debug, Default)]
pub(crate) struct Columns(Vec<(String, Vec<String>)>);

impl Columns {
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(key, lists)| extra::has_label(key, &lists.join(";")))
    }

    /// Reads the `labels` of a rule.
    pub(crate) fn read(&mut self, labels: &Value) -> Result<Vec<HasLabel>, String> {
        let Value::Object(entries) = labels else {
            return Err("`labels` must be a table, such as {\"country\":\"NZ\"}".into());
        };
        entries.iter().map(|(key, value)| self.add(key, value)).collect()
    }

    fn add(&mut self, key: &str, value: &Value) -> Result<HasLabel, String> {
        check_key(key)?;
        let values = values(value).filter(|values| !values.is_empty());
        let values =
            values.ok_or_else(|| format!("the label `{key}` needs a text such as \"NZ\", or a list of texts"))?;

        let column = self.0.iter().position(|(known, _)| known == key).unwrap_or(self.0.len());
        if column == self.0.len() && column < MAX_KEYS {
            self.0.push((key.into(), Vec::new()));
        }

        let (_, lists) = self.0.get_mut(column).ok_or_else(|| format!("a table can read at most {MAX_KEYS} labels"))?;
        lists.push(values.join(","));
        Ok(HasLabel { key: key.into(), values, column, bit: lists.len() - 1 })
    }
}

fn check_key(key: &str) -> Result<(), String> {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    if !key.starts_with(|c: char| c.is_ascii_lowercase()) || !key.chars().all(is_allowed) {
        return Err(format!("the label `{}` must begin with a letter, and have only a-z, 0-9 and _", excerpt(key)));
    }
    Ok(())
}

fn values(value: &Value) -> Option<Vec<String>> {
    match value {
        Value::Text(text) => {
            // A comma before a space can be part of a name, as in "Korea, Republic of". The host decides that.
            let separators: &[char] = if text.contains(", ") { &[';'] } else { &[',', ';'] };
            Some(text.split(separators).map(str::trim).filter(|item| !item.is_empty()).map(String::from).collect())
        }
        Value::Whole(number) => Some(vec![number.to_string()]),
        Value::Boolean(flag) => Some(vec![flag.to_string()]),
        Value::List(items) => Some(items.iter().map(values).collect::<Option<Vec<_>>>()?.concat()),
        Value::Null | Value::Negative(_) | Value::Fraction | Value::Object(_) => None,
    }
}
