//! Looks for signs that a trace was misread.
//!
//! If the reader's own guess is probably wrong, the trace is rejected, and the error names the option that settles it.
//! Weaker signs, and signs against an option of the user, become notes in the report.

use commands::failure::Failure;
use commands::text::{format_utc, pluralize};

use super::header::simplify;
use super::summary::{Columns, Share};
use super::timeline::{Grid, Meaning, Timeline};
use super::times::Clock;
use super::{TraceOptions, quote, quote_all};

/// Columns in which 0 means success as often as failure: Nagios has `state`, and commands have a `result`.
const CODE_COLUMNS: [&str; 2] = ["state", "result"];

/// What is known about the nodes of a trace.
pub struct Doubts<'a> {
    pub timeline: &'a Timeline,
    pub columns: &'a Columns,
    pub options: &'a TraceOptions,
    /// Unused columns that could identify a node.
    pub alternatives: &'a [String],
    /// A node that has two values of such a column at the same time, and the column.
    pub overlap: Option<&'a (u32, String)>,
}

impl Doubts<'_> {
    /// Rejects a trace whose node column numbers the rows.
    pub fn reject_row_numbers(&self) -> Result<(), Failure> {
        let is_id = self.columns.node.iter().any(|name| simplify(name) == "id");
        let is_doubtful = self.options.node_column.is_empty() && (is_id || !self.alternatives.is_empty());
        if !is_doubtful || !self.timeline.has_one_mark_per_node() {
            return Ok(());
        }

        let example = self.alternatives.first().map_or("NAME", String::as_str);
        Err(Failure::new(
            format!(
                "each row has another value in {}, so this is probably not the node",
                quote_all(&self.columns.node)
            ),
            format!("name the column of the nodes: --node-column {example}"),
        ))
    }

    /// Notes about rows that contradict each other. Fails if another column would probably tell their nodes apart.
    pub fn contradictions(&self, meaning: Meaning, grid: Grid, clock: &Clock) -> Result<Vec<String>, Failure> {
        let has_statuses = matches!(meaning, Meaning::Checks | Meaning::Changes);
        let conflict = self.timeline.conflicts().filter(|_| has_statuses).map(|(mark, count)| {
            let time = if clock.has_dates() {
                format!("at {}", format_utc(mark.time_ms + clock.origin_ms()))
            } else {
                format!("in round {}", grid.round_of_check(mark.time_ms).unwrap_or_default() + 1)
            };
            let count = pluralize(&count, "contradiction", "contradictions");
            format!("{} is both up and down {time} ({count} in all)", quote(self.timeline.name(mark.node)))
        });

        let hidden = if meaning == Meaning::Checks { self.timeline.hidden_downs(grid)? } else { 0 };
        let down = self.timeline.share().down;
        let hiding = (hidden * 2 > down)
            .then(|| format!("{hidden} of {down} failed checks are in a round in which the same node is also up"));

        if let Some((node, column)) = self.overlap {
            let node = quote(self.timeline.name(*node));
            let name = quote(column);
            let overlap = format!("{node} has several values in {name} at once");
            let used = self.columns.node.join(",");
            let hint = format!("if these are different nodes, add --node-column {used},{column}");
            let is_guess = self.options.node_column.is_empty();

            // Long rounds hide failed checks by design.
            let sign = conflict.or(hiding.filter(|_| self.options.interval_ms.is_none()));
            return match sign {
                Some(sign) if is_guess => Err(Failure::new(
                    format!("{sign}, and {overlap}"),
                    format!("{hint}; if they are checks of one node, add --node-column {used}"),
                )),
                Some(sign) => Ok(vec![format!("{sign}, and counts as up; {overlap}; {hint}")]),
                None if is_guess => Ok(vec![format!("{overlap}; {hint}")]),
                None => Ok(Vec::new()),
            };
        }

        Ok(match (conflict, hiding) {
            (Some(sign), _) => vec![format!(
                "{sign}, and counts as up; if the rows belong to different nodes, name their columns in --node-column"
            )],
            (None, Some(sign)) => {
                vec![format!("{sign}, and do not count; see --interval, and for a log of changes, --rows changes")]
            }
            (None, None) => Vec::new(),
        })
    }
}

/// A note if nodes are down most of the time and 0 was read as down. Fails if the column's name suggests that 0 is up.
pub fn inverted_status(
    share: Share,
    down_values: &[String],
    columns: &Columns,
    options: &TraceOptions,
) -> Result<Option<String>, Failure> {
    let has_zero = down_values.iter().any(|value| value.starts_with('0'));
    if !options.up.is_empty() || !has_zero || share.up >= share.down {
        return Ok(None);
    }

    let sign = format!("only {} of the statuses are up if 0 means down", share.percent());
    match columns.status.as_ref().filter(|name| CODE_COLUMNS.contains(&simplify(name).as_str())) {
        Some(name) => Err(Failure::new(
            format!("{sign}, and in a column {} it often means up", quote(name)),
            "name the value that means up: --up 0 or --up 1",
        )),
        None => Ok(Some(format!("{sign}; if 0 means up, add --up 0"))),
    }
}
