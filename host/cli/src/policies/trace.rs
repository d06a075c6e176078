//! Reads uptime traces, as monitoring systems and spreadsheet programs export them.
//!
//! [`layout`] decides what the columns of a CSV file mean. Its rows ([`table`]), or the series of a [`json`] file, become
//! marks on a [`timeline`], which is cut into [`rounds`]. A file with two possible meanings is rejected, and the error says
//! how to choose one ([`doubts`]). Readings and `data` bypass the timeline ([`values`]).
//!
//! The file is read once, so it may be a pipe. No round can start before its end, because the meaning of its rows, the
//! length of a round and the keys of the nodes depend on all rows. Until then, the [`sorter`] stores them on disk.

mod doubts;
mod exports;
mod header;
mod json;
mod layout;
mod nodes;
mod rounds;
mod sheet;
mod sorter;
mod source;
mod status;
mod summary;
mod table;
mod timeline;
mod times;
mod values;

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use commands::failure::Failure;
use commands::options::duration::duration_ms;
use kernel::base::plain;
use kernel::model::rounds::Presence;
use kernel::replay::backtest::Trace;
use store::RoundFilter;

use doubts::Doubts;
use exports::Program;
use nodes::Nodes;
use rounds::Rounds;
use sheet::Sheet;
use sorter::Sorted;
use status::Statuses;
use summary::{Columns, Share, Summary};
use timeline::{Mark, Meaning, Timeline};
use times::{Clock, DateOrder};
use values::Values;

const INTERVALS_SUFFIX: &str = ".intervals.csv";
const SNAPSHOTS_SUFFIX: &str = ".snapshots.csv";
/// Maximum number of names or values that a message lists.
const LISTED: usize = 15;

/// What a row with a time and a status means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RowKind {
    /// One check; a node is unknown in a round without a check.
    Checks,
    /// A status that lasts until the node's next row.
    Changes,
}

/// How to read a trace. Without a value, the file decides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct TraceOptions {
    /// The times at which the network was observed; other rounds are unknown. NAME.intervals.csv uses NAME.snapshots.csv
    #[arg(long, value_name = "CSV", help_heading = "Trace")]
    snapshots: Option<PathBuf>,
    /// The length of a round, such as 5m; the default is the usual time between two checks
    #[arg(long = "interval", value_name = "DURATION", help_heading = "Trace", value_parser = duration_ms)]
    interval_ms: Option<u64>,
    /// What a row with a time and a status means
    #[arg(long, value_enum, value_name = "KIND", help_heading = "Trace")]
    rows: Option<RowKind>,
    /// The columns that together name a node, such as host,port: names or numbers from 1; in JSON, labels
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', help_heading = "Trace")]
    node_column: Vec<String>,
    /// The column with the time, or two columns with the date and the time of day
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', help_heading = "Trace")]
    time_column: Vec<String>,
    /// The column with the status, or the field if InfluxDB 2 exported several
    #[arg(long, value_name = "COLUMN", help_heading = "Trace")]
    status_column: Option<String>,
    /// The statuses that mean up, such as 0, OK,WARNING or 200-399; the others mean down
    #[arg(long, value_name = "VALUES", value_delimiter = ',', help_heading = "Trace")]
    up: Vec<String>,
    /// The order of day, month and year in dates such as 01/02/2026
    #[arg(long, value_enum, value_name = "ORDER", help_heading = "Trace")]
    date_order: Option<DateOrder>,
}

/// A trace, and how its file was understood.
#[derive(Debug)]
pub struct TraceFile {
    pub trace: Trace,
    pub rounds: Rounds,
    /// Whether the times are real. Otherwise the file only counts hours or rounds.
    pub has_dates: bool,
    pub summary: Summary,
}

/// The rows of a file, before they are cut into rounds.
struct Content {
    marks: Sorted<Mark>,
    values: Values,
    nodes: Nodes,
    statuses: Statuses,
    /// `None` if the rows have a status, and so are checks or changes.
    meaning: Option<Meaning>,
    columns: Columns,
    program: Option<Program>,
    /// Unused columns that could identify a node.
    alternatives: Vec<String>,
    /// A node that has two values of such a column at the same time, and the column.
    overlap: Option<(u32, String)>,
}

/// Reads a trace from a file, or from a folder with one trace.
pub fn read(path: &Path, options: &TraceOptions, filter: &RoundFilter) -> Result<TraceFile, Failure> {
    if options.time_column.len() > 2 {
        return Err(Failure::usage("--time-column has too many columns", "name one, or the date and the time of day"));
    }

    let path = if path.is_dir() { only_trace_in(path)? } else { path.into() };
    let snapshots = options.snapshots.clone().or_else(|| {
        let name = format!("{}{SNAPSHOTS_SUFFIX}", file_name(&path).strip_suffix(INTERVALS_SUFFIX)?);
        Some(path.with_file_name(name)).filter(|path| path.exists())
    });

    let at_file = |failure: Failure| failure.at(path.display().to_string());
    let source = source::open(&path)?;
    let mut clock = Clock::new(options.interval_ms, options.date_order);
    let content = if source::is_json(&source) {
        json::read(source, &mut clock, options).map_err(at_file)?
    } else {
        table::read(Sheet::open(source, &path)?, &mut clock, options)?
    };
    clock.reject_compact_dates().map_err(at_file)?;

    let observed = snapshots.as_deref().map(|path| table::read_snapshots(path, &mut clock)).transpose()?;
    let files = [Some(&path), snapshots.as_ref()].into_iter().flatten().map(|path| file_name(path)).collect();
    let (mut trace, mut rounds, summary) = content.into_trace(observed, files, &clock, options).map_err(at_file)?;

    if !clock.has_dates() && filter.from_ms.or(filter.to_ms).is_some() {
        return Err(at_file(Failure::usage("the trace has no dates", "use round numbers in --from and --to")));
    }
    rounds.select(&mut trace, filter).map_err(at_file)?;
    Ok(TraceFile { trace, rounds, has_dates: clock.has_dates(), summary })
}

impl Content {
    fn into_trace(
        self,
        observed: Option<Sorted<u64>>,
        files: Vec<String>,
        clock: &Clock,
        options: &TraceOptions,
    ) -> Result<(Trace, Rounds, Summary), Failure> {
        let Self { marks, values, nodes, statuses, meaning, columns, program, alternatives, overlap } = self;
        let timeline = Timeline::new(marks, nodes, observed)?;
        let doubts = Doubts {
            timeline: &timeline,
            columns: &columns,
            options,
            alternatives: &alternatives,
            overlap: overlap.as_ref(),
        };

        let meaning = match (meaning, options.rows) {
            (Some(_), rows) if rows.is_some() || !options.up.is_empty() => {
                return Err(Failure::usage(
                    "--rows and --up are for a trace with a time and a status",
                    "leave them out",
                ));
            }
            (Some(meaning), _) => meaning,
            (None, Some(RowKind::Changes)) => Meaning::Changes,
            (None, None) if timeline.may_be_changes() => {
                return Err(Failure::new(
                    "the rows can be single checks, or changes of a status that lasts until the next row",
                    "add --rows checks or --rows changes",
                ));
            }
            (None, Some(RowKind::Checks) | None) => Meaning::Checks,
        };
        if meaning.is_sampled() {
            doubts.reject_row_numbers()?;
        }

        let grid = timeline.grid(meaning, options.interval_ms, clock.unit_ms())?;
        let mut notes = doubts.contradictions(meaning, grid, clock)?;
        notes.extend(values.notes());
        let value_columns = values.headers();
        let checks = if meaning == Meaning::Checks { Some(timeline.share()) } else { None };
        let (mut trace, rounds) = Rounds::cut(timeline, values, meaning, grid)?;
        trace.start_ms += clock.origin_ms();

        let share = match checks {
            Some(share) => share,
            None => Share::of_rounds(&rounds, trace.names.len())?,
        };
        let [up_values, down_values] = [Presence::Up, Presence::Down].map(|presence| statuses.values(presence));
        notes.extend(doubts::inverted_status(share, &down_values, &columns, options)?);
        notes.extend(nodes::similar_names(&trace.names).map(|(one, other)| {
            format!("{} and {} count as two nodes; if they are one, use one spelling", quote(one), quote(other))
        }));

        Ok((
            trace,
            rounds,
            Summary { files, meaning, program, columns, value_columns, share, up_values, down_values, notes },
        ))
    }
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into()
}

fn only_trace_in(folder: &Path) -> Result<PathBuf, Failure> {
    let failed = |message: String| Failure::new(message, "name a CSV file in --trace").at(folder.display().to_string());
    let entries = folder.read_dir().and_then(Iterator::collect::<std::io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| failed(format!("the folder cannot be read: {error}")))?;

    let is_trace = |name: String| name.ends_with(".csv") && !name.ends_with(SNAPSHOTS_SUFFIX);
    let traces: Vec<PathBuf> =
        entries.iter().map(|entry| entry.path()).filter(|path| is_trace(file_name(path))).collect();
    match traces.as_slice() {
        [trace] => Ok(trace.clone()),
        _ => Err(failed(format!("the folder has {} traces instead of one", traces.len()))),
    }
}

/// The beginning of a cell, for a message.
fn quote(text: &str) -> String {
    format!("`{}`", plain::shortened(text, 60))
}

/// The first of several cells, for a message.
fn quote_all<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    let mut texts = texts.into_iter();
    let listed: Vec<String> = texts.by_ref().take(LISTED).map(|text| quote(text)).collect();
    listed.join(", ") + if texts.next().is_some() { " and more" } else { "" }
}

#[cfg(test)]
mod tests;
