//! The promises about payouts: each point is paid exactly once, to the address that its owner has chosen, and every super
//! keeps the same rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kernel::model::members::{Member, OwnerAction, OwnerRequest};
use kernel::model::points::{Payout, PayoutRow};
use kernel::{Command, Feature, NodeId, Operation, Outcome, Reply, RowWrite};

use crate::payouts::PERIOD_US;
use crate::world::World;

/// The addresses and payouts, as the oracle expects them.
#[derive(Debug, Default)]
pub(crate) struct Payouts {
    addresses: BTreeMap<NodeId, String>,
    closed: BTreeMap<String, (Payout, Arc<[PayoutRow]>)>,
    /// The name and the position of each returned row.
    returned: BTreeSet<(String, u32)>,
    points: i64,
}

impl Payouts {
    pub(super) fn replace_key(&mut self, old: NodeId, new: NodeId) {
        let address = self.addresses.remove(&old);
        self.addresses.extend(address.map(|address| (new, address)));
    }
}

impl World {
    /// The rows of a closed payout.
    pub(crate) fn payout_rows(&self, name: &str) -> &[PayoutRow] {
        self.oracle.payouts.closed.get(name).map_or(&[], |(_, rows)| &rows[..])
    }

    /// Checks a committed command about an address or a payout.
    pub(super) fn check_payouts(&mut self, command: &Command, outcome: &Outcome) {
        if let Command::Owner(request) = command
            && !outcome.events.is_empty()
        {
            self.follow_address(request);
        }
        if let Some(Operation::ClosePayoutWith(request)) = command.operation() {
            self.check_closing(&request.name, request.minimum, outcome);
            self.oracle.check_accounts();
        }
        if let Some(Operation::ReturnPayout { name, rows }) = command.operation() {
            for (position, row) in rows {
                let oracle = &mut self.oracle;
                if oracle.payouts.returned.insert((name.clone(), *position)) {
                    oracle.ledger.earn(oracle.state.latest_key(&row.node), row.points.0);
                    oracle.payouts.points -= row.points.0;
                    self.count("rows returned");
                }
            }
            self.oracle.check_accounts();
        }
    }

    /// Follows an owner's request that took effect.
    fn follow_address(&mut self, request: &OwnerRequest) {
        let (oracle, node) = (&mut self.oracle, request.node);
        if let OwnerAction::SetOwner { .. } = request.action {
            oracle.payouts.addresses.remove(&node);
        } else if let OwnerAction::SetPayoutAddress { address } = &request.action {
            if request.signer() != oracle.state.members.get(&node).and_then(Member::owner_key).unwrap_or(node) {
                oracle.report_violation(format!("the address of {} was set without its owner", node.short()));
            }
            oracle.payouts.addresses.remove(&node);
            oracle.payouts.addresses.extend(address.clone().map(|address| (node, address)));
            self.count("payout addresses set");
        }
    }

    fn check_closing(&mut self, name: &str, minimum: u64, outcome: &Outcome) {
        let oracle = &mut self.oracle;
        let Ok(Reply::Payout { payout, is_new, .. }) = &outcome.reply else {
            return oracle.report_violation(format!("the payout {name} was refused: {:?}", outcome.reply));
        };
        let rows_of =
            |write: &RowWrite| if let RowWrite::PayoutRows(_, rows) = write { Some(rows.clone()) } else { None };
        let rows = outcome.writes.iter().find_map(rows_of);
        if let Some((first, _)) = oracle.payouts.closed.get(name) {
            if *is_new || rows.is_some() || (Payout { returned: None, ..(**payout).clone() }) != *first {
                oracle.report_violation(format!("the payout {name} was closed twice"));
            }
            return self.count("payouts repeated");
        }
        let mut expected = Vec::new();
        for (node, address) in &oracle.payouts.addresses {
            // No two followers share an address.
            let has_left = oracle.state.members.get(node).is_some_and(|member| member.hot.queue_state.is_out());
            let minimum = if has_left && oracle.state.has(Feature::MinimumPerAddress) { 0 } else { minimum as i64 };
            let points = oracle.ledger.take_earned(*node, minimum);
            expected.extend((points > 0).then_some((*node, address.as_str(), points)));
            oracle.payouts.points += points;
        }
        let rows = rows.unwrap_or_default();
        let is_expected = rows.iter().map(|row| (row.node, row.address.as_str(), row.points.0)).eq(expected.clone());
        if !is_expected || oracle.state.paid_points().0 != oracle.payouts.points {
            let violation = format!("the payout {name} has the rows {rows:?} instead of {expected:?}");
            oracle.report_violation(violation);
        }
        *self.counts.entry("rows paid out").or_default() += rows.len() as u64;
        self.oracle.payouts.closed.insert(name.into(), ((**payout).clone(), rows));
        self.count("payouts closed");
    }

    /// Checks that all past periods are closed, and that the store of each real voter has the rows of all its payouts.
    pub(crate) fn check_stored_payouts(&mut self) {
        let (closed, periods) = (self.oracle.payouts.closed.len() as u64, self.now_us / PERIOD_US);
        if closed + 1 < periods {
            self.oracle.report_violation(format!("after the faults, only {closed} of {periods} periods are closed"));
        }
        for id in self.leader().map(|leader| self.voters_of(leader)).unwrap_or_default() {
            let Some(process) = self.supers[usize::from(id)].process_ref() else { continue };
            let Some(replica) = process.raft.real() else { continue };
            for payout in process.state.ledger.payouts.values() {
                let expected = self.oracle.payouts.closed.get(&payout.name).map(|(_, rows)| &rows[..]);
                if replica.payout_rows(payout.number).ok().as_deref() != expected {
                    self.oracle.report_violation(format!("super {id} has wrong rows of the payout {}", payout.name));
                }
                *self.counts.entry("stored payouts compared").or_default() += 1;
            }
        }
    }
}
