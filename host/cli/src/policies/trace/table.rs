//! Turns the rows of a CSV file into marks.

use std::path::Path;

use commands::failure::Failure;
use kernel::model::rounds::Presence;

use super::exports::{Program, RESULT_CODE};
use super::header::Header;
use super::layout::{Layout, Shape};
use super::nodes::{Nodes, ValuePeriods};
use super::sheet::{Line, Row, Sheet};
use super::sorter::{Sorted, Sorter};
use super::status::{self, Statuses, Vocabulary};
use super::summary::Columns;
use super::timeline::{Mark, Meaning};
use super::times::Clock;
use super::values::ValueReader;
use super::{Content, TraceOptions, quote, source};

/// Reads a trace in CSV.
pub fn read(sheet: Sheet, clock: &mut Clock, options: &TraceOptions) -> Result<Content, Failure> {
    let (first, layout) = Layout::find(&sheet, options)?;
    let location = sheet.location().to_string();
    let values =
        ValueReader::new(&layout, &first).map_err(|failure| failure.at(format!("{location}:{}", first.number)))?;
    let mut reader = TableReader::new(&layout, &first, values, clock, options);
    sheet.for_each_row(&first, layout.has_header, |row| reader.read_row(row))?;

    if reader.marks.is_empty()
        && let Some(field) = &layout.chosen_field
    {
        let message = format!("--status-column: there is no column {0}, and no row of the field {0}", quote(field));
        return Err(Failure::new(message, "check the name").at(location));
    }
    reader.into_content()
}

struct TableReader<'a> {
    layout: &'a Layout,
    /// The header, or else the first row.
    first: &'a Line,
    options: &'a TraceOptions,
    clock: &'a mut Clock,
    statuses: Statuses,
    nodes: Nodes,
    /// One entry for each of the layout's alternatives.
    alternatives: Vec<ValuePeriods>,
    /// The field of the rows so far.
    field: Option<String>,
    marks: Sorter<Mark>,
    values: ValueReader,
}

impl<'a> TableReader<'a> {
    fn new(
        layout: &'a Layout,
        first: &'a Line,
        values: ValueReader,
        clock: &'a mut Clock,
        options: &'a TraceOptions,
    ) -> Self {
        let status = match layout.shape {
            Shape::Long { status, .. } => status.and_then(|at| first.cells.get(at)),
            Shape::Wide { .. } | Shape::Periods { .. } => None,
        };
        let statuses = Statuses::new(&options.up, vocabulary(layout.program, status.map_or("", String::as_str)));
        let alternatives = layout.alternatives.iter().map(|_| ValuePeriods::default()).collect();

        Self {
            layout,
            first,
            options,
            clock,
            statuses,
            nodes: Nodes::default(),
            alternatives,
            field: None,
            marks: Sorter::default(),
            values,
        }
    }

    fn read_row(&mut self, row: &Row<'_>) -> Result<(), Failure> {
        let layout = self.layout;
        if let Some(column) = layout.field
            && !self.accept_field(row.cell(column))?
        {
            return Ok(());
        }

        match &layout.shape {
            Shape::Long { time, status } => {
                let node = self.read_node(row)?;
                let time_ms = self.clock.read(row, time)?;
                self.add_alternatives(row, node, time_ms)?;
                let presence = match *status {
                    Some(column) => self.read_status(row, column)?,
                    None => Presence::Up,
                };
                self.marks.push(Mark { node, time_ms, presence })?;
                if presence == Presence::Up {
                    self.values.read_row(node, time_ms, |at| row.cell(at))?;
                }
            }
            Shape::Wide { time, nodes } => {
                let time_ms = self.clock.read(row, time)?;
                for (column, name) in nodes.iter().filter(|(column, _)| !row.cell(*column).is_empty()) {
                    let presence = self.statuses.read(row.cell(*column)).map_err(|failure| {
                        let hint =
                            format!("{}; if the column {} names nodes, add --node-column", status::HINT, quote(name));
                        Failure { hint: Some(hint), ..failure }
                    })?;
                    self.marks.push(Mark { node: self.nodes.number(name)?, time_ms, presence })?;
                }
            }
            Shape::Periods { start, end, is_up } => {
                let (during, after) =
                    if *is_up { (Presence::Up, Presence::Down) } else { (Presence::Down, Presence::Up) };
                let node = self.read_node(row)?;
                let start_ms = self.clock.read(row, start)?;
                self.add_alternatives(row, node, start_ms)?;
                self.marks.push(Mark { node, time_ms: start_ms, presence: during })?;

                if !status::is_missing(row.cell(end.position)) {
                    let time_ms = self.clock.read(row, end)?;
                    if time_ms < start_ms {
                        return Err(Failure::new("the period ends before it starts", "correct one of its times"));
                    }
                    self.add_alternatives(row, node, time_ms)?;
                    self.marks.push(Mark { node, time_ms, presence: after })?;
                }
            }
        }
        Ok(())
    }

    /// Whether the rows of this field are read. The values of different fields must not be mixed.
    fn accept_field(&mut self, field: &str) -> Result<bool, Failure> {
        if self.layout.chosen_field.as_ref().is_some_and(|chosen| chosen != field) {
            return Ok(false);
        }

        match &self.field {
            Some(first) if first == field => {}
            Some(first) => {
                let message = format!("the rows have different fields: {} and {}", quote(first), quote(field));
                return Err(Failure::new(message, "name the one with the status in --status-column"));
            }
            None => {
                self.statuses = Statuses::new(&self.options.up, vocabulary(self.layout.program, field));
                self.field = Some(field.into());
            }
        }
        Ok(true)
    }

    fn read_node(&mut self, row: &Row<'_>) -> Result<u32, Failure> {
        match self.layout.nodes.as_slice() {
            [column] => self.nodes.number(row.cell(*column)),
            columns => {
                let parts: Vec<&str> = columns.iter().map(|at| row.cell(*at)).filter(|part| !part.is_empty()).collect();
                self.nodes.number(&parts.join(" "))
            }
        }
    }

    fn add_alternatives(&mut self, row: &Row<'_>, node: u32, time_ms: u64) -> Result<(), Failure> {
        for (column, periods) in self.layout.alternatives.iter().zip(&mut self.alternatives) {
            periods.add(node, row.cell(*column), time_ms)?;
        }
        Ok(())
    }

    fn read_status(&mut self, row: &Row<'_>, column: usize) -> Result<Presence, Failure> {
        self.statuses.read(row.cell(column)).map_err(|failure| {
            let (kind, name) = self.field.clone().map_or_else(|| ("column", self.name(column)), |name| ("field", name));
            let hint =
                format!("{}; if the {kind} {} is not the status, add --status-column", status::HINT, quote(&name));
            Failure { hint: Some(hint), ..failure }
        })
    }

    /// How an option would name a column.
    fn name(&self, position: usize) -> String {
        let name = self.first.cells.get(position).filter(|name| self.layout.has_header && !name.is_empty());
        name.cloned().unwrap_or_else(|| (position + 1).to_string())
    }

    fn into_content(mut self) -> Result<Content, Failure> {
        let mut overlap = None;
        for (column, periods) in self.layout.alternatives.iter().zip(std::mem::take(&mut self.alternatives)) {
            if overlap.is_none() {
                overlap = periods.node_with_overlap()?.map(|node| (node, self.name(*column)));
            }
        }

        let names = |positions: &[usize]| positions.iter().map(|at| self.name(*at)).collect::<Vec<_>>();
        let (meaning, time, status) = match &self.layout.shape {
            Shape::Long { time, status: Some(status) } => {
                (None, time.positions(), Some(self.field.clone().unwrap_or_else(|| self.name(*status))))
            }
            Shape::Long { time, status: None } => (Some(Meaning::Lists), time.positions(), None),
            Shape::Wide { time, .. } => (None, time.positions(), None),
            Shape::Periods { start, end, is_up } => {
                let meaning = if *is_up { Meaning::Uptimes } else { Meaning::Outages };
                (Some(meaning), vec![start.position, end.position], None)
            }
        };

        let columns = Columns { node: names(&self.layout.nodes), time: names(&time), status };
        let alternatives = names(&self.layout.alternatives);
        let Self { marks, values, nodes, statuses, layout, .. } = self;
        let marks = marks.finish()?;
        let values = values.finish()?;
        Ok(Content { marks, values, nodes, statuses, meaning, columns, program: layout.program, alternatives, overlap })
    }
}

/// The meaning of the values in a column or field with this name.
fn vocabulary(program: Option<Program>, name: &str) -> Vocabulary {
    match (program, name) {
        (Some(Program::UptimeKuma), "status") => Vocabulary::UptimeKuma,
        (Some(Program::Influx1 | Program::Influx2), RESULT_CODE) => Vocabulary::Up(vec!["0".into()]),
        _ => Vocabulary::Words,
    }
}

/// Reads the times at which the network was observed. If the trace counts hours, a column with dates says when they were.
pub fn read_snapshots(path: &Path, clock: &mut Clock) -> Result<Sorted<u64>, Failure> {
    let sheet = Sheet::open(source::open(path)?, path)?;
    let is_counted = clock.unit_ms().is_some();
    let found = sheet.lines().find_map(|line| {
        let header = Header::new(&line.cells);
        let count = header.counts();
        let date = header.dates();
        let columns = if is_counted { (count?, date) } else { (date.or(count)?, None) };
        Some((line, columns))
    });

    let (header, (time, date)) = found.ok_or_else(|| {
        let hint = "the snapshots need a column with the same kind of times as the trace, such as `time` or `hour`";
        Failure::new("the file has no header with known columns", hint).at(sheet.location())
    })?;

    let mut times = Sorter::default();
    let mut calendar = Clock::new(None, clock.date_order());
    sheet.for_each_row(&header, true, |row| {
        let time_ms = clock.read(row, &time)?;
        if let Some(date) = &date {
            clock.align(time_ms, calendar.read(row, date)?);
        }
        times.push(time_ms)
    })?;
    times.finish()
}
