//! Compares stored states and rows of history with derived ones, and names the first difference.
//!
//! The methods of [`Auditor`] are the entry points. Each free function that returns [`Compared`] is named after what
//! it compares: a part of the data (`payout`, `rows`, `states`), or a shape (`value`, `column`, `list`, `fields`).
//!
//! Texts that the host writes for people are not compared, because their wording differs between releases.

use core::fmt::{Debug, Display};
use std::collections::{BTreeMap, BTreeSet};

use super::{Auditor, Difference, Stop};
use crate::model::members::{Member, Profile};
use crate::model::points::{Account, Payout, PayoutRow, Statement};
use crate::model::policies::Slot;
use crate::rules::points::payout::{points_before, rows_digest};
use crate::{ChangeLogEntry, LedgerLine, Meta, Move, MoveCause, NodeId, Outcome, RoundRecord, RowWrite, State};

pub(super) type Compared = Result<(), Box<Difference>>;

/// The rows that history has for one command.
#[derive(Clone, Debug, Default)]
pub struct StoredRows {
    /// The round that the command settled.
    pub round: Option<RoundRecord>,
    /// Lines of the ledger, in order.
    pub lines: Vec<LedgerLine>,
    /// Changes of standing, in ascending order of key.
    pub moves: Vec<Move>,
    /// Lines of the change log, in order.
    pub changes: Vec<ChangeLogEntry>,
    /// Whether `moves` and `changes` may be incomplete. History limits their size separately from the commands.
    pub is_trimmed: bool,
}

impl StoredRows {
    fn of(outcome: Outcome) -> Self {
        let mut rows = Self::default();
        let mut moves = BTreeMap::new();
        for write in outcome.writes {
            if let RowWrite::Round(record) = write {
                rows.round = Some(*record);
            } else if let RowWrite::Line(line) = write {
                rows.lines.push(line);
            } else if let RowWrite::Move(moved) = write {
                moves.insert(moved.node, *moved);
            } else if let RowWrite::Change(change) = write {
                rows.changes.push(change);
            }
        }
        Self { moves: moves.into_values().collect(), ..rows }
    }

    fn without_texts(mut self) -> Self {
        let slots = self.round.iter_mut().flat_map(|record| &mut record.slots);
        slots.filter_map(|slot| slot.fault.as_mut()).for_each(|fault| fault.message.clear());
        self.lines.iter_mut().for_each(|line| line.reason.clear());
        self.moves.iter_mut().filter(|moved| moved.by == MoveCause::Host).for_each(|moved| moved.reason.clear());
        for change in &mut self.changes {
            (change.subject, change.from, change.to, change.reason) = Default::default();
            (change.policy_change, change.interval_ms, change.typed_subject) = (None, None, None);
        }
        self
    }
}

impl Auditor {
    /// Compares the rows that history has for the last command with the outcome of that command.
    pub fn compare_rows(&self, stored: StoredRows, outcome: Outcome) -> Result<(), Stop> {
        let recorded = stored.without_texts();
        let mut derived = StoredRows::of(outcome).without_texts();
        // The earliest data of feature level 6 lacks the count `left`. No decision depends on that count.
        if let (Some(RoundRecord { left: None, .. }), Some(round)) = (&recorded.round, &mut derived.round) {
            round.left = None;
        }
        rows(&recorded, &derived, &self.state).map_err(|found| self.at_last_command(found))
    }

    /// Compares the stored rows of a payout with its derived summary. The state has that summary permanently, so this
    /// also covers payouts that history no longer has.
    pub fn compare_payout(&self, derived: &Payout, rows: &[PayoutRow]) -> Result<(), Stop> {
        payout(derived, rows).map_err(|found| found.at(derived.round, derived.index))
    }

    /// Compares a state that the cluster stored after the last command with the derived one.
    pub fn compare_state(&self, stored: &State) -> Result<(), Stop> {
        states(stored, &self.state).map_err(|mut found| {
            found.subject = format!("stored state, {}", found.subject);
            self.at_last_command(found)
        })
    }
}

fn payout(derived: &Payout, rows: &[PayoutRow]) -> Compared {
    let mut points = 0_i128;
    let mut returned = 0_i128;
    for (position, row) in rows.iter().enumerate() {
        points += i128::from(row.points.0);
        if derived.is_returned(position) {
            returned += i128::from(row.points.0);
        }
    }

    // Only a payout with a price has running sums of points in its rows.
    let sums = if derived.price.is_some() { points_before(rows) } else { Vec::new() };
    let wrong_sums = rows.iter().zip(sums).filter(|(row, sum)| row.points_before != *sum).count();

    let subject = |part: &str| format!("{part} of the payout {}", derived.name);
    value(&subject("number of rows"), &rows.len(), &(derived.paid.members as usize))?;
    value(&subject("points in the rows"), &points, &derived.paid.points.0.into())?;
    value(&subject("digest of the rows"), &rows_digest(rows), &derived.digest)?;
    value(&subject("returned points"), &returned, &derived.returned_share().points.0.into())?;
    value(&subject("rows with a wrong amount"), &wrong_sums, &0)
}

fn rows(recorded: &StoredRows, derived: &StoredRows, state: &State) -> Compared {
    if let (Some(recorded), Some(derived)) = (&recorded.round, &derived.round) {
        let node = |at: usize| state.members.numbers.get(derived.members.get(at)?);
        value("digest of the settlement", &recorded.digest, &derived.digest)?;
        column("points in the stored round", &recorded.points, &derived.points, node)?;
        column("presence code in the stored round", &recorded.presence, &derived.presence, node)?;
        column("reason code in the stored round", &recorded.reasons, &derived.reasons, node)?;
    }

    list("stored rounds", recorded.round.as_slice(), derived.round.as_slice(), |_| None)?;
    list("lines of the ledger", &recorded.lines, &derived.lines, |line| owner(line.from).or(owner(line.to)))?;

    if recorded.is_trimmed {
        return Ok(());
    }
    list("changes of standing", &recorded.moves, &derived.moves, |moved| Some(moved.node))?;
    list("lines of the change log", &recorded.changes, &derived.changes, |_| None)
}

const fn owner(account: Account) -> Option<NodeId> {
    match account {
        Account::Treasury | Account::Paid => None,
        Account::Earned(key) | Account::Wallet(key) => Some(key),
    }
}

fn states(recorded: &State, derived: &State) -> Compared {
    let both = [recorded, derived];
    value("log index", &recorded.group.applied, &derived.group.applied)?;
    let keys: BTreeSet<_> =
        both.iter().flat_map(|state| state.members.keys().chain(state.ledger.wallets.keys())).collect();
    for key in keys {
        account(recorded, derived, *key).map_err(|found| found.about(Some(key)))?;
    }

    fields("cluster", &completed_meta(recorded), &completed_meta(derived))?;

    let [recorded_payouts, derived_payouts] = both.map(|state| state.ledger.payouts.values().collect::<Vec<_>>());
    list("payouts", &recorded_payouts, &derived_payouts, |_| None)?;
    fields("validators", &recorded.records.validators, &derived.records.validators)?;
    for (key, _) in both.iter().flat_map(|state| state.records.usage.iter()) {
        fields("count of an author's records", &recorded.records.usage.get(key), &derived.records.usage.get(key))
            .map_err(|found| found.about(Some(&key.author)))?;
    }

    for slot in Slot::ALL {
        let active =
            |state: &State| state.active(slot).map(|(digest, row)| (digest, row.component, row.config.clone()));
        fields(&format!("active {slot} policy"), &active(recorded), &active(derived))?;
        let subject = format!("memory of the {slot} policy");
        fields(&subject, &recorded.slot(slot).memory.blocks, &derived.slot(slot).memory.blocks)?;
    }
    Ok(())
}

/// A state that is loaded from disk has defaults for the settings that its release did not know.
fn completed_meta(state: &State) -> Meta {
    let mut meta = state.meta();
    meta.settings.complete();
    if let Some((_, next)) = &mut meta.settings_next {
        next.complete();
    }
    meta
}

fn account(recorded: &State, derived: &State, key: NodeId) -> Compared {
    let recorded_holding = recorded.holding(key);
    let derived_holding = derived.holding(key);
    if recorded_holding != derived_holding {
        value("standing", &optional(recorded_holding.standing), &optional(derived_holding.standing))?;
        value("earned points", &recorded_holding.earned.0, &derived_holding.earned.0)?;
        value("balance of the wallet", &recorded_holding.wallet.0, &derived_holding.wallet.0)?;
    }

    fields("wallet", &recorded.ledger.wallets.get(&key), &derived.ledger.wallets.get(&key))?;
    let (Some(recorded), Some(derived)) = (recorded.members.get(&key), derived.members.get(&key)) else {
        return Ok(());
    };
    if recorded == derived {
        return Ok(());
    }

    fields("member", &recorded.hot, &derived.hot)?;
    fields("member", &profile_without_reason(recorded), &profile_without_reason(derived))
}

fn profile_without_reason(member: &Member) -> Profile {
    Profile { reason: String::new(), ..(*member.profile).clone() }
}

pub(super) fn statement(recorded: &Statement, derived: &Statement) -> Compared {
    value("root of the statement", &recorded.root, &derived.root)?;
    fields("statement", recorded, derived)
}

pub(super) fn optional(value: Option<impl Display>) -> String {
    value.map_or_else(|| "none".into(), |value| value.to_string())
}

pub(super) fn value<T: PartialEq + Display>(subject: &str, recorded: &T, derived: &T) -> Compared {
    if recorded == derived { Ok(()) } else { Err(Difference::new(subject, recorded, derived)) }
}

/// Compares two columns. `node` gives the member at a position.
pub(super) fn column<'a, T: PartialEq + Display>(
    subject: &str,
    recorded: &[T],
    derived: &[T],
    node: impl Fn(usize) -> Option<&'a NodeId>,
) -> Compared {
    if recorded == derived {
        return Ok(());
    }
    let at = recorded.iter().zip(derived).take_while(|(recorded, derived)| recorded == derived).count();
    Err(Difference::new(subject, optional(recorded.get(at)), optional(derived.get(at))).about(node(at)))
}

fn list<T: PartialEq + Debug>(
    subject: &str,
    recorded: &[T],
    derived: &[T],
    node: impl Fn(&T) -> Option<NodeId>,
) -> Compared {
    if recorded.len() != derived.len() {
        return Err(Difference::new(&format!("number of {subject}"), recorded.len(), derived.len()));
    }
    recorded.iter().zip(derived).try_for_each(|(recorded, derived)| {
        fields(subject, recorded, derived).map_err(|found| found.about(node(derived).as_ref()))
    })
}

/// Compares two structures, and names the first field that differs. The name comes from the debug output, so a new
/// field needs no code here.
pub(super) fn fields<T: PartialEq + Debug>(subject: &str, recorded: &T, derived: &T) -> Compared {
    if recorded == derived {
        return Ok(());
    }

    let recorded = format!("{recorded:#?}");
    let derived = format!("{derived:#?}");
    let mut field = None;
    for (recorded_line, derived_line) in recorded.lines().zip(derived.lines()) {
        let (_, recorded) = split_debug_line(recorded_line);
        let (name, derived) = split_debug_line(derived_line);
        // A line without a name, such as an element of a list, belongs to the last named field.
        field = name.or(field);
        if recorded != derived {
            let subject = field.map_or_else(|| subject.into(), |field| format!("{subject}, field `{field}`"));
            return Err(Difference::new(&subject, recorded, derived));
        }
    }

    // The values differ but print alike, because the debug output shortens keys and digests.
    Err(Difference::new(subject, "one key or digest", "another"))
}

/// Splits a line of debug output, such as `strikes: 3,`, into the field's name, if it has one, and the value.
fn split_debug_line(line: &str) -> (Option<&str>, &str) {
    let line = line.trim().trim_end_matches([',', '(', '{', ' ']);
    line.split_once(": ").map_or((None, line), |(name, value)| (Some(name), value))
}
