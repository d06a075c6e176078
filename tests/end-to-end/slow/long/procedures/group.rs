//! Draws the part of each super in a procedure, so that no procedure relies on the super that created the cluster.

use cluster::kit::{Process, find_leader, replace_super, wait_for_rounds};

use super::operator::Operator;
use crate::hints::wait_for_voters;

impl Operator {
    /// Draws the leader and the order of the supers. A procedure loses the first super, or runs its commands there.
    pub fn draw_roles(&mut self) {
        for last in (1..self.supers.len()).rev() {
            let drawn = self.random.index(last + 1);
            self.swap_supers(drawn, last);
        }

        let leader = self.random.index(self.supers.len());
        self.elect(leader);
        eprintln!("{} leads, {} is first", self.supers[leader].name, self.supers[0].name);
    }

    /// No command chooses a leader. But of two running supers, only the one with the longer log can win.
    fn elect(&mut self, wanted: usize) {
        loop {
            let leader = find_leader(&self.supers);
            if leader == wanted {
                return;
            }

            let third = (0..3).find(|at| ![leader, wanted].contains(at)).unwrap();
            self.running[third].end();
            wait_for_rounds(&self.supers[wanted].api, 2);
            self.running[leader].end();
            for at in [third, leader] {
                let site = &self.supers[at];
                self.running[at] = Process::start(&site.name, &site.folder, &["run"]);
                find_leader(&self.supers);
            }
            self.supers.iter().for_each(|site| wait_for_voters(site, 3));
        }
    }

    /// The replacement knows only the second super. A single super can only be restored.
    pub fn replace_first_super(&mut self) {
        let [lost, working, _] = &self.supers[..] else { return };
        self.running.remove(0).kill();
        self.running.insert(0, replace_super(lost, working));
        wait_for_voters(lost, 3);
    }

    /// Kills all supers. The last leader becomes the first super, because a restore needs the newest data.
    pub fn stop_for_restore(&mut self) {
        self.swap_supers(0, find_leader(&self.supers));
        self.running.drain(..).for_each(Process::kill);
    }

    fn swap_supers(&mut self, one: usize, other: usize) {
        self.supers.swap(one, other);
        self.running.swap(one, other);
    }
}
