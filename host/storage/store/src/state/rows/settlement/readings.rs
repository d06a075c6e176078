//! The form in which a settlement's row stores readings.
//!
//! Sensors have few decimals, so their millionths are multiples of a large *unit*. A row stores each reading as a *code*:
//! its number of units, and 0 if it is missing, because a column stores nothing for a 0.

use std::collections::BTreeMap;

use kernel::model::members::ReadingColumn;
use kernel::model::members::readings::{MISSING, ONE};

/// The unit of each name, in millionths.
pub(super) type Units = BTreeMap<String, i64>;

/// Replaces readings by their codes. Columns of one name share their unit, so that equal readings stay equal.
pub(super) fn encode(mut columns: Vec<&mut ReadingColumn>) -> Units {
    let mut units = Units::new();
    for column in &columns {
        let unit = units.entry(column.name.clone()).or_insert(ONE);
        for value in column.values.iter().filter(|value| **value != MISSING) {
            while value % *unit != 0 {
                *unit /= 10;
            }
        }
    }

    for column in &mut columns {
        let unit = *units.get(&column.name).expect("every name has got a unit");
        for value in &mut column.values {
            *value = if *value == MISSING { 0 } else { (*value / unit).wrapping_add((*value >= 0).into()) };
        }
    }
    units
}

/// Undoes [`encode`]. `None` if a name has no unit.
pub(super) fn decode(columns: Vec<&mut ReadingColumn>, units: &Units) -> Option<()> {
    for column in columns {
        let unit = *units.get(&column.name)?;
        for code in &mut column.values {
            // The code of the highest number has wrapped around.
            let was_raised = *code > 0 || *code == i64::MIN;
            *code = if *code == 0 { MISSING } else { code.wrapping_sub(was_raised.into()).wrapping_mul(unit) };
        }
    }
    Some(())
}
