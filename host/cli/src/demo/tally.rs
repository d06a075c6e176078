//! Turns events into lines of text, and counts them for the summary.

use api::json::operator_name;
use api::members::NodeCounts;
use kernel::model::policies::Slot;
use kernel::model::records::Batch;
use kernel::{ClusterEvent, Move, MoveCause, NodeId, RoundRecord, Standing, State};

use crate::client::printable;
use crate::text::pluralize;

/// Totals since the start of the demo.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    rounds: u64,
    suspect: u64,
    points: i64,
    bans: u64,
    readmissions: u64,
    penalties: u64,
    penalty_points: i64,
    claims: u64,
    records: u64,
}

impl Tally {
    /// Counts an event and returns its lines. Each line starts with a keyword for `grep`.
    pub fn record(&mut self, event: &ClusterEvent, state: &State) -> Vec<String> {
        match event {
            ClusterEvent::Round(record) => self.round(record),
            ClusterEvent::Moved(moved) => {
                let reason = views::move_view(moved, state).reason.unwrap_or_default();
                self.moved(&Move { reason, ..Move::clone(moved) }, &name(state, &moved.node))
            }
            ClusterEvent::Claimed { node, answer: Ok(paid) } => {
                self.claims += 1;
                let name = name(state, node);
                vec![format!(
                    "claim       {name} is paid {}: balance {}, wallet {}",
                    paid.paid, paid.earned, paid.wallet
                )]
            }
            ClusterEvent::Claimed { node, answer: Err((penalty, earned)) } => {
                self.penalties += 1;
                self.penalty_points += penalty.0;
                vec![format!(
                    "overclaim   {} claimed more than it earned: nothing is paid, penalty {penalty}, balance {earned}",
                    name(state, node)
                )]
            }
            ClusterEvent::Policy { slot, kind, round, detail, .. } => {
                let detail = if detail.is_empty() { String::new() } else { format!(": {}", printable(detail)) };
                vec![format!("policy      {slot} {kind}, round {round}{detail}")]
            }
            ClusterEvent::AskOperator { round, rounds } => vec![format!(
                "suspect     {rounds} suspect rounds in a row, up to round {round}: if the nodes are really gone, type `accept rounds`"
            )],
            ClusterEvent::Leader { term, leader, .. } => {
                let seat = state.group.seats.iter().find(|row| row.holder.node == *leader);
                let name = seat.map(|row| row.holder.name.clone()).filter(|name| !name.is_empty());
                vec![format!("leader      {} is the leader in term {term}", name.unwrap_or_else(|| leader.short()))]
            }
            ClusterEvent::Changed(change) => {
                let by = change.by.map_or("cluster", operator_name);
                vec![
                    format!(
                        "change      {} by {by}: {} -> {} {}",
                        change.subject,
                        value_or_none(&change.from),
                        value_or_none(&change.to),
                        printable(&change.reason)
                    )
                    .trim_end()
                    .into(),
                ]
            }
            ClusterEvent::Validators { version } => vec![format!(
                "validators  set {version}: {}, quorum {}",
                pluralize(&state.records.validators.set.len(), "validator", "validators"),
                state.quorum()
            )],
            ClusterEvent::Owner { node, now_ms, change } => {
                let event = views::owner_event(node, *now_ms, change, state);
                vec![format!("owner       {}: {}", event.name.unwrap_or_else(|| node.short()), event.what)]
            }
            ClusterEvent::Sealed(batch) => self.sealed(batch, state),
            // Changes of standing and payouts have their own lines, a record is shown when it is sealed, and `PoolWatch` shows
            // checks.
            ClusterEvent::Disconnect(_)
            | ClusterEvent::Payout(_)
            | ClusterEvent::Ordered(_)
            | ClusterEvent::Checked(_) => Vec::new(),
        }
    }

    fn sealed(&mut self, batch: &Batch, state: &State) -> Vec<String> {
        let Some(sealed) = &batch.sealed else { return Vec::new() };
        let refused = sealed.codes.iter().filter(|code| **code != 0).count() as u64;
        self.records += u64::from(batch.count);

        let sequences = match batch.count {
            1 => format!("{}", batch.first_sequence),
            count => format!("{} to {}", batch.first_sequence, batch.first_sequence + u64::from(count) - 1),
        };
        let refused = if refused > 0 { format!(", {refused} of them refused") } else { String::new() };
        let signers = sealed.signatures.len();
        let set = pluralize(&state.records.validators.set.len(), "validator", "validators");
        vec![format!("record      {sequences} sealed by {signers} of {set}{refused}")]
    }

    fn round(&mut self, record: &RoundRecord) -> Vec<String> {
        let is_suspect = record.guard_result.is_suspect();
        self.rounds += 1;
        self.suspect += u64::from(is_suspect);
        self.points += record.issued.0;

        let counts = NodeCounts::of(record);
        let suspect = if is_suspect { ", suspect: no strikes" } else { "" };
        let mut lines = vec![format!("round {:<5} {counts}, earned {}{suspect}", record.round.0, record.issued)];

        for part in &record.slots {
            if let Some(fault) = &part.fault {
                let effect =
                    if part.slot == Slot::Check { "these checks do not count" } else { "using the neutral decision" };
                lines.push(format!("fault       the {} policy failed, {fault}: {effect}", part.slot));
            }
        }

        if record.deferred + record.held > 0 {
            let deferred = pluralize(&record.deferred, "ban", "bans");
            let paused = pluralize(&record.held, "decision", "decisions");
            lines.push(format!("guardrail   {deferred} deferred, {paused} paused"));
        }
        lines
    }

    fn moved(&mut self, moved: &Move, name: &str) -> Vec<String> {
        let keyword = match (moved.from, moved.to) {
            (_, Standing::Banned) => {
                self.bans += 1;
                "ban"
            }
            (Standing::Banned, Standing::Probation) => {
                self.readmissions += 1;
                "return"
            }
            (
                Standing::Good | Standing::Warned | Standing::Suspended | Standing::Banned | Standing::Probation,
                Standing::Good | Standing::Warned | Standing::Suspended | Standing::Probation,
            ) => "standing",
        };

        let until = moved.until.map(|until| format!(", until round {until}")).unwrap_or_default();
        let why = if moved.reason.is_empty() { String::new() } else { format!(" ({})", printable(&moved.reason)) };
        let by = match moved.by {
            MoveCause::Policy(_) | MoveCause::Host => String::new(),
            MoveCause::Operator(operator) => format!(", by {}", operator_name(operator)),
        };

        vec![format!(
            "{keyword:<11} {name} {} -> {}, strikes {}{until}{by}{why}",
            moved.from.name(),
            moved.to.name(),
            moved.strikes
        )]
    }

    /// The summary at the end of the demo.
    pub fn summary(&self) -> String {
        format!(
            "summary     rounds settled {}, suspect {}; points earned {}; bans {}; readmissions {}; over-claims \
             penalised {} ({}); claims paid {}; records sealed {}",
            self.rounds,
            self.suspect,
            self.points,
            self.bans,
            self.readmissions,
            self.penalties,
            pluralize(&self.penalty_points, "point", "points"),
            self.claims,
            self.records
        )
    }
}

fn value_or_none(text: &str) -> String {
    if text.is_empty() { "none".into() } else { printable(text) }
}

/// The display name of a member, or its short key.
pub fn name(state: &State, node: &NodeId) -> String {
    let member = state.members.get(node).map(|member| member.profile.name.clone());
    member.filter(|name| !name.is_empty()).unwrap_or_else(|| node.short())
}

#[cfg(test)]
mod tests {
    use kernel::{Amount, Claimed, LogIndex, Points, RoundId};

    use super::*;

    fn moved(from: Standing, to: Standing, until: Option<u64>) -> ClusterEvent {
        ClusterEvent::Moved(Box::new(Move {
            index: LogIndex(1),
            node: NodeId([7; 32]),
            round: RoundId(6),
            now_ms: 0,
            from,
            to,
            strikes: 4,
            until: until.map(RoundId),
            reason: "4 misses".into(),
            by: MoveCause::Host,
            interval_ms: None,
        }))
    }

    #[test]
    fn events_are_counted_and_start_with_their_keyword() {
        let state = State::default();
        let mut tally = Tally::default();
        let mut lines = Vec::new();
        let paid = Claimed { amount: Amount::All, paid: Points(5), earned: Points(0), wallet: Points(5) };

        for event in [
            moved(Standing::Good, Standing::Warned, None),
            moved(Standing::Suspended, Standing::Banned, Some(11)),
            moved(Standing::Banned, Standing::Probation, None),
            ClusterEvent::Claimed { node: NodeId([7; 32]), answer: Err((Points(5), Points(15))) },
            ClusterEvent::Claimed { node: NodeId([7; 32]), answer: Ok(paid) },
            ClusterEvent::Disconnect(vec![NodeId([7; 32])]),
        ] {
            lines.extend(tally.record(&event, &state));
        }

        assert_eq!(
            lines,
            [
                "standing    07070707 good -> warned, strikes 4 (4 misses)",
                "ban         07070707 suspended -> banned, strikes 4, until round 11 (4 misses)",
                "return      07070707 banned -> probation, strikes 4 (4 misses)",
                "overclaim   07070707 claimed more than it earned: nothing is paid, penalty 5, balance 15",
                "claim       07070707 is paid 5: balance 0, wallet 5",
            ]
        );
        assert_eq!(
            tally.summary(),
            "summary     rounds settled 0, suspect 0; points earned 0; bans 1; readmissions 1; over-claims penalised 1 (5 points); claims paid 1; records sealed 0"
        );
    }
}
