//! What happened to the points in an audited history, and how much of each payout the audit has derived.
//!
//! Points are *derived* if the audit has confirmed them from the log. A member's *underived* points are the others: its
//! balance at the start, rewards of rounds whose policies did not run here, and points that a restore has issued again.
//! Points leave a balance in the order in which they came, so the underived ones count as paid first.

use std::collections::BTreeMap;

use crate::model::access::Attachment;
use crate::model::members::Member;
use crate::model::points::{Account, Payout};
use crate::model::restore::Subject;
use crate::{
    Command, LedgerLine, LineKind, MemberNumber, NodeId, Operation, Outcome, Points, Reply, RoundId, RoundRecord,
    RowWrite, State,
};

/// The points that have moved, by their cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PointFlows {
    /// In all balances and wallets at the start.
    pub opening: Points,
    pub rewards: Points,
    /// By compensations.
    pub grants: Points,
    /// Issued again by restores.
    pub restored: Points,
    /// Deductions and penalties.
    pub taken: Points,
    pub fees: Points,
    pub paid_out: Points,
    /// Rows of payouts that were returned.
    pub returned: Points,
}

impl PointFlows {
    /// In all balances and wallets at the end.
    pub fn closing(&self) -> Points {
        let added =
            [self.rewards, self.grants, self.restored, self.returned].into_iter().fold(self.opening, Points::plus);
        [self.taken, self.fees, self.paid_out].into_iter().fold(added, Points::minus)
    }

    fn add_line(&mut self, line: &LedgerLine, is_recovery: bool) {
        let flow = match (line.from, line.to, line.kind) {
            (Account::Treasury, ..) if is_recovery => Some(&mut self.restored),
            (Account::Treasury, ..) => Some(&mut self.grants),
            (_, Account::Treasury, LineKind::WalletFee | LineKind::RecordFee) => Some(&mut self.fees),
            (_, Account::Treasury, _) => Some(&mut self.taken),
            (Account::Paid, ..) => Some(&mut self.returned),
            _ => None,
        };
        if let Some(flow) = flow {
            *flow = flow.plus(line.points);
        }

        if line.to == Account::Paid {
            self.paid_out = self.paid_out.plus(line.points);
        }
    }
}

/// The points that one member got from compensations, or from restores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The member's key at its last grant.
    pub node: NodeId,
    /// The member's name at its last grant.
    pub name: String,
    pub points: Points,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreSummary {
    /// The last round of the restored state. The later ones are lost.
    pub round: RoundId,
    /// The time of that state, ms since 1970.
    pub backup_ms: u64,
    pub restored_ms: u64,
    /// The time up to which a super's files showed what followed the backup.
    pub recovered_until_ms: Option<u64>,
    /// The number of the known changes that were not applied again.
    pub lost: BTreeMap<Subject, u32>,
}

/// A payout that was closed in the audited history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ClosedPayout {
    /// The underived points of its rows that are not returned.
    underived: BTreeMap<MemberNumber, Points>,
    derived: Points,
    /// Whether history lacks rounds of its own period.
    lacks_rounds: bool,
}

/// The movements of points and the restores in an audited history. [`Summary::add`] takes each command in turn.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The cluster's time at the start, ms since 1970.
    pub from_ms: u64,
    pub flows: PointFlows,
    pub grants: BTreeMap<MemberNumber, Grant>,
    /// A restore issues rewards and grants again as one sum, so these can contain grants.
    pub reissued: BTreeMap<MemberNumber, Grant>,
    pub restores: Vec<RestoreSummary>,
    /// When validators reported rounds that the cluster lacks, ms since 1970.
    pub missing_rounds_ms: Vec<u64>,
    /// The underived points that are still in each member's balance.
    underived: BTreeMap<MemberNumber, Points>,
    payouts: BTreeMap<u32, ClosedPayout>,
    /// The end of the last payout's period, ms since 1970.
    paid_until_ms: u64,
    starts_with_creation: bool,
}

impl Summary {
    pub fn new(start: &State) -> Self {
        let balances = start.members.values().map(|member| (member.profile.summary().number, member.hot.earned));
        let underived: BTreeMap<_, _> = balances.collect();
        let wallets = start.ledger.wallets.values().map(|wallet| wallet.balance);
        let opening = underived.values().copied().chain(wallets).fold(Points::ZERO, Points::plus);

        Self {
            from_ms: start.clock.stamp_ms,
            flows: PointFlows { opening, ..PointFlows::default() },
            underived,
            paid_until_ms: start.ledger.payouts.values().next_back().map_or(0, Payout::end_ms),
            starts_with_creation: !start.is_created(),
            ..Self::default()
        }
    }

    /// The part of a payout's points that the audit has derived.
    pub fn derived_points(&self, payout: &Payout) -> Points {
        self.payouts.get(&payout.number).map_or(Points::ZERO, |closed| closed.derived)
    }

    /// Whether the payout was closed in the audited history, but pays for rounds of its period that precede the audit.
    pub fn lacks_rounds_of(&self, payout: &Payout) -> bool {
        self.payouts
            .get(&payout.number)
            .is_some_and(|closed| closed.lacks_rounds && closed.derived < payout.paid.points)
    }

    /// `state` is the one after the command. `is_derived` says whether the audit has run the policies of a settlement.
    pub fn add(&mut self, command: &Command, outcome: &Outcome, state: &State, is_derived: bool) {
        if self.from_ms == 0 {
            self.from_ms = state.clock.stamp_ms;
        }
        if matches!(command, Command::Restore(_)) && outcome.reply.is_ok() {
            self.begin_restore(state);
        }

        if matches!(command, Command::ValidatorAhead(_)) && outcome.reply == Ok(Reply::Changed { count: 1 }) {
            self.missing_rounds_ms.push(state.clock.stamp_ms);
        }

        let is_recovery = matches!(command.operation(), Some(Operation::Recover(_)));
        if is_recovery || matches!(command, Command::Restore(_)) {
            self.add_losses(state);
        }

        // If the command closes a payout, its lines of the ledger are the rows of that payout.
        let mut closing = ClosedPayout::default();
        for write in &outcome.writes {
            if let RowWrite::Round(record) = write {
                self.add_round(record, is_derived);
            } else if let RowWrite::Line(line) = write {
                self.flows.add_line(line, is_recovery);
                self.debit_payer(line, state, &mut closing);
                self.credit_receiver(line, state, is_recovery);
            }
        }

        let closes_payout = outcome.writes.iter().any(|write| matches!(write, RowWrite::PayoutRows(..)));
        if closes_payout && let Some(payout) = state.ledger.payouts.values().next_back() {
            self.add_payout(payout, closing, is_recovery);
        }
    }

    fn add_payout(&mut self, payout: &Payout, mut closed: ClosedPayout, is_recovery: bool) {
        if is_recovery {
            // A restore copies the rows of a payout, so the audit has derived none of their points.
            closed.derived = Points::ZERO;
        } else {
            let period_precedes_audit = self.paid_until_ms < self.from_ms;
            closed.lacks_rounds = period_precedes_audit && !self.starts_with_creation;
        }
        self.paid_until_ms = payout.end_ms();
        self.payouts.insert(payout.number, closed);
    }

    /// Restores below feature level 6 have no report.
    fn begin_restore(&mut self, state: &State) {
        let backup_ms = state.unconfirmed_restore().map_or(state.rounds.settled_ms, |report| report.backup_ms);
        let round = state.rounds.settled;
        let restored_ms = state.clock.stamp_ms;
        self.restores.push(RestoreSummary {
            round,
            backup_ms,
            restored_ms,
            recovered_until_ms: None,
            lost: BTreeMap::new(),
        });
    }

    fn add_losses(&mut self, state: &State) {
        let (Some(restore), Some(report)) = (self.restores.last_mut(), state.unconfirmed_restore()) else { return };
        restore.recovered_until_ms = report.recovered_until_ms;
        restore.lost.extend(report.findings.iter().filter(|it| !it.is_applied).map(|it| (it.subject, it.count)));

        if let Some(Attachment::Differences(list)) = state.attachments.get(&state.group.applied).map(|row| &**row) {
            for difference in list.iter().filter(|it| !it.is_applied) {
                *restore.lost.entry(difference.subject).or_default() += 1;
            }
        }
    }

    fn add_round(&mut self, record: &RoundRecord, is_derived: bool) {
        for (member, points) in record.members.iter().zip(record.points.iter().copied().map(Points)) {
            if points < Points::ZERO {
                self.flows.taken = self.flows.taken.minus(points);
                self.take_underived(*member, Points::ZERO.minus(points));
            } else {
                self.flows.rewards = self.flows.rewards.plus(points);
                if !is_derived {
                    add_points(&mut self.underived, *member, points);
                }
            }
        }
    }

    /// Takes a line's points from the member that pays them, if any. A row of a payout is also added to `closing`.
    fn debit_payer(&mut self, line: &LedgerLine, state: &State, closing: &mut ClosedPayout) {
        let Some((_, payer)) = member_of(state, line.from) else { return };
        let number = payer.profile.summary().number;
        let underived = self.take_underived(number, line.points);
        if line.to == Account::Paid {
            closing.derived = closing.derived.plus(line.points.minus(underived));
            add_points(&mut closing.underived, number, underived);
        }
    }

    /// Adds a line's points to the underived points and the grants of the member that receives them, if any.
    fn credit_receiver(&mut self, line: &LedgerLine, state: &State, is_recovery: bool) {
        let points = line.points;
        let Some((node, receiver)) = member_of(state, line.to) else { return };
        let number = receiver.profile.summary().number;
        if line.from == Account::Paid {
            // A returned row brings its underived points back. The reason of its line is the name of the payout.
            let closed = state.payout(&line.reason).and_then(|payout| self.payouts.get_mut(&payout.number));
            let underived = closed.map_or(points, |closed| closed.underived.remove(&number).unwrap_or_default());
            add_points(&mut self.underived, number, underived);
        } else if is_recovery || line.from != Account::Treasury {
            add_points(&mut self.underived, number, points);
        }

        if line.from == Account::Treasury {
            let all = if is_recovery { &mut self.reissued } else { &mut self.grants };
            let before = all.get(&number).map_or(Points::ZERO, |grant| grant.points);
            all.insert(number, Grant { node, name: receiver.profile.name.clone(), points: before.plus(points) });
        }
    }

    /// Returns the underived part of the points that leave a balance.
    fn take_underived(&mut self, member: MemberNumber, points: Points) -> Points {
        let Some(left) = self.underived.get_mut(&member) else { return Points::ZERO };
        let taken = points.min(*left);
        *left = left.minus(taken);
        taken
    }
}

/// The member whose earned points are in the account, with its key.
fn member_of(state: &State, account: Account) -> Option<(NodeId, &Member)> {
    match account {
        Account::Earned(node) => state.members.get(&node).map(|member| (node, member)),
        Account::Treasury | Account::Wallet(_) | Account::Paid => None,
    }
}

fn add_points(sums: &mut BTreeMap<MemberNumber, Points>, member: MemberNumber, points: Points) {
    if points > Points::ZERO {
        let sum = sums.entry(member).or_default();
        *sum = sum.plus(points);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::access::signed::tests::id;
    use crate::rules::points::payout::tests::with_address;
    use crate::transcripts::world::{SimulatedRound, World};
    use crate::{Compensation, testing};

    struct Audited {
        world: World,
        summary: Summary,
    }

    impl Audited {
        fn apply(&mut self, command: Command) {
            let outcome = self.world.apply(command.clone());
            assert!(outcome.reply.is_ok(), "{:?}", outcome.reply);
            self.summary.add(&command, &outcome, &self.world.state, true);

            let earned = self.world.state.members.values().map(|member| member.hot.earned);
            assert_eq!(self.summary.flows.closing(), earned.fold(Points::ZERO, Points::plus));
        }

        fn operate(&mut self, operation: Operation) {
            self.apply(testing::operate(operation, "test", self.world.now_ms));
        }

        /// Settles a round and closes a payout. Returns its derived and total points, and whether it lacks rounds.
        fn pay(&mut self, name: &str) -> (i64, i64, bool) {
            self.world.now_ms += 10_000;
            self.apply(Command::Settle(self.world.settlement(&SimulatedRound::default()).into()));
            self.operate(testing::close_payout(&self.world.state, name, 0));

            let payout = self.world.state.payout(name).unwrap();
            (self.summary.derived_points(payout).0, payout.paid.points.0, self.summary.lacks_rounds_of(payout))
        }
    }

    #[test]
    fn points_from_before_the_start_stay_underived_through_a_return() {
        let world = with_address();
        let mut audited = Audited { summary: Summary::new(&world.state), world };
        let grant = Compensation { node: id(1), points: Points(500), round: RoundId(1), reason: "ours".into() };
        audited.operate(Operation::Compensate([grant].into()));
        assert_eq!(audited.pay("march"), (510, 530, true));

        let rows = (0..).zip(audited.world.stored_rows.payout_rows[&1].to_vec()).collect();
        audited.operate(Operation::ReturnPayout { name: "march".into(), rows });
        assert_eq!(audited.pay("april"), (520, 540, false));
        assert_eq!(audited.pay("may"), (10, 10, false));

        let Summary { flows, grants, .. } = audited.summary;
        assert_eq!([flows.opening, flows.rewards, flows.grants, flows.returned].map(|it| it.0), [40, 60, 500, 530]);
        assert_eq!(grants.values().map(|grant| (grant.node, grant.points.0)).collect::<Vec<_>>(), [(id(1), 500)]);
    }
}
