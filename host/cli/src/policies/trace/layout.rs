//! Decides which columns of a CSV file have the nodes, the times and the statuses.
//!
//! Options come first, then the tables of well-known programs, then the usual names. A file without a header is read if
//! the options or its first row leave no doubt.

use std::collections::BTreeSet;

use commands::failure::Failure;

use super::exports::{Export, Program, is_influx2_metadata};
use super::header::{
    DOWN_FROM, DOWN_UNTIL, Header, NODE, NODE_PART, RARE_NODE, RARE_STATUS, STATUS, TimeColumn, UP_FROM, UP_UNTIL,
};
use super::sheet::{Line, Sheet};
use super::times::{is_time, is_time_of_day};
use super::values::{is_reading_column, is_value_column};
use super::{TraceOptions, quote, quote_all, status};

const NAMES_HINT: &str = "or name the columns `node,time,status` for checks, `node,up_from,down_at` for periods of \
    uptime, or `node,down_from,up_at` for outages; or use `time` and one column for each node, with unique names";

/// What the rows of a trace are.
#[derive(Debug)]
pub enum Shape {
    /// One row for each node and time. Without a status, the rows list the nodes that were up.
    Long { time: TimeColumn, status: Option<usize> },
    /// One row for each time, and one column for each node.
    Wide { time: TimeColumn, nodes: Vec<(usize, String)> },
    /// One row for each period in which a node was up, or down.
    Periods { start: TimeColumn, end: TimeColumn, is_up: bool },
}

/// The positions of a trace's columns.
#[derive(Debug)]
pub struct Layout {
    pub shape: Shape,
    /// The columns that together name a node; empty in a wide table.
    pub nodes: Vec<usize>,
    /// Unused columns that could identify a node too.
    pub alternatives: Vec<usize>,
    /// The column that says which field or metric a row has, such as InfluxDB's `_field`.
    pub field: Option<usize>,
    /// The only field whose rows are read, if `--status-column` names one.
    pub chosen_field: Option<String>,
    pub program: Option<Program>,
    pub has_header: bool,
}

/// Why a line is not the header. A later variant is closer to one.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Mismatch {
    Time,
    Node,
    Status,
    /// An option names a column that the line does not have.
    Choice {
        option: &'static str,
        name: String,
    },
}

/// A line that is not the header.
struct RejectedLine {
    line: Line,
    why: Mismatch,
}

impl RejectedLine {
    /// Whether this line is more like a header than the other: by its time column, and then by its number of cells.
    fn is_closer_than(&self, other: &Self) -> bool {
        (self.has_time_column(), self.line.cells.len()) > (other.has_time_column(), other.line.cells.len())
    }

    fn has_time_column(&self) -> bool {
        self.why != Mismatch::Time && !self.line.is_comment()
    }

    fn is_partial_header(&self) -> bool {
        matches!(self.why, Mismatch::Node | Mismatch::Status)
    }
}

impl Layout {
    /// Finds the header, or else the first row.
    pub fn find(sheet: &Sheet, options: &TraceOptions) -> Result<(Line, Self), Failure> {
        let mut closest: Option<RejectedLine> = None;
        for line in sheet.lines() {
            let is_numbered_row = numbered_time(&line, options).is_some_and(|cell| !is_name(cell));
            if is_numbered_row && !line.is_comment() {
                return Self::without_header(sheet, line, options);
            }

            match Self::of_header(&Header::new(&line.cells), || cells_after(sheet, &line), options) {
                Ok(layout) => {
                    layout.reject_rows_above(sheet, &line)?;
                    return Ok((line, layout));
                }
                Err(why) => {
                    let rejected = RejectedLine { line, why };
                    if closest.as_ref().is_none_or(|best| rejected.is_closer_than(best)) {
                        closest = Some(rejected);
                    }
                }
            }
        }

        // Below an unknown header, the cells of a row could mean anything, such as `1` for an error.
        let has_partial_header = closest.as_ref().is_some_and(RejectedLine::is_partial_header);
        if !has_partial_header
            && let Some(first) = sheet.lines().find(|line| !line.is_comment())
            && first.cells.iter().any(|cell| is_time(cell))
            && first.cells.len() > 2
        {
            return Self::without_header(sheet, first, options);
        }

        let failure = match closest {
            Some(RejectedLine { line, why }) => no_columns(&line, &why, true),
            None => Failure::new("the file has no header and no rows", "export it again"),
        };
        Err(failure.at(sheet.location()))
    }

    fn without_header(sheet: &Sheet, first_row: Line, options: &TraceOptions) -> Result<(Line, Self), Failure> {
        match Self::of_row(&first_row.cells, options) {
            Ok(layout) => Ok((first_row, layout)),
            Err(why) => Err(no_columns(&first_row, &why, false).at(sheet.location())),
        }
    }

    fn of_header(
        header: &Header<'_>,
        first_row: impl Fn() -> Vec<String>,
        options: &TraceOptions,
    ) -> Result<Self, Mismatch> {
        let export = Export::of(header, first_row);
        let mut nodes = choose(header, "--node-column", &options.node_column)?;
        if nodes.is_empty() {
            nodes = match &export {
                Some(export) => export.nodes.clone(),
                None => header.find(NODE).into_iter().collect(),
            };
        }

        let field = header.exact("_field").or_else(|| header.exact("__name__"));
        let chosen_field =
            options.status_column.clone().filter(|name| field.is_some() && header.choose(name).is_none());
        let status = match chosen_field {
            Some(_) => None,
            None => choose(header, "--status-column", options.status_column.as_slice())?.pop(),
        };

        let mut shape = match Shape::of_periods(header) {
            Some(periods) if status.is_none() && options.time_column.is_empty() => {
                if nodes.is_empty() {
                    nodes.push(header.find(RARE_NODE).ok_or(Mismatch::Node)?);
                }
                periods
            }
            Some(_) | None => {
                let status = status.or_else(|| match &export {
                    Some(export) => export.status,
                    None => header.find(STATUS),
                });
                if nodes.is_empty() && status.is_some() {
                    nodes.extend(header.find(RARE_NODE));
                }
                Shape::of_checks(header, time_column(header, options)?, &nodes, status)?
            }
        };

        if let Shape::Wide { nodes, .. } = &mut shape
            && export.as_ref().is_some_and(|export| export.program == Program::Influx2)
        {
            nodes.retain(|(_, name)| !is_influx2_metadata(name));
        }

        let mut alternatives = header.all(&[NODE, RARE_NODE, NODE_PART]);
        let program = export.map(|export| export.program);
        let has_unique_ids = matches!(program, Some(Program::Gatus | Program::UptimeKuma));
        alternatives.retain(|at| !nodes.is_empty() && !nodes.contains(at) && !has_unique_ids);
        Ok(Self { shape, nodes, alternatives, field, chosen_field, program, has_header: true })
    }

    /// The layout of a file without a header. A column that no option names must be the only one that fits.
    fn of_row(cells: &[String], options: &TraceOptions) -> Result<Self, Mismatch> {
        let unnamed = vec![String::new(); cells.len()];
        let header = Header::new(&unnamed);
        let mut nodes = choose(&header, "--node-column", &options.node_column)?;
        let mut status = choose(&header, "--status-column", options.status_column.as_slice())?.pop();

        let mut used: Vec<usize> = nodes.iter().copied().chain(status).collect();
        let time = if options.time_column.is_empty() {
            let date = only_fitting_cell(cells, &used, is_time).ok_or(Mismatch::Time)?;
            let time_of_day = only_fitting_cell(cells, &used, is_time_of_day);
            TimeColumn { position: time_of_day.unwrap_or(date), unit: None, date: time_of_day.map(|_| date) }
        } else {
            time_column(&header, options)?
        };
        used.extend(time.positions());

        let is_list = !nodes.is_empty() && used.len() == cells.len();
        if status.is_none() && !is_list {
            let is_one_left = used.len() + 1 == cells.len();
            status = only_fitting_cell(cells, &used, |cell| status::is_up_or_down(cell) || is_one_left);
            used.push(status.ok_or(Mismatch::Status)?);
        }
        if nodes.is_empty() {
            nodes.push(only_fitting_cell(cells, &used, |cell| !cell.is_empty()).ok_or(Mismatch::Node)?);
        }

        let shape = Shape::Long { time, status };
        Ok(Self {
            shape,
            nodes,
            alternatives: Vec::new(),
            field: None,
            chosen_field: None,
            program: None,
            has_header: false,
        })
    }

    /// The columns that may have readings or `data`. Only a row about one node at one time has such values.
    pub fn unused_columns<'a>(&self, header: &'a Line) -> Vec<(usize, &'a String)> {
        let (Shape::Long { time, status }, true) = (&self.shape, self.has_header) else { return Vec::new() };
        let used: Vec<usize> = time.positions().into_iter().chain(*status).chain(self.nodes.clone()).collect();
        header.cells.iter().enumerate().filter(|(at, _)| !used.contains(at)).collect()
    }

    /// Whether each row means that its node was up.
    pub const fn lacks_status(&self) -> bool {
        matches!(self.shape, Shape::Long { status: None, .. })
    }

    /// Lines above the header are skipped as titles, but sorting a file moves its header among the rows.
    fn reject_rows_above(&self, sheet: &Sheet, header: &Line) -> Result<(), Failure> {
        let Shape::Long { time, status: Some(status) } = &self.shape else { return Ok(()) };
        let time_position = time.date.unwrap_or(time.position);

        match sheet.table().lines_above(header).into_iter().find(|line| is_check(line, time_position, *status)) {
            Some(row) => Err(Failure::new("this row is above the header", "move the header to the first line")
                .at(format!("{}:{}", sheet.location(), row.number))),
            None => Ok(()),
        }
    }
}

impl Shape {
    /// Periods of uptime, or else outages, if the header has columns for their start and end.
    fn of_periods(header: &Header<'_>) -> Option<Self> {
        if let Some(start) = header.times_named(UP_FROM)
            && let Some(end) = header.times_named(UP_UNTIL)
        {
            return Some(Self::Periods { start, end, is_up: true });
        }

        let start = header.times_named(DOWN_FROM)?;
        let end = header.times_named(DOWN_UNTIL)?;
        Some(Self::Periods { start, end, is_up: false })
    }

    fn of_checks(
        header: &Header<'_>,
        time: TimeColumn,
        nodes: &[usize],
        status: Option<usize>,
    ) -> Result<Self, Mismatch> {
        let times = time.positions();
        let mut others: Vec<(usize, &String)> = header.cells.iter().enumerate().collect();
        others.retain(|(at, name)| !name.is_empty() && !times.contains(at) && !nodes.contains(at));

        if !nodes.is_empty() {
            // Any further column could be a status under another name. A file of measurements needs none.
            let status = status.or_else(|| header.find(RARE_STATUS));
            let has_readings = others.iter().any(|(_, name)| is_reading_column(name));
            return if status.is_some() || has_readings || others.iter().all(|(_, name)| is_value_column(name)) {
                Ok(Self::Long { time, status })
            } else {
                Err(Mismatch::Status)
            };
        }

        // A line such as `Date:,2026-01-31` is a title.
        let is_title = header.cells.iter().any(|cell| cell.ends_with(':'));
        let names: BTreeSet<&String> = others.iter().map(|(_, name)| *name).collect();
        // A status without a node could be the checks of many nodes.
        if status.is_some() || is_title || others.is_empty() || names.len() < others.len() {
            return Err(Mismatch::Node);
        }
        Ok(Self::Wide { time, nodes: others.into_iter().map(|(at, name)| (at, name.clone())).collect() })
    }
}

/// The cells of the next row; empty if there is none.
fn cells_after(sheet: &Sheet, line: &Line) -> Vec<String> {
    sheet.table().line_after(line).map(|row| row.cells).unwrap_or_default()
}

/// The position of the unused cell that fits; `None` unless there is exactly one.
fn only_fitting_cell(cells: &[String], used: &[usize], fits: impl Fn(&str) -> bool) -> Option<usize> {
    let mut fitting = cells.iter().enumerate().filter(|(at, cell)| !used.contains(at) && fits(cell));
    let (first, _) = fitting.next()?;
    fitting.next().is_none().then_some(first)
}

/// Whether a line has a time and a status at these positions.
fn is_check(line: &Line, time_position: usize, status_position: usize) -> bool {
    line.cells.get(time_position).is_some_and(|cell| is_time(cell))
        && line.cells.get(status_position).is_some_and(|cell| status::is_up_or_down(cell))
}

fn choose<'a>(
    header: &Header<'_>,
    option: &'static str,
    names: impl IntoIterator<Item = &'a String>,
) -> Result<Vec<usize>, Mismatch> {
    let mut positions = Vec::new();
    for name in names {
        let position = header.choose(name).ok_or_else(|| Mismatch::Choice { option, name: name.clone() })?;
        positions.push(position);
    }
    Ok(positions)
}

fn time_column(header: &Header<'_>, options: &TraceOptions) -> Result<TimeColumn, Mismatch> {
    match choose(header, "--time-column", &options.time_column)?.as_slice() {
        [] => header.dates().or_else(|| header.counts()).ok_or(Mismatch::Time),
        [position] => Ok(header.times_at(*position)),
        [date, .., position] => Ok(TimeColumn { position: *position, unit: None, date: Some(*date) }),
    }
}

/// The cell whose number is in `--time-column`.
fn numbered_time<'a>(line: &'a Line, options: &TraceOptions) -> Option<&'a str> {
    let position = options.time_column.first()?.parse::<usize>().ok()?.checked_sub(1)?;
    line.cells.get(position).map(String::as_str).filter(|cell| !cell.is_empty() && line.cells.len() > 1)
}

/// Whether a cell of the time column is its name, and not a time, which may be invalid.
fn is_name(cell: &str) -> bool {
    !cell.starts_with(|first: char| first.is_ascii_digit()) && !is_time(cell)
}

fn no_columns(line: &Line, why: &Mismatch, is_header: bool) -> Failure {
    let cells = quote_all(line.cells.iter().filter(|cell| !cell.is_empty()));
    let (subject, option) = match why {
        Mismatch::Time => ("time", "--time-column"),
        Mismatch::Node => ("node", "--node-column"),
        Mismatch::Status => ("status", "--status-column"),
        Mismatch::Choice { option, name } => {
            let hint = match kernel::nearest(name, line.cells.iter().map(String::as_str)) {
                _ if !is_header => "the file has no header: use".to_owned(),
                Some(near) => format!("did you mean {}? Or use", quote(near)),
                None => "use one of these names, or".to_owned(),
            };
            return Failure::new(
                format!("{option}: there is no column {}; line {} has {cells}", quote(name), line.number),
                format!("{hint} the column's number, from 1"),
            );
        }
    };

    if is_header {
        let message =
            format!("the file has no header with a known column for the {subject}; line {} has {cells}", line.number);
        let readings = if *why == Mismatch::Status { "or name each column of readings `reading.NAME`; " } else { "" };
        Failure::new(message, format!("add {option} NAME; {readings}{NAMES_HINT}"))
    } else {
        Failure::new(
            format!(
                "the file has no header, and line {} does not show which column has the {subject}: {cells}",
                line.number
            ),
            "number the columns from 1, such as --node-column 1 --time-column 2 --status-column 3",
        )
    }
}
