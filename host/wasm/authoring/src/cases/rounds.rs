//! Cases with rounds: settles them in a simulated cluster, and compares the members' state with the expected one.

use kernel::model::checks::CheckMode;
use kernel::model::members::{ReadingNames, Reported};
use kernel::model::policies::{Description, Slot};
use kernel::state::simulations::AssumedMember;
use kernel::{Digest, NodeId, Points, Settings, State};
use policy::Admitted;
use toml::Spanned;

use super::file::PerMember;
use super::reported::check_requested;
use super::simulated_cluster::{RejectedCommand, SimulatedCluster, node};
use super::{Case, CaseError, CaseResult, MAX_MEMBERS};

/// Maximum number of rounds of a case.
const MAX_ROUNDS: usize = 100_000;

impl Case {
    pub(super) fn check_rounds(&self) -> Result<(), CaseError> {
        let keys = &self.keys;
        let members = self.member_count();
        if keys.rounds.is_empty() {
            let message = "the case has no inputs: add `rounds` with a letter for each member, or `members` with a row for each; \
                        for a signing policy, add `records` with a row for each record; for a check, add `replies`";
            return Err(self.error(message));
        }
        if members == 0 || members > MAX_MEMBERS {
            return Err(self.error(format!("`rounds` must have a letter for each member, 1 to {MAX_MEMBERS}")));
        }
        if keys.round.is_some() {
            return Err(self.error("`round` describes a single call: use it with `members`, not with `rounds`"));
        }
        if !(500..=3_600_000).contains(&self.interval_ms()) {
            return Err(self.error("`interval_ms` must be from 500 to 3600000"));
        }

        for spanned in &keys.rounds {
            let round = &spanned.get_ref().presence;
            let at = spanned.span().start;
            let (_, presence, times) = parse_round(round);
            if presence.chars().count() != members {
                let message = format!("round \"{round}\" must have {members} members, like the first round");
                return Err(self.error_at(at, message));
            }
            if let Some(letter) = presence.chars().find(|letter| !"+-?mfo".contains(*letter)) {
                return Err(self.error_at(at, format!("round \"{round}\": `{letter}` is not one of + - ? m f o")));
            }
            if times.is_none_or(|times| times == 0) {
                let message =
                    format!("round \"{round}\": write the number of repetitions after ` x `, such as \"+- x 5\"");
                return Err(self.error_at(at, message));
            }
            if !spanned.get_ref().new_values().has_length(members) {
                let message =
                    format!("round \"{round}\": a list must have one value for each of the {members} members");
                return Err(self.error_at(at, message));
            }
        }

        if self.sequence().count() > MAX_ROUNDS {
            return Err(self.error(format!("a case can have at most {MAX_ROUNDS} rounds")));
        }

        let start = &keys.start;
        let have_right_length = [
            PerMember::has_length(start.age.as_ref(), members),
            PerMember::has_length(start.strikes.as_ref(), members),
            PerMember::has_length(start.earned.as_ref(), members),
            PerMember::has_length(start.class.as_ref(), members),
            PerMember::has_length(start.rtt_us.as_ref(), members),
            start.new_values().has_length(members),
            PerMember::has_length(start.check_value.as_ref(), members),
            start.labels.as_ref().is_none_or(|all| all.len() == members),
            start.owner.as_ref().is_none_or(|all| all.len() == members),
        ];
        if have_right_length.contains(&false) {
            return Err(self.error(format!("`start`: a list must have one value for each of the {members} members")));
        }

        let has_checks = start.check_value.is_some() || self.sequence().any(|letters| letters.contains('f'));
        if has_checks && self.cluster_settings()?.check_mode() == CheckMode::Off {
            return Err(self.error(
                "`f` and `start.check_value` need checks: add `settings = { \"checks.mode\" = \"enforce\" }`, or \"observe\"",
            ));
        }

        if keys.expect.memory.is_some() || keys.expect.tariff.is_some() {
            return Err(
                self.error("`expect.memory` and `expect.tariff` describe a single call: use them with `members`")
            );
        }
        Ok(())
    }

    /// The letters of all rounds in order, with repetitions.
    fn sequence(&self) -> impl Iterator<Item = &str> {
        self.keys.rounds.iter().flat_map(|round| {
            let (_, presence, times) = parse_round(&round.get_ref().presence);
            std::iter::repeat_n(presence, times.unwrap_or_default())
        })
    }

    fn check_readings(&self, description: &Description) -> Result<(), CaseError> {
        check_requested(&self.keys.start.readings, description).map_err(|message| self.error(message))?;
        for entry in &self.keys.rounds {
            check_requested(entry.get_ref().new_values().readings, description)
                .map_err(|message| self.error_at(entry.span().start, message))?;
        }
        Ok(())
    }

    pub(super) fn run_rounds(
        &self,
        slot: Slot,
        component: &[u8],
        config: &str,
        mut settings: Settings,
        admitted: &Admitted,
    ) -> Result<CaseResult, CaseError> {
        self.check_readings(&admitted.description)?;
        if !self.keys.settings.contains_key(Settings::READING_NAMES) {
            settings.reading_names = ReadingNames::new(admitted.description.readings())
                .map_err(|error| self.error(format!("no cluster can keep all readings of this policy: {error}")))?;
        }

        let members = self.member_count();
        let mut cluster = SimulatedCluster::new();
        let rejected = |rejected: RejectedCommand| self.error(rejected.to_string());
        cluster
            .create_cluster(settings)
            .and_then(|()| cluster.install(slot, component, config, admitted))
            .map_err(rejected)?;
        for at in 0..members {
            cluster.join(at).map_err(rejected)?;
        }

        // Members enter the queue at the end of a settlement, so settle one round without members first.
        let start = &self.keys.start;
        cluster.round(false, "", start, &admitted.policy, slot).map_err(rejected)?;
        self.set_start(&mut cluster.state);

        let before: Vec<Points> = (0..members).map(|at| cluster.earned(at)).collect();
        cluster.reported = vec![Reported::default(); members];
        start.new_values().apply(&mut cluster.reported);
        for entry in self.keys.rounds.iter().map(Spanned::get_ref) {
            entry.new_values().apply(&mut cluster.reported);
            let (suspect, presence, times) = parse_round(&entry.presence);
            for _ in 0..times.unwrap_or_default() {
                cluster.round(suspect, presence, start, &admitted.policy, slot).map_err(rejected)?;
            }
        }

        Ok(CaseResult {
            name: self.name().into(),
            differences: self.differences(&cluster, &before, admitted, slot),
            faults: cluster.faults.iter().map(|(round, fault)| format!("round {round}: {fault}")).collect(),
            failed_call: cluster.failed_call.take().filter(|failing| !self.expects(failing.fault.kind)),
            log: cluster.log,
            omitted_log_lines: cluster.omitted_log_lines,
            fuel: None,
        })
    }

    fn set_start(&self, state: &mut State) {
        let start = &self.keys.start;
        for at in 0..self.member_count() {
            let owner = start.owner.as_ref().and_then(|all| all.get(at)).filter(|name| !name.is_empty());
            let assumed = AssumedMember {
                age: PerMember::value_at(start.age.as_ref(), at),
                strikes: PerMember::value_at(start.strikes.as_ref(), at).unwrap_or_default(),
                class: PerMember::value_at(start.class.as_ref(), at).unwrap_or_default(),
                labels: start.labels.as_ref().and_then(|all| all.get(at)).map(|labels| labels.0.clone()),
                owner: owner.map(|name| NodeId(Digest::of(name.as_bytes()).0)),
                earned: Points(PerMember::value_at(start.earned.as_ref(), at).unwrap_or_default().into()),
            };
            state.assume_member(&node(at), assumed);
        }
    }

    fn differences(
        &self,
        cluster: &SimulatedCluster,
        before: &[Points],
        admitted: &Admitted,
        slot: Slot,
    ) -> Vec<String> {
        let mut out = Vec::new();
        let expect = &self.keys.expect;
        let member = |at: usize| cluster.state.members.get(&node(at));
        let mut compare = |property: &str, at: usize, expected: String, got: String| {
            if expected != got {
                out.push(format!("member {}: {property} should be {expected}, but is {got}", at + 1));
            }
        };

        for at in 0..self.member_count() {
            if let Some(expected) = expect.standing.as_ref().and_then(|all| all.get(at)) {
                let got = member(at).map_or("gone", |member| member.hot.standing.name());
                compare("standing", at, expected.clone(), got.into());
            }
            if let Some(expected) = expect.strikes.as_ref().and_then(|all| all.get(at)) {
                compare("strikes", at, expected.to_string(), member(at).map_or(0, |m| m.hot.strikes).to_string());
            }
            if let Some(expected) = expect.points.as_ref().and_then(|all| all.get(at)) {
                let got = cluster.earned(at).minus(before.get(at).copied().unwrap_or(Points::ZERO));
                compare("points", at, expected.to_string(), got.0.to_string());
            }
            if let Some(expected) = expect.until.as_ref().and_then(|all| all.get(at)) {
                // Round 1 settled the joins, so the first round of the case is the cluster's second.
                let got = member(at).map_or(0, |m| m.hot.until.0.saturating_sub(1));
                compare("until", at, expected.to_string(), got.to_string());
            }
            if let Some(expected) = expect.reason.as_ref().and_then(|all| all.get(at)) {
                let got = match slot {
                    Slot::Ban => member(at).map_or_else(String::new, |member| member.profile.reason.clone()),
                    Slot::Reward => cluster.reward_reason(at, &admitted.description.reasons),
                    Slot::Signing | Slot::Check => String::new(),
                };
                compare("reason", at, format!("\"{expected}\""), format!("\"{got}\""));
            }
        }

        out.extend(self.fault_difference(&cluster.faults));
        if !out.is_empty() && slot == Slot::Ban && self.keys.start.strikes.is_some() {
            out.push(
                "`start.strikes` stands for strikes that this same policy counted in earlier rounds: a newly activated \
                 policy starts with 0 strikes for each member"
                    .into(),
            );
        }
        out
    }
}

/// Whether the round is suspect, its letters, and its number of repetitions (`None` if invalid).
pub(super) fn parse_round(round: &str) -> (bool, &str, Option<usize>) {
    let (presence, times) = match round.split_once(" x ") {
        Some((letters, times)) => (letters, times.trim().parse().ok()),
        None => (round, Some(1)),
    };
    match presence.strip_prefix('!') {
        Some(letters) => (true, letters.trim(), times),
        None => (false, presence.trim(), times),
    }
}
