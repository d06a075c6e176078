//! Reads uptime traces from CSV files, as monitoring systems and spreadsheet programs export them.
//!
//! The header decides what the rows mean ([`header`]). The rows become marks on a time line, and [`timeline`] cuts that
//! line into rounds. A file with two possible meanings is rejected, and the error says how to choose one.

mod cells;
mod header;
mod sheet;
mod timeline;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cells::Clock;
use clap::ValueEnum;
use commands::failure::Failure;
use header::{Layout, TimeColumn};
use kernel::replay::backtest::Trace;
use kernel::round::Presence;
use sheet::{Row, Sheet};
use store::RoundFilter;
use timeline::{Mark, Meaning, Timeline};

/// Maximum number of nodes: the largest queue of a cluster.
const MAX_NODES: usize = 1_000_000;
/// Maximum length of a node's name, which may be a URL or a list of labels.
const NAME_BYTES: usize = 1_000;
const INTERVALS_SUFFIX: &str = ".intervals.csv";
const SNAPSHOTS_SUFFIX: &str = ".snapshots.csv";

/// What a row with a time and a status means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RowKind {
    /// One check; a node is unknown in a round without a check.
    Checks,
    /// A status that lasts until the node's next row.
    Changes,
}

/// How to read a trace. Without a value, the file decides.
#[derive(Clone, Debug, Default)]
pub struct TraceOptions {
    /// A file with the times at which the network was observed.
    pub snapshots: Option<PathBuf>,
    pub interval_ms: Option<u64>,
    pub rows: Option<RowKind>,
    pub filter: RoundFilter,
}

/// A trace, and how its file was understood.
#[derive(Debug)]
pub struct TraceFile {
    pub trace: Arc<Trace>,
    /// Rounds of the file before the first selected one.
    pub skipped_rounds: u64,
    /// Whether the times are real. Otherwise the file only counts hours or rounds.
    pub has_dates: bool,
    /// The names of the files, without folders.
    pub files: Vec<String>,
    /// What the rows were taken to mean.
    pub meaning: &'static str,
}

/// Reads a trace from a file, or from a folder with one trace.
pub fn read(path: &Path, options: &TraceOptions) -> Result<TraceFile, Failure> {
    let path = if path.is_dir() { only_trace_in(path)? } else { path.into() };
    let snapshots = options.snapshots.clone().or_else(|| {
        let name = format!("{}{SNAPSHOTS_SUFFIX}", file_name(&path).strip_suffix(INTERVALS_SUFFIX)?);
        Some(path.with_file_name(name)).filter(|path| path.exists())
    });
    let mut clock = Clock::new(options.interval_ms);
    let (sheet, layout) = Sheet::open(&path, Layout::of, header::TRACE_HINT)?;
    let (mut nodes, mut marks) = (Nodes::default(), Vec::new());
    sheet.for_each_row(|row| read_row(row, &layout, &mut clock, &mut nodes, &mut marks))?;
    drop(sheet);
    let observed = snapshots.as_deref().map(|path| read_snapshots(path, &mut clock)).transpose()?;
    let at_file = |failure: Failure| failure.at(path.display().to_string());
    let timeline = Timeline::new(marks, nodes.0, observed);
    let meaning = match (&layout, options.rows) {
        (Layout::Periods { is_up: true, .. }, None) => Meaning::Uptimes,
        (Layout::Periods { is_up: false, .. }, None) => Meaning::Outages,
        (Layout::Long { status: None, .. }, None) => Meaning::Lists,
        (Layout::Periods { .. } | Layout::Long { status: None, .. }, Some(_)) => {
            return Err(at_file(Failure::usage("--rows is for a trace with a time and a status", "leave it out")));
        }
        (_, Some(RowKind::Changes)) => Meaning::Changes,
        (_, None) if timeline.may_be_changes() => {
            return Err(at_file(Failure::new(
                "the rows can be single checks, or changes of a status that lasts until the next row",
                "add --rows checks or --rows changes",
            )));
        }
        (_, Some(RowKind::Checks) | None) => Meaning::Checks,
    };
    let mut trace = timeline.into_trace(meaning, options.interval_ms, clock.unit_ms()).map_err(at_file)?;
    trace.start_ms += clock.origin_ms();
    let filter = &options.filter;
    if !clock.has_dates() && filter.from_ms.or(filter.to_ms).is_some() {
        return Err(at_file(Failure::usage("the trace has no dates", "use round numbers in --since and --until")));
    }
    let skipped_rounds = timeline::select(&mut trace, filter).map_err(at_file)?;
    let files = [Some(&path), snapshots.as_ref()].into_iter().flatten().map(|path| file_name(path)).collect();
    Ok(TraceFile {
        trace: Arc::new(trace),
        skipped_rounds,
        has_dates: clock.has_dates(),
        files,
        meaning: meaning.name(),
    })
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into()
}

fn only_trace_in(folder: &Path) -> Result<PathBuf, Failure> {
    let failed = |message: String| Failure::new(message, "name a CSV file in --trace").at(folder.display().to_string());
    let entries = folder.read_dir().map_err(|error| failed(format!("the folder cannot be read: {error}")))?;
    let is_trace = |name: String| name.ends_with(".csv") && !name.ends_with(SNAPSHOTS_SUFFIX);
    let traces: Vec<PathBuf> =
        entries.flatten().map(|entry| entry.path()).filter(|path| is_trace(file_name(path))).collect();
    match traces.as_slice() {
        [trace] => Ok(trace.clone()),
        _ => Err(failed(format!("the folder has {} traces instead of one", traces.len()))),
    }
}

/// The number of each node, by its name.
#[derive(Default)]
struct Nodes(BTreeMap<String, u32>);

impl Nodes {
    fn number(&mut self, name: &str) -> Result<u32, Failure> {
        if let Some(number) = self.0.get(name) {
            return Ok(*number);
        }
        if name.is_empty() {
            return Err(Failure::new("the row has no node", "name the node in every row, or delete the row"));
        }
        if ["total", "totals", "sum", "grand total"].iter().any(|word| name.eq_ignore_ascii_case(word)) {
            return Err(Failure::new(
                format!("`{name}` looks like a sum of other rows or columns"),
                "delete it, or rename the node",
            ));
        }
        if name.len() > NAME_BYTES || name.contains(char::is_control) {
            let hint = format!("use one line of at most {NAME_BYTES} bytes; is a quote not closed?");
            return Err(Failure::new(format!("{} is not the name of a node", cells::quote(name)), hint));
        }
        if self.0.len() >= MAX_NODES {
            return Err(Failure::new(format!("the trace has more than {MAX_NODES} nodes"), "export fewer nodes"));
        }
        let number = self.0.len() as u32;
        self.0.insert(name.into(), number);
        Ok(number)
    }
}

fn read_row(
    row: &Row<'_>,
    layout: &Layout,
    clock: &mut Clock,
    nodes: &mut Nodes,
    marks: &mut Vec<Mark>,
) -> Result<(), Failure> {
    match layout {
        Layout::Long { node, time, status } => {
            let (node, time_ms) = (nodes.number(row.cell(*node))?, clock.read(row, time)?);
            let presence = status.map_or(Ok(Presence::Up), |status| cells::presence(row.cell(status)))?;
            marks.push(Mark { node, time_ms, presence });
        }
        Layout::Wide { time, nodes: columns } => {
            let time_ms = clock.read(row, time)?;
            for (column, name) in columns.iter().filter(|(column, _)| !row.cell(*column).is_empty()) {
                let presence = cells::presence(row.cell(*column)).map_err(|failure| {
                    let hint = format!(
                        "{}; if the column {} names nodes, call it `node`",
                        cells::STATUS_HINT,
                        cells::quote(name)
                    );
                    Failure { hint: Some(hint), ..failure }
                })?;
                marks.push(Mark { node: nodes.number(name)?, time_ms, presence });
            }
        }
        Layout::Periods { node, start, end, is_up } => {
            let (during, after) = if *is_up { (Presence::Up, Presence::Down) } else { (Presence::Down, Presence::Up) };
            let (node, start_ms) = (nodes.number(row.cell(*node))?, clock.read(row, start)?);
            marks.push(Mark { node, time_ms: start_ms, presence: during });
            if !cells::is_missing(row.cell(end.position)) {
                let time_ms = clock.read(row, end)?;
                if time_ms < start_ms {
                    return Err(Failure::new("the period ends before it starts", "correct one of its times"));
                }
                marks.push(Mark { node, time_ms, presence: after });
            }
        }
    }
    Ok(())
}

/// Reads the times at which the network was observed. If the trace counts hours, a column with dates says when they were.
fn read_snapshots(path: &Path, clock: &mut Clock) -> Result<Vec<u64>, Failure> {
    let is_counted = clock.unit_ms().is_some();
    let columns = |cells: &[String]| {
        let (count, date) = (TimeColumn::count(cells), TimeColumn::date(cells));
        if is_counted { Some((count?, date)) } else { Some((date.or(count)?, None)) }
    };
    let hint = "the snapshots need a column with the same kind of times as the trace, such as `time` or `hour`";
    let (sheet, (time, date)) = Sheet::open(path, columns, hint)?;
    let mut times = Vec::new();
    sheet.for_each_row(|row| {
        let time_ms = clock.read(row, &time)?;
        if let Some(date) = &date {
            clock.align(time_ms, Clock::new(None).read(row, date)?);
        }
        times.push(time_ms);
        Ok(())
    })?;
    Ok(times)
}

#[cfg(test)]
mod tests;
