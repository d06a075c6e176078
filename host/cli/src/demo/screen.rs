//! The demo's output. On a terminal, a table is redrawn in place, with the last events below it. Otherwise, each round
//! and each event is printed as a plain line.

use std::collections::VecDeque;
use std::path::Path;

use net::files::TOKEN_FILE;

use super::cluster::{ADMIN_TOKEN, FOUNDER};
use crate::client::printable;
use crate::failure::Failure;
use crate::text::{Columns, print};

/// Number of events shown below the table on a terminal.
const MAX_EVENT_LINES: usize = 10;
/// Maximum number of followers in the table, so that it fits on the screen.
const MAX_ROWS: usize = 16;
/// Longest line on a terminal. Longer lines could wrap, which breaks the drawing in place.
const WIDTH: usize = 110;

/// A follower's row in the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Display name.
    pub name: String,
    /// First digits of the key.
    pub key: String,
    /// `up`, `down`, or `-` if unknown.
    pub presence: &'static str,
    /// Standing; empty = not a member yet.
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
    /// Other facts: `killed`, `silent`, the end of a ban.
    pub note: String,
}

/// The table of followers below the headline, as lines.
pub fn table(rows: &[Row], headline: Vec<String>) -> Vec<String> {
    let mut columns =
        Columns::new(&["name", "key", "seen", "standing", "strikes", "earned", "wallet", "penalties", "rtt", ""]);
    let mut shown: Vec<&Row> = rows.iter().collect();
    if rows.len() > MAX_ROWS {
        // Followers with problems come first.
        shown.sort_by_key(|row| row.standing == "good" && row.note.is_empty());
        shown.truncate(MAX_ROWS);
    }
    for row in shown {
        let rtt = if row.rtt_us == 0 {
            "-".into()
        } else {
            format!("{}.{} ms", row.rtt_us / 1_000, row.rtt_us % 1_000 / 100)
        };
        let standing = if row.standing.is_empty() { "-" } else { row.standing };
        columns.row([
            row.name.clone(),
            row.key.clone(),
            row.presence.into(),
            standing.into(),
            row.strikes.to_string(),
            row.earned.to_string(),
            row.wallet.to_string(),
            row.penalties.to_string(),
            rtt,
            row.note.clone(),
        ]);
    }
    let mut lines = headline;
    lines.extend(columns.text("no followers").lines().map(Into::into));
    if rows.len() > MAX_ROWS {
        lines.push(format!("and {} more: pingward nodes", rows.len() - MAX_ROWS));
    }
    lines
}

/// Standard output, as a terminal or as plain lines.
pub struct Screen {
    is_live: bool,
    lines: VecDeque<String>,
    /// Number of lines from the top of the last drawing to the cursor.
    drawn_lines: usize,
    is_stopped: bool,
}

impl Screen {
    /// `is_live`: standard output is a terminal, and the table is drawn in place.
    pub fn new(is_live: bool) -> Self {
        Self { is_live, lines: VecDeque::new(), drawn_lines: 0, is_stopped: false }
    }

    /// Prints the first line: the URL of the REST API.
    pub fn print_url(&self, url: &str, data_dir: Option<&Path>) -> Result<(), Failure> {
        let token = match data_dir {
            Some(folder) => format!("the operator's token is in {}", folder.join(FOUNDER).join(TOKEN_FILE).display()),
            None => format!("the operator's token is {}", ADMIN_TOKEN.as_deref().unwrap_or("missing")),
        };
        print(&format!("{url}\nopen it in a browser for the console; {token}\n"))
    }

    /// Shows an event.
    pub fn print_event(&mut self, text: &str) -> Result<(), Failure> {
        if !self.is_live || self.is_stopped {
            return print(&format!("{text}\n"));
        }
        for line in text.lines() {
            self.lines.push_back(truncate_line(line));
        }
        while self.lines.len() > MAX_EVENT_LINES {
            self.lines.pop_front();
        }
        Ok(())
    }

    /// Notes that the user typed a line, which moved the cursor down by one.
    pub fn note_typed_line(&mut self) {
        if self.is_live {
            self.drawn_lines += 1;
        }
    }

    /// Draws the table. Without a terminal, only the first time: plain lines show all later events.
    pub fn draw(&mut self, first: bool, table: impl FnOnce() -> Vec<String>) -> Result<(), Failure> {
        if !self.is_live {
            return if first { print(&format!("{}\n", table().join("\n"))) } else { Ok(()) };
        }
        let mut lines: Vec<String> = table().iter().map(|line| truncate_line(line)).collect();
        lines.push(String::new());
        lines.extend(self.lines.iter().cloned());
        lines.push("type `help` for the fault console, Ctrl-C to end".into());
        let mut text = String::new();
        if self.drawn_lines > 0 {
            text.push_str(&format!("\u{1b}[{}A\r", self.drawn_lines));
        }
        // Clear the old drawing, from here to the end of the screen.
        text.push_str("\u{1b}[J");
        for line in &lines {
            text.push_str(line);
            text.push('\n');
        }
        self.drawn_lines = lines.len();
        print(&text)
    }

    /// Stops drawing: the table stays as it is, and plain lines follow.
    pub fn stop_drawing(&mut self) {
        self.is_stopped = true;
    }

    /// Prints the summary at the end.
    pub fn print_summary(&mut self, summary: &str) -> Result<(), Failure> {
        self.print_event(summary)
    }
}

fn truncate_line(line: &str) -> String {
    printable(line).chars().take(WIDTH).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(at: usize, standing: &'static str) -> Row {
        Row {
            name: format!("follower-{at}"),
            key: "8a88e3dd".into(),
            presence: "up",
            standing,
            strikes: 0,
            earned: 10,
            wallet: 0,
            penalties: 0,
            rtt_us: 350,
            note: String::new(),
        }
    }

    #[test]
    fn the_table_has_a_row_for_each_follower() {
        let rows = [
            row(1, "good"),
            Row { note: "until round 11".into(), standing: "banned", presence: "-", rtt_us: 0, ..row(2, "banned") },
        ];
        assert_eq!(
            table(&rows, vec!["round 6".into()]).join("\n"),
            "round 6\n\
             name        key       seen  standing  strikes  earned  wallet  penalties  rtt\n\
             follower-1  8a88e3dd  up    good      0        10      0       0          0.3 ms\n\
             follower-2  8a88e3dd  -     banned    0        10      0       0          -       until round 11"
        );
    }

    #[test]
    fn a_long_table_shows_followers_with_problems_first() {
        let mut rows: Vec<Row> = (0..40).map(|at| row(at, "good")).collect();
        rows[39].standing = "banned";
        let lines = table(&rows, vec!["x".into()]);
        assert_eq!(lines.len(), 1 + 1 + MAX_ROWS + 1);
        assert!(lines[2].starts_with("follower-39"), "{}", lines[2]);
        assert_eq!(lines.last().unwrap(), "and 24 more: pingward nodes");
    }
}
