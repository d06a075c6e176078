//! Sets the labels of many members in one decision, such as the bytes that each has served.
//!
//! A super plans the table from the rows of a request. The command has only the values that change.
//!
//! Policies compare the numbers of members. So a table never applies in part if that would leave old numbers among new ones.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use super::numbers::{NumberNote, NumberProblem, is_mostly_numbers, read_column};
use crate::model::members::labels::{LABELS, Labels, WEIGHT, check_key};
use crate::model::members::{LabelError, LabelTable};
use crate::{ChangeSubject, Cure, Decision, Effects, Feature, NodeId, Rejection, Reply, State};

/// A table can remove all labels of a member, and set as many others.
const KEYS: usize = 2 * LABELS;
/// The change log has the values of this many members. Those of the others are in the history's command.
const LOGGED_MEMBERS: usize = 20;

/// A row of a request.
#[derive(Clone, Debug)]
pub struct LabelRow {
    /// The nodes that the row's name can mean.
    pub nodes: BTreeSet<NodeId>,
    /// An empty value removes the label.
    pub labels: BTreeMap<String, String>,
}

/// Why a row changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LabelSkip {
    UnknownNode,
    AmbiguousName,
    RepeatedNode,
    BadLabel(LabelError),
    /// A policy reads the label with this key as a number, and would find none.
    NoNumber(String, NumberProblem),
}

impl LabelSkip {
    pub const fn code(&self) -> &'static str {
        match self {
            Self::UnknownNode => "unknown_node",
            Self::AmbiguousName => "ambiguous_name",
            Self::RepeatedNode => "repeated_node",
            Self::BadLabel(_) => "bad_label",
            Self::NoNumber(..) => "no_number",
        }
    }
}

impl fmt::Display for LabelSkip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownNode => f.write_str("no member has this key or name"),
            Self::AmbiguousName => f.write_str("several members have this name; write the key"),
            Self::RepeatedNode => {
                f.write_str("the node has several rows, perhaps one with a replaced key; combine them")
            }
            Self::BadLabel(error) => error.fmt(f),
            Self::NoNumber(key, problem) => {
                write!(f, "a policy reads `{key}` as a whole number, but the value {problem}")
            }
        }
    }
}

/// A member with its own labels before and after a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelChange {
    pub node: NodeId,
    pub before: Labels,
    pub after: Labels,
}

impl LabelChange {
    /// The member's cells in a [`LabelTable`] with these keys.
    fn cells(&self, keys: &BTreeSet<String>) -> Vec<Option<String>> {
        let mut cells = Vec::new();
        for key in keys {
            let value = self.after.get(key);
            let is_kept = value == self.before.get(key);
            cells.push(if is_kept { None } else { Some(value.unwrap_or("").into()) });
        }
        cells
    }
}

/// What the rows of a request would change.
#[derive(Clone, Debug, Default)]
pub struct LabelPlan {
    /// The keys that the header and the rows name.
    pub keys: BTreeSet<String>,
    /// In ascending order of member.
    pub changes: Vec<LabelChange>,
    /// Each with the position of its row.
    pub skipped: Vec<(usize, LabelSkip)>,
    /// Number of rows that equal their members.
    pub unchanged: u64,
    /// Number of members without a row that keep a label with one of the keys.
    pub others: u64,
    /// The keys that a policy reads as numbers.
    pub number_keys: BTreeSet<String>,
    /// Whether the skipped rows stop all others. `changes` is then empty.
    pub is_refused: bool,
    pub notes: Vec<NumberNote>,
}

impl LabelPlan {
    pub fn table(&self) -> LabelTable {
        let keys = self.keys.iter().cloned().collect();
        let rows = self.changes.iter().map(|change| (change.node, change.cells(&self.keys))).collect();
        LabelTable { keys, rows }
    }

    /// Whether a skipped row stops all others. `removals` are the labels of members without a row.
    fn must_be_refused(&self, removals: &[LabelChange], removes_others: bool) -> bool {
        let has_others = !removals.is_empty();
        let has_numbers = !self.number_keys.is_empty();
        self.skipped.iter().any(|(_, skip)| {
            if *skip == LabelSkip::UnknownNode {
                // The row may mean a member that seems to have no row.
                has_others && (has_numbers || removes_others)
            } else {
                has_numbers
            }
        })
    }
}

impl State {
    /// With `removes_others`, the members without a row lose the labels that the header and the rows name.
    pub fn plan_labels(
        &self,
        header: &[String],
        rows: &[LabelRow],
        removes_others: bool,
    ) -> Result<LabelPlan, Rejection> {
        let keys: BTreeSet<&String> = rows.iter().flat_map(|row| row.labels.keys()).chain(header).collect();
        check_keys(keys.iter().copied())?;
        if removes_others && keys.is_empty() {
            let cure = "Send CSV with a header such as `node,bytes`; a request to the API names them in `keys`";
            return Err(Rejection::malformed(format!("the table names no labels to remove. {cure}")));
        }

        let mut plan = LabelPlan { keys: keys.into_iter().cloned().collect(), ..LabelPlan::default() };
        plan.number_keys = &self.number_labels() & &plan.keys;
        plan.notes.extend(self.check_other_key(rows, &plan.keys, removes_others)?);

        let mut cells: Vec<_> = rows.iter().map(|row| row.labels.clone()).collect();
        let mut conversion = self.convert_numbers(&mut cells);

        let mut nodes: Vec<BTreeSet<NodeId>> = Vec::new();
        for row in rows {
            nodes.push(row.nodes.iter().map(|node| self.latest_key(node)).collect());
        }
        let mut rows_of: BTreeMap<&NodeId, usize> = BTreeMap::new();
        for node in nodes.iter().flatten() {
            *rows_of.entry(node).or_default() += 1;
        }

        for (at, (nodes, cells)) in nodes.iter().zip(&cells).enumerate() {
            let change = match conversion.problems.remove(&at) {
                Some((key, problem)) => Err(LabelSkip::NoNumber(key, problem)),
                None => self.change_of(nodes, cells, &rows_of),
            };
            match change {
                Ok(change) if change.before == change.after => plan.unchanged += 1,
                Ok(change) => plan.changes.push(change),
                Err(skip) => plan.skipped.push((at, skip)),
            }
        }

        let removals = self.removals_of_others(&plan.keys, &rows_of)?;
        if plan.must_be_refused(&removals, removes_others) {
            return Ok(LabelPlan { is_refused: true, changes: Vec::new(), ..plan });
        }

        if removes_others {
            plan.changes.extend(removals);
        } else {
            plan.others = removals.len() as u64;
        }
        plan.changes.sort_by_key(|change| change.node);
        plan.notes.extend(conversion.notes);
        Ok(plan)
    }

    /// The changes that remove the labels with these keys from the members without a row.
    fn removals_of_others(
        &self,
        keys: &BTreeSet<String>,
        rows_of: &BTreeMap<&NodeId, usize>,
    ) -> Result<Vec<LabelChange>, LabelError> {
        let mut removals = Vec::new();
        for (node, member) in self.members.iter().filter(|(node, _)| !rows_of.contains_key(node)) {
            let before = member.own_labels();
            let after = before.with(keys.iter().map(|key| (key.as_str(), "")), self.settings.level)?;
            if after != before {
                removals.push(LabelChange { node: *node, before, after });
            }
        }
        Ok(removals)
    }

    /// Finds numbers under a wrong header, such as `bytes_served` for `bytes`. The old numbers would go on deciding.
    fn check_other_key(
        &self,
        rows: &[LabelRow],
        keys: &BTreeSet<String>,
        removes_others: bool,
    ) -> Result<Option<NumberNote>, Rejection> {
        let Some(read) = self.active_number_labels().pop_first() else { return Ok(None) };
        if !self.number_labels().is_disjoint(keys) {
            return Ok(None);
        }

        let deciding = self.deciding_labels();
        let mut unread = keys.difference(&deciding).filter(|key| *key != WEIGHT);
        // Without rows, only a key that no member has shows that the header is wrong.
        let given = unread.find(|key| is_number_column(rows, key) || (rows.is_empty() && self.is_new_label(key)));
        let Some(given) = given else { return Ok(None) };
        let note = NumberNote::OtherKey { given: given.clone(), read };

        // The request means to replace earlier values, but this key has none.
        if removes_others && self.is_new_label(given) {
            return Err(Cure::KeepOtherLabels.of(format!("no label was set: {note}")));
        }
        Ok(Some(note))
    }

    fn is_new_label(&self, key: &str) -> bool {
        self.members.values().all(|member| member.label(key).is_none())
    }

    /// `rows_of` counts the rows that can mean each node.
    fn change_of(
        &self,
        nodes: &BTreeSet<NodeId>,
        cells: &BTreeMap<String, String>,
        rows_of: &BTreeMap<&NodeId, usize>,
    ) -> Result<LabelChange, LabelSkip> {
        let mut members = nodes.iter().filter_map(|node| Some((*node, self.members.get(node)?)));
        let (node, member) = members.next().ok_or(LabelSkip::UnknownNode)?;
        if members.next().is_some() {
            return Err(LabelSkip::AmbiguousName);
        }
        if rows_of.get(&node).is_some_and(|rows| *rows > 1) {
            return Err(LabelSkip::RepeatedNode);
        }

        let before = member.own_labels();
        let cells = cells.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let after = before.with(cells, self.settings.level).map_err(LabelSkip::BadLabel)?;
        Ok(LabelChange { node, before, after })
    }

    /// Makes all changes, or none. It leaves out only the members that have been removed since the plan.
    pub(crate) fn set_label_table(
        &mut self,
        table: &LabelTable,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        check_keys(table.keys.iter())?;
        if !table.rows.is_sorted_by(|(one, _), (next, _)| one < next) {
            return Err(Rejection::malformed("the labels: the members are not in order"));
        }

        let mut changes = Vec::new();
        for (node, cells) in &table.rows {
            // An owner may have replaced the key since the plan.
            let node = if self.has(Feature::SteadyShares) { self.latest_key(node) } else { *node };
            let Some(before) = self.members.get(&node).map(|member| member.own_labels()) else { continue };
            let cells = table.keys.iter().zip(cells).filter_map(|(key, cell)| Some((key.as_str(), cell.as_deref()?)));
            let after = before.with(cells, self.settings.level)?;
            if after != before {
                changes.push(LabelChange { node, before, after });
            }
        }

        let count = changes.len() as u64;
        if count > 0 {
            let from = logged(&changes, |it| &it.before);
            let to = logged(&changes, |it| &it.after);
            decision.log_change(
                ChangeSubject::LabelTable { keys: table.keys.clone(), members: count },
                from,
                to,
                effects,
            );
        }
        changes.into_iter().for_each(|change| self.store_labels(change.node, change.after));
        Ok(Reply::Changed { count })
    }
}

/// Whether most values that the rows have for a key are numbers.
fn is_number_column(rows: &[LabelRow], key: &str) -> bool {
    let cells = rows.iter().filter_map(|row| row.labels.get(key)).filter(|cell| !cell.is_empty());
    is_mostly_numbers(&read_column(cells.map(String::as_str)))
}

fn check_keys<'a>(mut keys: impl ExactSizeIterator<Item = &'a String>) -> Result<(), LabelError> {
    if keys.len() > KEYS {
        return Err(LabelError::TooMany);
    }
    keys.try_for_each(|key| check_key(key))
}

/// Such as `8a88e3dd: bytes=5; 9c01f2aa: bytes=7`.
fn logged(changes: &[LabelChange], side: impl Fn(&LabelChange) -> &Labels) -> String {
    let members = changes.iter().take(LOGGED_MEMBERS).map(|it| format!("{}: {}", it.node.short(), side(it)));
    members.chain((changes.len() > LOGGED_MEMBERS).then(|| "…".to_string())).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests;
