//! The table of followers, with as many rows and columns as fit.

use api::members::NodeState;
use commands::text::wrap::{sanitize, text_width};
use kernel::Standing;

use crate::text::{Columns, NONE};

const HEADINGS: [&str; 10] = ["name", "key", "state", "standing", "strikes", "balance", "wallet", "penalty", "rtt", ""];
/// The columns that a narrow table leaves out, the least important first.
const OPTIONAL_COLUMNS: [&str; 3] = ["key", "rtt", "wallet"];
/// Space for the notes, such as `silent, until round 11`. It is always reserved, so that columns do not come and go.
const NOTE_WIDTH: usize = 22;
const COLUMN_GAP: usize = 2;
/// Maximum number of followers in the table without a terminal.
const MAX_PLAIN_ROWS: usize = 16;

/// A follower's row in the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Display name.
    pub name: String,
    /// First digits of the key.
    pub key: String,
    pub state: NodeState,
    /// Standing; empty if no policy judges the node.
    pub standing: &'static str,
    pub strikes: u16,
    /// Earned points.
    pub earned: i64,
    /// Points in its wallet.
    pub wallet: i64,
    /// Total of all penalties, points.
    pub penalties: i64,
    /// Round-trip time, µs; 0 = unknown.
    pub rtt_us: u32,
    /// Other facts: `killed`, `silent`, `broken`, the end of a ban.
    pub note: String,
    /// Whether it is a listed member without an owner, which explains why it earns nothing.
    pub is_unclaimed: bool,
}

impl Row {
    fn cells(&self) -> [String; HEADINGS.len()] {
        let rtt = match self.rtt_us {
            0 => NONE.into(),
            us => format!("{}.{} ms", us / 1_000, us % 1_000 / 100),
        };
        [
            self.name.clone(),
            self.key.clone(),
            self.state.to_string(),
            if self.standing.is_empty() { NONE } else { self.standing }.into(),
            self.strikes.to_string(),
            self.earned.to_string(),
            self.wallet.to_string(),
            self.penalties.to_string(),
            rtt,
            if self.note.is_empty() && self.is_unclaimed { "listed, no owner".into() } else { self.note.clone() },
        ]
    }
}

/// The table for output without a terminal.
pub fn plain(rows: &[Row]) -> Vec<String> {
    let mut lines = format_rows(&select_rows(rows, MAX_PLAIN_ROWS), usize::MAX);
    if rows.len() > MAX_PLAIN_ROWS {
        lines.push(format!("and {} more: pingward nodes", rows.len() - MAX_PLAIN_ROWS));
    }
    lines
}

/// The table in at most `height` lines. It is empty if not even one follower fits.
pub fn fitted(rows: &[Row], width: usize, height: usize) -> Vec<String> {
    let count = if rows.len() < height { rows.len() } else { height.saturating_sub(2) };
    if count == 0 {
        return Vec::new();
    }

    let mut lines = format_rows(&select_rows(rows, count), width.saturating_sub(NOTE_WIDTH + COLUMN_GAP));
    if count < rows.len() {
        lines.push(format!("and {} more: `status` lists all", rows.len() - count));
    }
    lines
}

/// The table with all followers. The notes may exceed `width`.
pub fn complete(rows: &[Row], width: usize) -> Vec<String> {
    format_rows(&select_rows(rows, rows.len()), width)
}

/// Chooses `count` rows. If some are left out, followers with problems come first.
fn select_rows(rows: &[Row], count: usize) -> Vec<&Row> {
    let mut selected: Vec<&Row> = rows.iter().collect();
    if rows.len() > count {
        selected.sort_by_key(|row| {
            row.state == NodeState::Up && row.standing == Standing::Good.name() && row.note.is_empty()
        });
        selected.truncate(count);
    }
    selected
}

/// Leaves out optional columns until the columns before the notes fit into `width`.
fn format_rows(rows: &[&Row], width: usize) -> Vec<String> {
    // A line break in a cell would add a line to the table.
    let cells: Vec<_> = rows.iter().map(|row| row.cells().map(|cell| sanitize(&cell))).collect();
    let column_width = |at: usize, heading: &str| {
        cells.iter().filter_map(|row| row.get(at)).map(|cell| text_width(cell)).fold(heading.len(), usize::max)
    };

    let mut shown: Vec<(usize, &str)> = HEADINGS.into_iter().enumerate().collect();
    for optional in OPTIONAL_COLUMNS {
        let before_notes = shown.iter().filter(|(_, heading)| !heading.is_empty());
        let needed: usize = before_notes.map(|(at, heading)| column_width(*at, heading) + COLUMN_GAP).sum();
        if needed - COLUMN_GAP > width {
            shown.retain(|(_, heading)| *heading != optional);
        }
    }

    let mut columns = Columns::new(&shown.iter().map(|(_, heading)| *heading).collect::<Vec<_>>());
    for row in &cells {
        columns.row(shown.iter().filter_map(|(at, _)| row.get(*at).cloned()));
    }
    columns.whole_text("no followers").lines().map(Into::into).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub fn row(number: usize, standing: &'static str) -> Row {
        Row {
            name: format!("follower-{number}"),
            key: "8a88e3dd".into(),
            state: NodeState::Up,
            standing,
            strikes: 0,
            earned: 10,
            wallet: 0,
            penalties: 0,
            rtt_us: 350,
            note: String::new(),
            is_unclaimed: false,
        }
    }

    fn good_and_banned() -> [Row; 2] {
        [row(1, "good"), Row { note: "until round 11".into(), state: NodeState::Banned, rtt_us: 0, ..row(2, "banned") }]
    }

    #[test]
    fn the_table_has_a_row_for_each_follower() {
        let expected = [
            "name        key       state   standing  strikes  balance  wallet  penalty  rtt",
            "follower-1  8a88e3dd  up      good      0        10       0       0        0.3 ms",
            "follower-2  8a88e3dd  banned  banned    0        10       0       0        -       until round 11",
        ];
        assert_eq!(plain(&good_and_banned()), expected);
        assert_eq!(fitted(&good_and_banned(), 120, 3), expected);
    }

    #[test]
    fn a_narrow_table_leaves_out_columns_and_keeps_the_notes() {
        assert_eq!(
            fitted(&good_and_banned(), 80, 3),
            [
                "name        state   standing  strikes  balance  penalty",
                "follower-1  up      good      0        10       0",
                "follower-2  banned  banned    0        10       0        until round 11",
            ]
        );
    }

    #[test]
    fn the_narrowest_table_shows_every_state() {
        for state in NodeState::ALL {
            let lines = fitted(&[Row { state, ..row(1, "") }], 40, 3);
            assert!(lines[1].starts_with(&format!("follower-1  {state} ")), "{}", lines[1]);
        }
    }

    #[test]
    fn a_long_table_shows_followers_with_problems_first() {
        let mut rows: Vec<Row> = (0..40).map(|number| row(number, "good")).collect();
        rows[39].standing = "banned";

        for (lines, length, last) in [
            (plain(&rows), 1 + MAX_PLAIN_ROWS + 1, "and 24 more: pingward nodes"),
            (fitted(&rows, 80, 10), 10, "and 32 more: `status` lists all"),
        ] {
            assert_eq!((lines.len(), lines.last().unwrap().as_str()), (length, last));
            assert!(lines[1].starts_with("follower-39"), "{}", lines[1]);
        }
        assert_eq!(complete(&rows, 80).len(), 1 + 40);
    }
}
