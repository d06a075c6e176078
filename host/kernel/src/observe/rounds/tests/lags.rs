//! A super's delay reaches a report that counts, also if the leader changes.

use super::*;

impl Sim {
    /// Opens the next round in a new term, after a delay of the super.
    fn open_in_term(&mut self, term: u64, waited_us: u64) {
        let base = self.state.rounds.settled;
        let open = OpenRound { round: RoundId(base.0 + 1), term: Term(term), base };
        self.observe(0, |observer, machine| observer.receive_open(machine, row(0).holder.node, open, waited_us));
    }

    /// Runs the super without a leader until its next report.
    fn next_reported_lag_ms(&mut self) -> u64 {
        let mut observer = self.supers[0].observer.take().unwrap();
        let end_us = self.now_us + 2 * I;

        while self.now_us < end_us {
            let now_us = observer.due_us(1).max(self.now_us);
            self.now_us = now_us;
            let machine = SimulatedMachine { sim: self, seat: 0 };
            observer.advance_walks(&machine, now_us);
            observer.check_availability(&machine, now_us);

            while let Some(action) = observer.next_action() {
                if let Action::Report(finished) = action {
                    self.supers[0].observer = Some(observer);
                    return finished.partial.lag_ms;
                }
            }
        }
        panic!("the super sent no report");
    }
}

#[test]
fn a_new_leader_learns_of_a_delay_whether_or_not_its_walk_was_reported() {
    for is_reported in [true, false] {
        let mut sim = Sim::new(1, 1, 2, 7);
        sim.run(5 * I);

        sim.open_in_term(2, 800_000);
        if is_reported {
            assert_eq!(sim.next_reported_lag_ms(), 800);
        }

        sim.open_in_term(3, 0);
        assert_eq!(sim.next_reported_lag_ms(), 800, "reported: {is_reported}");
    }
}
