//! Checks each settlement against the true state of the members.

use std::collections::BTreeMap;

use kernel::model::members::Member;
use kernel::model::rounds::{OpenRound, PartialReport, Presence, fact};
use kernel::observe::rounds::guard;
use kernel::{ClusterEvent, Command, LogIndex, MemberNumber, NodeId, RoundId, RoundRecord, Settle, Standing};

use crate::MS;
use crate::policies::POINTS;
use crate::raft::Payload;
use crate::supers::START_MS;
use crate::world::World;

/// Number of round intervals after which the supers have recovered from any fault, including the longest grace period
/// and reconnections.
const SUPER_RECOVERY: u64 = 15;
/// Number of rounds after its death until a member must be suspended.
pub(super) const SUSPENDED_IN: u32 = 3;

/// The members before a settlement: key, standing and strikes by member number.
pub(super) type MembersBefore = BTreeMap<MemberNumber, (NodeId, Standing, u16, Option<RoundId>)>;

impl World {
    /// Applies a committed entry to the oracle's state, and checks the result.
    pub(crate) fn check_command(&mut self, index: u64, command: &Command) {
        let is_shipped = self.is_shipped();
        let oracle = &mut self.oracle;
        if index <= oracle.applied {
            return;
        }
        // Only membership entries may be skipped. The real Raft also has other entries, which it does not show.
        let shows_all_entries = self.real.is_none();
        let skipped = (oracle.applied + 1..index).find(|at| match oracle.log.get(at).map(|(_, payload)| &**payload) {
            Some(Payload::Command(_)) => true,
            Some(Payload::Config(_)) => false,
            None => shows_all_entries,
        });
        if let Some(at) = skipped {
            oracle.report_violation(format!("entry {index} was applied and entry {at} was not"));
        }
        let (settled, queue) = (oracle.state.rounds.settled, oracle.state.members.queue.clone());
        let row = |(node, member): (&NodeId, &Member)| {
            (
                member.profile.number,
                (*node, member.hot.standing, member.hot.strikes, member.hot.serves_ban.then_some(member.hot.until)),
            )
        };
        let settles = matches!(command, Command::Settle(_));
        let mut before: MembersBefore = oracle.state.members.iter().filter(|_| settles).map(row).collect();
        let mut guard_results = None;
        if let Command::Settle(settle) = command
            && settle.report.is_well_formed(oracle.state.members.queue.len())
        {
            // The guard's result follows from the state that the leader had, as in an audit.
            let earlier = oracle.earlier_states.range(settle.state_index.0 + 1..).next();
            let state = earlier.map_or(&oracle.state, |(_, state)| state);
            guard_results = Some((guard::evaluate(&settle.report, state), settle.report.guard_result));
        }
        if matches!(command, Command::Owner(_) | Command::AdjustTime(_) | Command::Operate(_)) {
            oracle.earlier_states.insert(index, oracle.state.clone());
        }
        let outcome = oracle.state.apply(LogIndex(index), command);
        if let Some((expected, settled_with)) =
            guard_results.filter(|(expected, settled_with)| outcome.reply.is_ok() && expected != settled_with)
        {
            oracle.report_violation(format!(
                "a round was settled with the guard result {settled_with:?}, but its report gives {expected:?}"
            ));
        }
        if settles && outcome.reply.is_ok() {
            oracle.earlier_states.clear();
        }
        oracle.applied = index;
        // A run of many hours saves time with fewer comparisons.
        oracle.store_hash(index, settles && !is_shipped);
        if index.is_multiple_of(1_000) {
            oracle.forget();
        }
        self.follow_new_keys(&outcome, &mut before);
        if !is_shipped {
            self.check_stored_outages(&outcome);
        }
        self.check_thefts(command, &outcome);
        self.check_invitation(command, &outcome);
        self.check_payouts(command, &outcome);
        self.record_promises(command, &outcome);
        self.follow_list(LogIndex(index), command, &outcome);
        if let Command::Claim(claim) = command {
            self.oracle.check_claim(claim, &outcome.reply);
            self.count("claims committed");
        }
        if let Command::Settle(settle) = command {
            if outcome.reply.is_ok() {
                if settle.round != settled.next() {
                    self.oracle.report_violation(format!("round {} was settled after round {settled}", settle.round));
                }
                let record = outcome
                    .events
                    .iter()
                    .find_map(|event| if let ClusterEvent::Round(record) = event { Some(&**record) } else { None });
                self.check_round(settle, record.expect("a settlement reports its round"), &before, &queue);
            } else {
                self.count("settlements rejected");
            }
        }
        self.check_seats();
        self.check_endpoints();
        if is_shipped {
            self.check_promises_after_command(command, &outcome);
        }
    }

    fn check_seats(&mut self) {
        let state = &self.oracle.state;
        let mut seats: Vec<u8> =
            state.group.seats.iter().chain(&state.group.removed_seats).map(|row| row.seat.0).collect();
        let all = seats.len();
        seats.sort_unstable();
        seats.dedup();
        if seats.len() != all || state.group.seats.is_empty() {
            self.oracle.report_violation("two supers have the same seat, or no super has a seat".into());
        }
    }

    fn check_round(&mut self, settle: &Settle, record: &RoundRecord, before: &MembersBefore, queue_before: &[NodeId]) {
        let trusted = !record.guard_result.is_suspect();
        self.count("rounds settled");
        self.count(if trusted { "rounds trusted" } else { "rounds suspect" });
        self.oracle.settled_us.push(self.now_us);
        self.check_partials(settle);
        // The default ban policy gives a strike for this fact, and only one scenario has cheaters.
        if !self.is_shipped() && settle.report.facts.iter().any(|facts| facts & fact::OUT_OF_TURN != 0) {
            self.oracle.report_violation(format!("an honest answer was out of turn in round {}", settle.round));
        }
        let Some(opened_us) = self.oracle.opened_us.get(&(settle.term, settle.round)).copied() else {
            return self.oracle.report_violation(format!(
                "round {} was settled in term {} and never opened",
                settle.round, settle.term
            ));
        };
        self.log_event(|world| {
            let state = &world.oracle.state;
            let seats: Vec<String> = state
                .group
                .seats
                .iter()
                .map(|row| format!("{}{}<{}", row.seat, if row.reported { "" } else { "-" }, row.grace_until))
                .collect();
            let (counts, causes) = (record.counts, record.guard_result.causes);
            format!(
                "round {} of term {}: {counts:?}, causes {causes}, seats {}",
                settle.round,
                settle.term,
                seats.join(" ")
            )
        });
        if self.is_shipped() {
            for (number, points) in record.members.iter().zip(&record.points) {
                self.oracle.ledger.earn(before[number].0, *points);
            }
            self.oracle.check_accounts();
            self.take_exchanges(settle);
            return self.check_promises_after_round(record, before, opened_us);
        }
        let interval_us = self.interval_us;
        // Checks compare times, so clocks that are wrong from the start disturb them too.
        let can_check = !self.options.scenario.has_services() || self.has_right_clocks();
        let is_undisturbed = can_check
            && self.oracle.active_faults == 0
            && self.oracle.last_fault_us + SUPER_RECOVERY * interval_us < opened_us;
        for (at, number) in record.members.iter().enumerate() {
            let Some((node, standing, strikes, ban_end)) = before.get(number).copied() else { continue };
            let presence = Presence::from_code(record.presence[at]);
            let has_left_since_merge = self.oracle.goodbyes.get(&node).is_some_and(|at| *at > settle.state_index.0);
            let points = record.points[at];
            let earns = self.earns_at(self.oracle.members[&node], settle.state_index);
            let row = MemberInRound {
                node,
                standing,
                strikes,
                ban_end,
                presence,
                points,
                earns,
                trusted,
                has_left_since_merge,
            };
            self.check_member(&row, record, (opened_us, is_undisturbed));
        }
        let queue = self.oracle.state.members.queue.clone();
        self.oracle.queued.retain(|node, _| queue.binary_search(node).is_ok());
        for node in queue.iter() {
            self.oracle.queued.entry(*node).or_insert(settle.round);
        }
        self.check_dead_followers(record, opened_us);
        if !self.options.scenario.has_bad_paths() {
            self.check_queue(record, opened_us, is_undisturbed);
        }
        self.oracle.check_accounts();
        let exchanges = self.take_exchanges(settle);
        self.check_conditions(record, &exchanges, opened_us, is_undisturbed);
        if let Some(checks) = &settle.report.checks {
            *self.counts.entry("failures excused").or_default() += checks.excused.count() as u64;
            self.check_broken_services(record, &exchanges, opened_us);
            let doubted = queue_before.iter().enumerate().filter(|(at, _)| checks.is_doubted(*at));
            self.check_pool(record, &doubted.map(|(_, node)| *node).collect(), &exchanges, opened_us);
        }
    }

    /// Checks that all partial reports of a settlement have the same round, term and base, and different seats.
    fn check_partials(&mut self, settle: &Settle) {
        let mut common: Option<OpenRound> = None;
        let mut seats = Vec::new();
        for signed in &settle.partials {
            let partial: PartialReport = minicbor::decode(&signed.payload).expect("its encoding was checked");
            let first = *common.get_or_insert(partial.open);
            if partial.open != first || (first.round, first.term) != (settle.round, settle.term) {
                self.oracle.report_violation(format!(
                    "round {} has partial reports of {:?} and {first:?}",
                    settle.round, partial.open
                ));
            }
            seats.push(partial.seat);
        }
        if !seats.is_sorted_by(|a, b| a < b) {
            self.oracle.report_violation(format!("round {} has two reports of a seat", settle.round));
        }
    }

    fn check_member(&mut self, row: &MemberInRound, record: &RoundRecord, when: (u64, bool)) {
        let (opened_us, is_undisturbed) = when;
        let MemberInRound { node, presence, trusted, .. } = *row;
        let round = record.round;
        let hot = &self.oracle.state.members[&node].hot;
        let (standing, strikes, earned, serves_ban) = (hot.standing, hot.strikes, hot.earned, hot.serves_ban);
        let hot_debug = (hot.last_pinged_by, hot.absence);
        let at = self.oracle.members[&node];
        if let Some(excuse) = hot.last_seen.and_then(|seen| seen.facts.excuse) {
            self.log_event(|world| format!("{} has {excuse:?}", world.name_of(at)));
        }
        let name = format!("{} ({})", self.name_of(at), node.short());
        self.oracle.ledger.earn(node, row.points);
        if presence == Presence::Up && self.oracle.awaited.get(&at).is_some_and(|replaced| *replaced < round) {
            self.oracle.awaited.remove(&at);
        }

        if row.points != 0 && (!standing.is_paid() || presence != Presence::Up) {
            self.oracle
                .report_violation(format!("{name} is {standing:?} and {presence}, and was paid for round {round}"));
        }
        if row.points != 0 && !row.earns {
            self.oracle.report_violation(format!("{name} has no owner, and was paid for round {round}"));
        }
        if self.is_row(at) && presence == Presence::Up {
            self.count(if row.earns { "listed, claimed and up" } else { "listed, unclaimed and up" });
        }
        if presence == Presence::Up && standing.is_paid() && row.ban_end.is_none() && row.earns && row.points != POINTS
        {
            self.oracle.report_violation(format!(
                "{name} was up in round {round} and was paid {} points instead of {POINTS} (total earned: {earned})",
                row.points
            ));
        }
        let is_untouched = (standing, strikes) == (row.standing, row.strikes);
        // An answer is the only evidence that a suspect round leaves, and it can only help the member.
        let is_relief = presence == Presence::Up && standing.is_paid() && strikes <= row.strikes;
        if !trusted && !is_untouched && !is_relief {
            let before = (row.standing, row.strikes);
            self.oracle.report_violation(format!(
                "{name} is {:?} after the suspect round {round}, and was {before:?} before it",
                (standing, strikes)
            ));
        }
        if presence == Presence::Unknown
            && (strikes != row.strikes || standing > row.standing && standing != Standing::Probation)
        {
            let before = (row.standing, row.strikes);
            self.oracle.report_violation(format!(
                "{name} is unknown in round {round}, but its standing and strikes are {:?} instead of {before:?}",
                (standing, strikes)
            ));
        }
        if self.options.scenario.has_bad_paths() {
            return self.count_false_decisions(row, standing);
        }
        self.check_strike(at, row, record, opened_us);
        self.check_suspension(at, row, record);
        if presence == Presence::Up && self.is_dead(at, opened_us) {
            self.oracle.report_violation(format!("{name} is dead, and was seen up in round {round}"));
        }
        if self.is_healthy(at, opened_us) {
            match presence {
                Presence::Down
                    if trusted && self.has_only_a_lossy_link() && standing != Standing::Banned && !serves_ban =>
                {
                    self.count_false_decisions(row, standing);
                }
                // A super whose only follower has declared maintenance cannot notice its own cut.
                Presence::Down if is_untouched && self.is_near_maintenance(at) && self.is_cut_off(at) => {
                    self.count("healthy but cut off in maintenance");
                }
                Presence::Down if trusted => {
                    let violation = format!(
                        "{name} was up, and is down in round {round}: {:?}, {hot_debug:?}",
                        record.guard_result
                    );
                    self.oracle.report_violation(violation);
                }
                Presence::Down => self.count("healthy but down in a suspect round"),
                Presence::Unknown => self.count("healthy but unknown"),
                Presence::Up => self.count("healthy and up"),
            }
            let is_long_queued = self.oracle.queued.get(&node).is_some_and(|since| round.since(*since) >= 3);
            if is_undisturbed && is_long_queued && presence != Presence::Up {
                self.oracle.report_violation(format!(
                    "{name} is {presence} in round {round}, although all supers and the member were healthy"
                ));
            }
            if is_undisturbed && is_long_queued {
                self.count("healthy without other faults");
            }
        }
    }

    /// Counts false decisions in runs without dead followers: every missed turn and every suspension is one.
    fn count_false_decisions(&mut self, row: &MemberInRound, standing: Standing) {
        self.count("member rounds");
        if row.presence == Presence::Down {
            self.count("turns missed");
        }
        if standing.is_excluded() && !row.standing.is_excluded() {
            self.count("false suspensions");
        }
    }

    /// Checks that a dead follower is suspended in the third round that started after its death.
    fn check_dead_followers(&mut self, record: &RoundRecord, opened_us: u64) {
        let recovered_us = self.oracle.last_fault_us + SUPER_RECOVERY * self.interval_us;
        let trusted = !record.guard_result.is_suspect();
        for (at, follower) in self.followers.iter().enumerate() {
            let Some(dead_us) = follower.dead_since_us else {
                self.oracle.dead_rounds.remove(&at);
                continue;
            };
            let (death_us, rounds) = self.oracle.dead_rounds.entry(at).or_insert((dead_us, 0));
            if *death_us != dead_us {
                (*death_us, *rounds) = (dead_us, 0);
            }
            let is_long_queued =
                self.oracle.queued.get(&follower.node).is_some_and(|since| record.round.since(*since) >= 5);
            let is_undisturbed = trusted && self.oracle.active_faults == 0 && recovered_us < dead_us;
            let has_window = follower.window.is_some_and(|window| {
                window.end_ms + 2 * self.interval_us / MS > record.now_ms.min(START_MS + dead_us / MS)
            });
            if !is_undisturbed || !is_long_queued || has_window || self.oracle.awaited.contains_key(&at) {
                // Ignore this death, because other faults, maintenance or a new key may delay the suspension.
                *rounds = u32::MAX;
            }
            if opened_us > dead_us {
                *rounds = rounds.saturating_add(1);
            }
            if *rounds == SUSPENDED_IN {
                let standing = self.oracle.state.members[&follower.node].hot.standing;
                *self.counts.entry("dead and suspended").or_default() += 1;
                if !standing.is_excluded() {
                    let round = record.round;
                    self.oracle
                        .report_violation(format!("follower {at} is dead but still {standing:?} after round {round}"));
                    return;
                }
            }
        }
    }
}

/// A member in a settled round, with the standing and the strikes from before the settlement.
pub(super) struct MemberInRound {
    pub(super) node: NodeId,
    pub(super) standing: Standing,
    pub(super) strikes: u16,
    /// The last round of a ban that it serves as a suspension.
    pub(super) ban_end: Option<RoundId>,
    pub(super) presence: Presence,
    pub(super) points: i64,
    /// Whether it had a follower or an owner in the state from which the leader made the settlement.
    pub(super) earns: bool,
    pub(super) trusted: bool,
    /// Whether its goodbye was committed after the state from which the leader made the settlement.
    pub(super) has_left_since_merge: bool,
}
