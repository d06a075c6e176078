//! Owners change their payout addresses, and the operator closes one period after the other. The operator gets no answers,
//! so it repeats each command until it sees the payout, and sometimes long after. It also returns rows, some of them again.

use kernel::model::points::PayoutRequest;
use kernel::rules::points::payout::NO_PAYOUT;
use kernel::{Operation, testing};

use crate::random::Draw as _;
use crate::world::World;
use crate::{Micros, S};

/// Length of a period.
pub(crate) const PERIOD_US: Micros = 15 * S;
/// Probabilities at each check of the operator, in basis points.
const ADDRESS_BP: u64 = 3_000;
const REPEAT_BP: u64 = 500;
const RETURN_BP: u64 = 500;

impl World {
    pub(crate) fn run_payouts(&mut self) {
        // Each request is slow with the real store, and proves little without faults.
        if self.now_us < self.plan.faults_end_us && self.random.chance_bp(ADDRESS_BP) {
            let at = self.random.index(self.followers.len());
            self.request_address(at);
        }
        let closed = self.oracle.state.ledger.payouts.len() as u64;
        if self.now_us >= (closed + 1) * PERIOD_US {
            self.close_period(closed);
        }
        if closed > 0 && self.random.chance_bp(REPEAT_BP) {
            let period = self.random.below(closed);
            self.close_period(period);
        }
        if closed > 0 && self.random.chance_bp(RETURN_BP) {
            let period = self.random.below(closed);
            self.return_first_rows(format!("period-{period}"));
        }
    }

    fn return_first_rows(&mut self, name: String) {
        let Some(leader) = self.leader() else { return };
        let count = 1 + self.random.index(3);
        let rows = (0..).zip(self.payout_rows(&name).iter().take(count).cloned()).collect();
        let now_ms = self.stamp(leader);
        self.propose_all(vec![testing::operate(Operation::ReturnPayout { name, rows }, "", now_ms)]);
    }

    fn close_period(&mut self, period: u64) {
        let Some(leader) = self.leader() else { return };
        let after = period.checked_sub(1).map_or_else(|| NO_PAYOUT.into(), |last| format!("period-{last}"));
        let terms = PayoutRequest::new(&format!("period-{period}"), self.random.one_of(&[0, 0, 60]));
        let operation = PayoutRequest { after: Some(after), ..terms }.into_operation();
        let now_ms = self.stamp(leader);
        self.propose_all(vec![testing::operate(operation, "", now_ms)]);
    }
}
