//! A settlement as [columns](super::columnar), from feature level 5 on.
//!
//! The merged report repeats most of what the signed partial reports contain, and the decisions follow from both. So all
//! of them form one table. Partial reports follow the queue of the round's base, and the others the current queue. The
//! table has the members of both queues, and its first two columns say which of them are in each.

mod readings;
#[cfg(test)]
mod tests;

use kernel::base::cbor::Codec as _;
use kernel::base::limits::SEATS;
use kernel::model::checks::{CheckColumns, CheckResult};
use kernel::model::members::{ReadingColumn, ReadingColumns, Reported};
use kernel::model::rounds::{Bits, Indexed, PartialReport, Report};
use kernel::{Answer, Settle};
use minicbor::{Decode, Encode};

use crate::error::StoreError;
use crate::state::rows::columnar::{Column, MemberReader, Reader, Writer};
use crate::state::rows::pack::Packer;

const TABLE: &str = "entries";

/// What the supers measured for one member in one round, as policies read it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Measurements {
    /// The lowest round trip of a ping, µs; `None` if no super got an answer.
    pub rtt_us: Option<u32>,
    /// The merged result of its checks; `None` if it was not checked.
    pub check: Option<CheckResult>,
    /// The `data` and the readings of its pong; `None` if no pong has counted.
    pub reported: Option<Reported>,
}

impl Measurements {
    pub(super) fn of(report: &Report, at: usize) -> Self {
        let check = report.checks.as_ref().and_then(|checks| checks.result(at));
        Self { rtt_us: Some(report.rtt_us(at)).filter(|us| *us > 0), check, reported: report.reported(at) }
    }
}

/// A settlement whose partial reports are decoded.
#[derive(Encode, Decode)]
struct Opened {
    /// The payloads of the decoded partial reports are empty.
    #[cbor(n(0), with = "kernel::base::cbor")]
    settle: Settle,
    /// `None` for a payload that would not get the same bytes again. Its signature needs them.
    #[cbor(n(1), with = "kernel::base::cbor")]
    partials: Vec<Option<PartialReport>>,
    /// `None` without readings. Otherwise all reports have [codes](readings) in their place.
    #[n(2)]
    units: Option<readings::Units>,
}

/// The queue whose order a column has.
#[derive(Clone, Copy)]
enum Queue {
    Base,
    Current,
}

/// What a column contains. Columns of one kind are related, except for `Other`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Other,
    RoundTrip,
    Data,
    CheckValue,
    CheckDuration,
    /// The position of the reading's name among those of [`Opened::units`].
    Reading(usize),
}

struct Field<'a> {
    kind: Kind,
    seat: u8,
    queue: Queue,
    /// Whether [`Measurements::of`] reads the column, or one that is related to it.
    is_measurement: bool,
    column: &'a mut dyn Column,
}

pub(super) fn pack(packer: &mut Packer, settle: &Settle) -> Result<Vec<u8>, StoreError> {
    let mut opened = Opened::of(settle.clone());
    let (base, current) = opened.align_queues();
    let mut writer = Writer::new(packer, base.len());
    writer.push(Some(base.clone()), false);
    writer.push(Some(current.clone()), false);

    let [base_len, current_len] = [&base, &current].map(|queue| queue.iter().filter(|is_in| **is_in != 0).count());
    let mut kind_before = Kind::Other;
    for Field { kind, queue, column, .. } in opened.fields() {
        let values = match queue {
            Queue::Base => column.take_values(base_len).map(|values| spread(values, &base)),
            Queue::Current => column.take_values(current_len).map(|values| spread(values, &current)),
        };
        let is_related = values.is_some() && std::mem::replace(&mut kind_before, kind) == kind && kind != Kind::Other;
        writer.push(values, is_related);
    }
    writer.finish(&opened)
}

/// `None` if the row is not a result of [`pack`].
pub(super) fn unpack(key: u64, row: &[u8]) -> Result<Option<Settle>, StoreError> {
    let Some((mut opened, mut reader)) = Reader::open::<Opened>(TABLE, key, row)? else { return Ok(None) };
    let base = reader.next_column()?.unwrap_or_default();
    let current = reader.next_column()?.unwrap_or_default();

    for Field { queue, column, .. } in opened.fields() {
        let Some(mut values) = reader.next_column()? else { continue };
        let queue = match queue {
            Queue::Base => &base,
            Queue::Current => &current,
        };
        if queue.contains(&0) {
            let mut queue = queue.iter();
            values.retain(|_| queue.next() == Some(&1));
        }
        column.restore_values(values);
    }
    opened.decode_readings(key)?;

    for (signed, partial) in opened.settle.partials.iter_mut().zip(opened.partials) {
        if let Some(partial) = partial {
            signed.payload = partial.payload();
        }
    }
    Ok(Some(opened.settle))
}

/// Reads only the member at a position of the current queue. `None` if the row is not a result of [`pack`].
pub(super) fn unpack_measurements(key: u64, row: &[u8], at: usize) -> Result<Option<Measurements>, StoreError> {
    let Some((mut opened, mut reader)) = Reader::open::<Opened>(TABLE, key, row)? else { return Ok(None) };
    let _base = reader.next_column()?;
    let current = reader.next_column()?.unwrap_or_default();
    let member = current.iter().enumerate().filter(|(_, is_in)| **is_in == 1).nth(at);
    let (member, _) = member.ok_or_else(|| StoreError::damaged(TABLE, key, "its queue is too short"))?;

    // This makes a report whose queue has only that member.
    let mut reader = MemberReader::new(reader, member)?;
    for Field { is_measurement, column, .. } in opened.fields() {
        if !is_measurement {
            reader.skip_column()?;
        } else if let Some(value) = reader.next_value()? {
            column.restore_values(vec![value]);
        }
    }
    opened.decode_readings(key)?;
    Ok(Some(Measurements::of(&opened.settle.report, 0)))
}

/// Inserts zeros for the members that are not in a queue.
fn spread(values: Vec<i64>, queue: &[i64]) -> Vec<i64> {
    if values.len() == queue.len() {
        return values;
    }
    let mut values = values.into_iter();
    queue.iter().map(|is_in| if *is_in == 0 { 0 } else { values.next().unwrap_or(0) }).collect()
}

impl Opened {
    fn of(mut settle: Settle) -> Self {
        let partials = settle.partials.iter_mut().take(SEATS.into()).map(|signed| {
            let partial = PartialReport::from_cbor(&signed.payload).ok();
            partial.filter(|partial| partial.payload() == signed.payload).inspect(|_| signed.payload.clear())
        });
        let mut opened = Self { partials: partials.collect(), settle, units: None };
        opened.units = Some(readings::encode(opened.reading_columns())).filter(|units| !units.is_empty());
        opened
    }

    fn reading_columns(&mut self) -> Vec<&mut ReadingColumn> {
        let of_partials = self.partials.iter_mut().flatten().flat_map(|partial| &mut partial.readings.0);
        self.settle.report.readings.0.iter_mut().chain(of_partials).collect()
    }

    fn decode_readings(&mut self, key: u64) -> Result<(), StoreError> {
        let units = self.units.take().unwrap_or_default();
        readings::decode(self.reading_columns(), &units)
            .ok_or_else(|| StoreError::damaged(TABLE, key, "a reading has no unit"))
    }

    /// For each member of both queues, 1 if it is in the base queue, and 1 if it is in the current one. A settlement
    /// does not name its members, but their round trips identify them well enough: a wrong match costs only space.
    fn align_queues(&self) -> (Vec<i64>, Vec<i64>) {
        let report = &self.settle.report;
        let partials = self.partials.iter().flatten();
        let base_len = partials.clone().next().map_or(0, |partial| partial.rtt.len());
        let round_trips: Vec<_> = partials
            .filter_map(|partial| Some((&partial.rtt, &report.seats.iter().find(|row| row.seat == partial.seat)?.rtt)))
            .collect();

        let mut in_base = Vec::new();
        let mut in_current = Vec::new();
        let mut old = 0;
        let mut new = 0;
        while old < base_len || new < report.len() {
            let (is_old, is_new) = if old == base_len || new == report.len() {
                (old < base_len, new < report.len())
            } else if round_trips.iter().all(|(base, current)| base.get(old) == current.get(new)) {
                (true, true)
            } else {
                // No super has pinged a member that entered the queue after the base.
                let has_entered = round_trips.iter().all(|(_, current)| current.get(new) == Some(&0));
                (!has_entered, has_entered)
            };

            in_base.push(is_old.into());
            in_current.push(is_new.into());
            old += usize::from(is_old);
            new += usize::from(is_new);
        }
        (in_base, in_current)
    }

    /// All columns. Their order is stored: a column that is a copy of another one follows it.
    fn fields(&mut self) -> Vec<Field<'_>> {
        let Settle { report, ban, reward, .. } = &mut self.settle;
        let mut fields = Fields(Vec::new(), Queue::Current);
        fields.add_others([&mut report.presence, &mut report.facts, &mut report.pinged]);
        fields.add_verdicts([&mut report.answered]);
        fields.add_others([&mut report.return_requests]);
        fields.add(Kind::Data, 0, &mut report.data);
        fields.add_readings(0, &mut report.readings, self.units.as_ref());
        for seat in &mut report.seats {
            fields.add(Kind::RoundTrip, seat.seat.0, &mut seat.rtt);
        }

        if let Some(checks) = report.checks.as_deref_mut() {
            fields.add_verdicts([&mut checks.confirmed, &mut checks.excused]);
            for (seat, columns) in &mut checks.seats {
                fields.add_checks(seat.0, columns);
            }
        }

        if let Answer::Columns(ban) = &mut ban.answer {
            fields.add_others([&mut ban.strikes, &mut ban.standing, &mut ban.until, &mut ban.reasons]);
        }
        if let Answer::Columns(reward) = &mut reward.answer {
            fields.add_others([&mut reward.points, &mut reward.reasons]);
        }

        let mut fields = Fields(fields.0, Queue::Base);
        for partial in self.partials.iter_mut().flatten() {
            let PartialReport { seat, pinged, answered, void, return_requests, rtt, data, checks, readings, .. } =
                partial;
            fields.add_others([pinged, answered, void, return_requests]);
            fields.add(Kind::RoundTrip, seat.0, rtt);
            fields.add(Kind::Data, seat.0, data);
            fields.add_readings(seat.0, readings, self.units.as_ref());
            if let Some(checks) = checks {
                fields.add_checks(seat.0, &mut checks.columns);
            }
        }

        fields.0.sort_by_key(|field| (field.kind, field.seat));
        fields.0
    }
}

/// Collects fields. Further ones belong to this queue.
struct Fields<'a>(Vec<Field<'a>>, Queue);

impl<'a> Fields<'a> {
    fn add(&mut self, kind: Kind, seat: u8, column: &'a mut dyn Column) {
        let is_measurement = match kind {
            Kind::RoundTrip | Kind::CheckValue | Kind::CheckDuration => true,
            // The merged column is the first of its kind, so it depends on no other.
            Kind::Data | Kind::Reading(_) => matches!(self.1, Queue::Current),
            Kind::Other => false,
        };
        self.0.push(Field { kind, seat, queue: self.1, is_measurement, column });
    }

    fn add_readings(&mut self, seat: u8, columns: &'a mut ReadingColumns, units: Option<&readings::Units>) {
        for ReadingColumn { name, values } in &mut columns.0 {
            let position = units.and_then(|units| units.keys().position(|known| known == name));
            self.add(position.map_or(Kind::Other, Kind::Reading), seat, values);
        }
    }

    fn add_verdicts<const N: usize>(&mut self, columns: [&'a mut dyn Column; N]) {
        let queue = self.1;
        let is_measurement = matches!(queue, Queue::Current);
        self.0.extend(columns.map(|column| Field { kind: Kind::Other, seat: 0, queue, is_measurement, column }));
    }

    fn add_others<const N: usize>(&mut self, columns: [&'a mut dyn Column; N]) {
        columns.into_iter().for_each(|column| self.add(Kind::Other, 0, column));
    }

    fn add_checks(&mut self, seat: u8, checks: &'a mut CheckColumns) {
        let CheckColumns { outcomes, reasons, values, durations, addresses: _, ipv6: _, certificates: _ } = checks;
        self.add_verdicts([outcomes, reasons]);
        self.add(Kind::CheckValue, seat, values);
        self.add(Kind::CheckDuration, seat, durations);
    }
}

impl Column for Bits {
    fn take_values(&mut self, len: usize) -> Option<Vec<i64>> {
        let values: Vec<i64> = self.is_well_formed(len).then(|| (0..len).map(|at| self.get(at).into()).collect())?;
        // The last byte may have bits beyond the end.
        (values.iter().sum::<i64>() == self.count() as i64).then(|| {
            *self = Self::default();
            values
        })
    }

    fn restore_values(&mut self, values: Vec<i64>) {
        *self = Self::zeros(values.len());
        values.iter().enumerate().filter(|(_, value)| **value != 0).for_each(|(at, _)| self.set(at));
    }
}

/// A list of the values that are not 0.
impl Column for Vec<Indexed<u64>> {
    fn take_values(&mut self, len: usize) -> Option<Vec<i64>> {
        let mut values = vec![0; len];
        let mut before = None;
        for Indexed { index, value } in self.iter() {
            if *value == 0 || before.replace(*index) >= Some(*index) {
                return None;
            }
            *values.get_mut(*index as usize)? = value.cast_signed();
        }

        self.clear();
        Some(values)
    }

    fn restore_values(&mut self, values: Vec<i64>) {
        let present = (0..).zip(values).filter(|(_, value)| *value != 0);
        *self = present.map(|(index, value)| Indexed { index, value: value.cast_unsigned() }).collect();
    }
}
