//! The operator's list, whose members have a service and no follower. The operator gets no answers, so it repeats each
//! sync and each claim until the leader's state has it.

use kernel::base::envelope::PAYOUT_ADDRESS_TYPE;
use kernel::rules::members::list::key_of;
use kernel::rules::members::list::rows::{InputRow, prepare};
use kernel::{NodeId, Operation, testing};
use net::keys::NodeKey;
use serde_json::json;

use crate::Micros;
use crate::world::World;

const LIST: &str = "servers";
/// An owner claims one of this many rows.
const CLAIMED_DIVISOR: usize = 3;

/// A row of the operator's file.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) node: NodeId,
    url: String,
    /// Number of current faults that keep it out of the file.
    pub(crate) drops: u32,
    /// When its owner claims it, and with which key; `None` if nobody does.
    claim: Option<(Micros, NodeKey)>,
    /// The last sequence number of its owner's requests.
    pub(crate) sequence: u64,
}

impl Row {
    fn input(&self) -> InputRow {
        InputRow { url: self.url.clone(), ..InputRow::default() }
    }
}

impl World {
    pub(crate) fn create_rows(&mut self) {
        for nth in 0..self.plan.listed {
            let at = self.member_count();
            let host = format!("server-{at}.example.org");
            let node = key_of(LIST, &host);
            let claim = nth
                .is_multiple_of(CLAIMED_DIVISOR)
                .then(|| (self.random.below(self.plan.faults_end_us / 2), NodeKey::from_seed(&node.0)));
            self.oracle.members.insert(node, at);
            let url = format!("{}://{host}", if self.is_shipped() { "http" } else { "ntp" });
            self.rows.push(Row { node, url, drops: 0, claim, sequence: 0 });
        }
    }

    /// Whether each row is a member, and no claim is due.
    pub(crate) fn is_list_complete(&self) -> bool {
        self.rows.iter().all(|row| {
            let member = self.oracle.state.members.get(&row.node);
            member.is_some_and(|member| {
                !member.is_unclaimed() || row.claim.as_ref().is_none_or(|(at_us, _)| *at_us > self.now_us)
            })
        })
    }

    /// Syncs the list, and passes on the claims that are due. With payouts, owners then set their addresses.
    pub(crate) fn keep_list(&mut self) {
        let Some(leader) = self.leader().filter(|_| !self.rows.is_empty()) else { return };
        let now_ms = self.stamp(leader);
        let state = &self.supers[usize::from(leader)].process_ref().expect("it leads").state;
        let file: Vec<InputRow> = self.rows.iter().filter(|row| row.drops == 0).map(Row::input).collect();
        let plan = state.plan_sync(LIST, prepare(&file)).expect("the queue has room");
        assert_eq!(plan.skipped, [], "a sync skips no valid row");
        let mut operations = testing::sync_operations(state, &plan);
        let mut without_address = Vec::new();
        for (at, row) in (self.followers.len()..).zip(&self.rows) {
            let Some((_, owner)) = row.claim.as_ref().filter(|(at_us, _)| *at_us <= self.now_us) else { continue };
            let Some(member) = state.members.get(&row.node) else { continue };
            if member.is_unclaimed() {
                operations.push(Operation::VerifyOwner { node: row.node, owner: owner.id() });
            } else if self.options.closes_payouts && member.payout_address().is_none() {
                without_address.push((at, owner.clone()));
            }
        }
        let mut commands: Vec<_> = operations.into_iter().map(|it| testing::operate(it, "", now_ms)).collect();
        for (at, owner) in without_address {
            let fields = json!({ "address": format!("account of {}", owner.id().short()) });
            commands.push(self.sign(at, PAYOUT_ADDRESS_TYPE, &[owner], fields));
        }
        if !commands.is_empty() {
            self.propose_all(commands);
        }
    }
}
