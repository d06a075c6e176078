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

impl Layout {
    /// Finds the header, or else the first row.
    pub fn find(sheet: &Sheet, options: &TraceOptions) -> Result<(Line, Self), Failure> {
        let mut closest: Option<((bool, usize), Line, Mismatch)> = None;
        for line in sheet.lines() {
            let is_numbered_row = numbered_time(&line, options).is_some_and(|cell| !is_name(cell));
            if is_numbered_row && !line.is_comment() {
                let layout = Self::of_row(&line.cells, options);
                return layout.map_err(|why| no_columns(&line, &why, false).at(sheet.location())).map(|it| (line, it));
            }

            let first_row = || sheet.line_after(&line).map(|row| row.cells).unwrap_or_default();
            match Self::of_header(&Header::new(&line.cells), first_row, options) {
                Ok(layout) => return layout.reject_rows_above(sheet, &line).map(|()| (line, layout)),
                Err(why) => {
                    let likeness = (why != Mismatch::Time && !line.is_comment(), line.cells.len());
                    if closest.as_ref().is_none_or(|(best, ..)| likeness > *best) {
                        closest = Some((likeness, line, why));
                    }
                }
            }
        }

        // Below an unknown header, the cells of a row could mean anything, such as `1` for an error.
        let has_partial_header = matches!(closest, Some((_, _, Mismatch::Node | Mismatch::Status)));
        let first = if has_partial_header { None } else { sheet.lines().find(|line| !line.is_comment()) };
        let failure = match (first, closest) {
            (Some(line), _) if line.cells.iter().any(|cell| is_time(cell)) && line.cells.len() > 2 => {
                match Self::of_row(&line.cells, options) {
                    Ok(layout) => return Ok((line, layout)),
                    Err(why) => no_columns(&line, &why, false),
                }
            }
            (_, Some((_, line, why))) => no_columns(&line, &why, true),
            (_, None) => Failure::new("the file has no header and no rows", "export it again"),
        };
        Err(failure.at(sheet.location()))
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

        let periods = [(UP_FROM, UP_UNTIL, true), (DOWN_FROM, DOWN_UNTIL, false)].into_iter().find_map(|names| {
            Some(Shape::Periods {
                start: header.times_named(names.0)?,
                end: header.times_named(names.1)?,
                is_up: names.2,
            })
        });

        let mut shape = match periods {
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

        let only = |used: &[usize], fits: &dyn Fn(&str) -> bool| {
            let mut fitting = cells.iter().enumerate().filter(|(at, cell)| !used.contains(at) && fits(cell));
            fitting.next().map(|(at, _)| at).filter(|_| fitting.next().is_none())
        };

        let mut used: Vec<usize> = nodes.iter().copied().chain(status).collect();
        let time = if options.time_column.is_empty() {
            let date = only(&used, &is_time).ok_or(Mismatch::Time)?;
            let time_of_day = only(&used, &is_time_of_day);
            TimeColumn { position: time_of_day.unwrap_or(date), unit: None, date: time_of_day.map(|_| date) }
        } else {
            time_column(&header, options)?
        };
        used.extend(time.positions());

        let is_list = !nodes.is_empty() && used.len() == cells.len();
        if status.is_none() && !is_list {
            status = only(&used, &|cell| status::is_up_or_down(cell) || used.len() + 1 == cells.len());
            used.push(status.ok_or(Mismatch::Status)?);
        }
        if nodes.is_empty() {
            nodes.push(only(&used, &|cell| !cell.is_empty()).ok_or(Mismatch::Node)?);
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

    /// Lines above the header are skipped as titles, but sorting a file moves its header among the rows.
    fn reject_rows_above(&self, sheet: &Sheet, header: &Line) -> Result<(), Failure> {
        let Shape::Long { time, status: Some(status) } = &self.shape else { return Ok(()) };
        let is_row = |line: &Line| {
            let has = |at: usize, fits: fn(&str) -> bool| line.cells.get(at).is_some_and(|cell| fits(cell));
            !line.is_comment()
                && has(time.date.unwrap_or(time.position), is_time)
                && has(*status, status::is_up_or_down)
        };

        match (1..header.number).filter_map(|number| sheet.line(number, header.separator)).find(is_row) {
            Some(row) => Err(Failure::new("this row is above the header", "move the header to the first line")
                .at(format!("{}:{}", sheet.location(), row.number))),
            None => Ok(()),
        }
    }
}

impl Shape {
    fn of_checks(
        header: &Header<'_>,
        time: TimeColumn,
        nodes: &[usize],
        status: Option<usize>,
    ) -> Result<Self, Mismatch> {
        let times = time.positions();
        let is_other = |(at, name): &(usize, &String)| !name.is_empty() && !times.contains(at) && !nodes.contains(at);
        let others: Vec<(usize, &String)> = header.cells.iter().enumerate().filter(is_other).collect();

        if !nodes.is_empty() {
            // Any further column could be a status under another name.
            let status = status.or_else(|| header.find(RARE_STATUS));
            return if status.is_some() || others.is_empty() {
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

fn choose<'a>(
    header: &Header<'_>,
    option: &'static str,
    names: impl IntoIterator<Item = &'a String>,
) -> Result<Vec<usize>, Mismatch> {
    let position = |name: &String| header.choose(name).ok_or_else(|| Mismatch::Choice { option, name: name.clone() });
    names.into_iter().map(position).collect()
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
            let hint = if is_header { "use one of these names, or" } else { "the file has no header: use" };
            return Failure::new(
                format!("{option}: there is no column {}; line {} has {cells}", quote(name), line.number),
                format!("{hint} the column's number, from 1"),
            );
        }
    };

    if is_header {
        let message =
            format!("the file has no header with a known column for the {subject}; line {} has {cells}", line.number);
        Failure::new(message, format!("add {option} NAME; {NAMES_HINT}"))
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
