//! The promises about keys: a member keeps everything under a new key, and only its owner moves its points.

use kernel::{Command, NodeId, Outcome, Rejection};

use super::rounds::MembersBefore;
use crate::follower::THIEF;
use crate::world::World;

impl World {
    /// Moves what the oracle knows about a member to its new key. The checks of the round then compare the new key's
    /// standing, strikes and points with those of the old one.
    pub(super) fn follow_new_keys(&mut self, outcome: &Outcome, before: &mut MembersBefore) {
        for (old, new) in outcome.replaced_keys() {
            let (at, oracle) = (self.oracle.members[&old], &mut self.oracle);
            let number = oracle.state.members[&new].profile.number;
            let Some((node, standing, ..)) = before.get_mut(&number).filter(|(node, ..)| *node == old) else {
                return oracle.report_violation(format!("follower {at} has another number under its new key"));
            };
            *node = new;
            let was_excluded = standing.is_excluded();
            oracle.members.insert(new, at);
            oracle.former_keys.push(old);
            let since = oracle.queued.remove(&old);
            oracle.queued.extend(since.map(|since| (new, since)));
            oracle.awaited.insert(at, oracle.state.rounds.settled);
            oracle.ledger.replace_key(old, new);
            oracle.payouts.replace_key(old, new);
            self.count("keys replaced");
            if was_excluded {
                self.count("keys replaced while excluded");
            }
            self.log_event(|_| format!("follower {at} gets a new key"));
            self.use_new_key(at);
        }
    }

    /// Checks that exactly the commands of dishonest supers count as forged, and that no former key is a member.
    pub(super) fn check_thefts(&mut self, command: &Command, outcome: &Outcome) {
        let is_forged = outcome.reply == Err(Rejection::Forged);
        if matches!(command, Command::Claim(claim) if claim.to == *THIEF) {
            self.count(if is_forged { "forged claims refused" } else { "claims of former keys refused" });
            if outcome.reply.is_ok() {
                self.oracle.report_violation("a thief was paid".into());
            }
        } else if is_forged {
            self.oracle.report_violation(format!("an honest {} counts as forged", command.kind()));
        }
        let state = &self.oracle.state;
        let is_member =
            |key: &&NodeId| state.members.contains_key(key) || state.members.queue.binary_search(key).is_ok();
        if let Some(key) = self.oracle.former_keys.iter().find(is_member) {
            self.oracle.report_violation(format!("the former key {} is a member", key.short()));
        }
    }
}
