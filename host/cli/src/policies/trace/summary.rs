//! How a trace was understood, so that the reader of a report can check it.

use commands::failure::Failure;
use kernel::model::rounds::Presence;
use serde_json::{Map, Value, json};

use super::exports::Program;
use super::rounds::Rounds;
use super::timeline::Meaning;
use super::{quote, quote_all};

/// The columns that were used, as options would name them.
#[derive(Debug)]
pub struct Columns {
    /// Empty if each node has a column of its own.
    pub node: Vec<String>,
    pub time: Vec<String>,
    pub status: Option<String>,
}

/// Numbers of checks, or of rounds summed over all nodes. Unknown ones are left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Share {
    pub up: u64,
    pub down: u64,
}

impl Share {
    pub fn add(&mut self, presence: Presence) {
        self.up += u64::from(presence == Presence::Up);
        self.down += u64::from(presence == Presence::Down);
    }

    pub fn of_rounds(rounds: &Rounds, nodes: usize) -> Result<Self, Failure> {
        let mut presences = vec![Presence::Unknown; nodes];
        let mut now = Self::default();
        let mut sum = Self::default();

        for round in rounds.iter() {
            let round = round?;
            for (node, presence) in &round.changes {
                let Some(last) = presences.get_mut(*node as usize) else { continue };
                let count = |kind, count: u64| count + u64::from(*presence == kind) - u64::from(*last == kind);
                now = Self { up: count(Presence::Up, now.up), down: count(Presence::Down, now.down) };
                *last = *presence;
            }

            if !round.is_unknown {
                sum = Self { up: sum.up + now.up, down: sum.down + now.down };
            }
        }
        Ok(sum)
    }

    /// The share that is up, in hundredths of a percent. It is rounded down, so that 100 % means no failure.
    fn basis_points(self) -> u64 {
        self.up * 10_000 / (self.up + self.down).max(1)
    }

    pub fn percent(self) -> String {
        format!("{}.{:02} %", self.basis_points() / 100, self.basis_points() % 100)
    }
}

#[derive(Debug)]
pub struct Summary {
    /// The names of the files, without folders.
    pub(super) files: Vec<String>,
    pub(super) meaning: Meaning,
    pub(super) program: Option<Program>,
    pub(super) columns: Columns,
    /// The columns with readings or `data`.
    pub(super) value_columns: Vec<String>,
    /// Covers the whole file, and not only the selected rounds.
    pub(super) share: Share,
    pub(super) up_values: Vec<String>,
    pub(super) down_values: Vec<String>,
    /// Signs that the file may have another meaning.
    pub notes: Vec<String>,
}

impl Summary {
    /// Names and values for the head of a report.
    pub fn facts(&self) -> Vec<(&'static str, String)> {
        let program = self.program.map(|program| format!(" of {}", program.name())).unwrap_or_default();
        let trace = format!("{}, read as {}{program}", self.files.join(" with "), self.meaning.name());

        let join = |names: &[String]| names.iter().map(|name| quote(name)).collect::<Vec<_>>().join(" + ");
        let Columns { node, time, status } = &self.columns;
        let node = if node.is_empty() { "each other column".into() } else { join(node) };
        let status = status.as_ref().map(|name| format!(", status = {}", quote(name))).unwrap_or_default();

        let mut columns = format!("time = {}, node = {node}{status}", join(time));
        if !self.value_columns.is_empty() {
            columns += &format!(", values = {}", quote_all(&self.value_columns));
        }

        let unit = if self.meaning == Meaning::Checks { "checks" } else { "rounds of nodes" };
        let mut share = format!("{} of {} {unit}", self.share.percent(), self.share.up + self.share.down);
        for (name, values) in [("up", &self.up_values), ("down", &self.down_values)] {
            if !values.is_empty() {
                share += &format!("; {name} = {}", quote_all(values));
            }
        }

        vec![("trace", trace), ("columns", columns), ("up", share)]
    }

    /// The fields of the report's `source`.
    pub fn json(&self) -> Map<String, Value> {
        let Columns { node, time, status } = &self.columns;
        let fields = json!({
            "files": self.files, "rows": self.meaning.name(), "program": self.program.map(Program::name),
            "columns": { "node": node, "time": time, "status": status, "values": self.value_columns },
            "up": self.share.up, "down": self.share.down, "up_basis_points": self.share.basis_points(),
            "up_values": self.up_values, "down_values": self.down_values, "notes": self.notes,
        });
        fields.as_object().cloned().unwrap_or_default()
    }
}
