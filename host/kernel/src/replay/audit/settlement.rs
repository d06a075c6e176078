//! Derives a settlement from its signed partial reports, and compares it with the leader's.
//!
//! [`check`] has two steps. It merges the partial reports again and compares the merged report. Then it calls the ban
//! and the reward policy again and compares their decisions. A call for which the leader recorded a fault is not
//! run again: only its input is compared.

use std::collections::VecDeque;
use std::sync::Arc;

use super::compare::{Compared, column, fields, optional, value};
use super::{Difference, Policies, Totals};
use crate::model::policies::memory::inflate_delta;
use crate::model::policies::{FaultKind, Policy, Slot};
use crate::model::rounds::{OpenRound, PartialReport, Presence, Report, SeatRow};
use crate::observe::rounds::merge::{self, legacy as first_merge};
use crate::rules::rounds::calls::DecisionInputs;
use crate::{Answer, Digest, Feature, NodeId, RoundId, Settle, SlotDecision, Standing, State};

/// The part of the state after a settlement that the partial reports of later rounds refer to.
#[derive(Clone, Debug)]
pub(super) struct Base {
    round: RoundId,
    queue: Arc<[NodeId]>,
    /// The supers that may report. A report stays in its round if its super is removed before the settlement.
    seats: Vec<SeatRow>,
    holdings_digest: Option<Digest>,
}

impl Base {
    pub(super) fn of(state: &State) -> Self {
        let queue = state.members.queue.clone();
        Self {
            round: state.rounds.settled,
            queue,
            seats: state.group.seats.clone(),
            holdings_digest: state.ledger.holdings_digest,
        }
    }

    /// A snapshot can be later than its settlement, so supers may have been removed in between.
    pub(super) fn of_snapshot(state: &State) -> Self {
        let mut base = Self::of(state);
        base.seats.extend_from_slice(&state.group.removed_seats);
        base
    }
}

/// Why a settlement was not fully checked: one of its policies cannot run here.
type UncheckedReason = String;

/// Checks a settlement against the state from which the leader built it. `Ok(None)` means that it was fully checked.
/// `Ok(Some(_))` means that a policy cannot run here, and that the rest has no difference.
pub(super) fn check(
    state: &State,
    bases: &VecDeque<Base>,
    settle: &Settle,
    policies: &mut dyn Policies,
    totals: &mut Totals,
) -> Result<Option<UncheckedReason>, Box<Difference>> {
    value("log index of the policies' input", &settle.state_index, &state.group.applied)?;
    check_report_with_any_base(state, bases, settle)?;

    for seat in &settle.report.seats {
        let is_missing = !seat.reported && state.group.seats.iter().any(|row| row.seat == seat.seat);
        totals.missing_reports += u64::from(is_missing);
    }
    totals.reports += settle.partials.len() as u64;
    totals.rounds += 1;

    check_decisions(state, settle, policies, totals)
}

/// Only the partial reports name the round's base. A settlement without any must fit one of the possible bases.
fn check_report_with_any_base(state: &State, bases: &VecDeque<Base>, settle: &Settle) -> Compared {
    let first = settle.partials.first().and_then(|signed| minicbor::decode::<PartialReport>(&signed.payload).ok());
    let named_base = first.map(|partial| partial.open.base);
    let candidates = bases.iter().filter(|base| named_base.is_none_or(|named| named == base.round));
    // One base that fits is enough. If none fits, the difference from the last one is reported.
    let any_fits = candidates.map(|base| check_report(state, base, settle)).reduce(Result::or);
    any_fits.unwrap_or_else(|| Err(Difference::new("base of the round", optional(named_base), state.rounds.settled)))
}

fn check_report(state: &State, base: &Base, settle: &Settle) -> Compared {
    let open = OpenRound { round: settle.round, term: settle.term, base: base.round };
    let mut partials: Vec<PartialReport> = Vec::new();
    for signed in &settle.partials {
        let signer = &signed.signer;
        let partial = merge::check_signer(signed, &base.seats, &state.group.cluster)
            .map_err(|why| invalid_report(signer, &why))?;
        if partial.open != open {
            return Err(invalid_report(signer, &"it belongs to another round, term or base"));
        }
        if partials.iter().any(|other| other.seat == partial.seat) {
            return Err(invalid_report(signer, &"the seat has two reports"));
        }
        merge::check_lengths(&partial, base.queue.len()).map_err(|why| invalid_report(signer, &why))?;
        partials.push(partial);
    }

    check_holdings(base, &partials)?;
    let derived = merge::merge(state, &open, &base.queue, &partials);
    if derived == settle.report {
        return Ok(());
    }

    // Below this feature level, the leader may have run a release with the legacy merge.
    let allows_legacy_merge = !state.has(Feature::UnconfirmedSilence);
    if allows_legacy_merge && first_merge::merge(state, &open, &base.queue, partials) == settle.report {
        return Ok(());
    }
    compare_reports(&settle.report, &derived, &state.members.queue)
}

fn invalid_report(signer: &NodeId, why: &dyn ToString) -> Box<Difference> {
    let derived = format!("invalid ({})", why.to_string());
    Difference::new("partial report", "valid", derived).about(Some(signer))
}

/// The supers sign a digest of their balances and standings, so a later change of history needs their keys. A minority
/// with another digest is no difference: the cluster continues without it.
fn check_holdings(base: &Base, partials: &[PartialReport]) -> Compared {
    let Some(derived) = base.holdings_digest else { return Ok(()) };
    let signed = partials.iter().filter_map(|partial| partial.holdings_digest);
    let mut differing = signed.filter(|digest| *digest != derived);
    let largest_minority = base.seats.len() / 2;
    // `nth` counts from 0, so it finds a digest only if a majority of the seats differs.
    let Some(recorded) = differing.nth(largest_minority) else { return Ok(()) };

    let subject = format!("digest of the balances that the supers signed after round {}", base.round);
    Err(Difference::new(&subject, recorded, derived))
}

fn compare_reports(recorded: &Report, derived: &Report, queue: &[NodeId]) -> Compared {
    let node = |at: usize| queue.get(at);
    column("presence in the merged report", &presences(recorded), &presences(derived), node)?;
    column("facts in the merged report", &recorded.facts, &derived.facts, node)?;
    column("seats that pinged the node", &recorded.pinged, &derived.pinged, node)?;
    column("seats that the node answered", &recorded.answered, &derived.answered, node)?;
    column("data in the merged report", &recorded.data, &derived.data, node)?;
    for (recorded, derived) in recorded.readings.0.iter().zip(&derived.readings.0) {
        column("reading in the merged report", &recorded.values, &derived.values, node)?;
    }
    for (recorded, derived) in recorded.seats.iter().zip(&derived.seats) {
        column("code of the round trip in the merged report", &recorded.rtt, &derived.rtt, node)?;
    }

    column("result of the check in the merged report", &check_outcomes(recorded), &check_outcomes(derived), node)?;
    value("result of the guard", &guard_verdict(recorded), &guard_verdict(derived))?;
    fields("merged report", recorded, derived)
}

fn presences(report: &Report) -> Vec<Presence> {
    report.presence.iter().map(|code| Presence::from_code(*code)).collect()
}

fn check_outcomes(report: &Report) -> Vec<&'static str> {
    let Some(checks) = &report.checks else { return vec!["none"; report.len()] };
    (0..report.len()).map(|at| checks.outcome(at).name()).collect()
}

fn guard_verdict(report: &Report) -> &'static str {
    if report.guard_result.is_suspect() { "suspect" } else { "trusted" }
}

/// Calls both policies again and compares their decisions. Returns the cause if a policy cannot run here.
fn check_decisions(
    state: &State,
    settle: &Settle,
    policies: &mut dyn Policies,
    totals: &mut Totals,
) -> Result<Option<UncheckedReason>, Box<Difference>> {
    let inputs = DecisionInputs::gather(state, settle.report.clone(), Vec::new(), settle.now_ms).without_points_limit();
    let mut calls = Calls { state, totals, unavailable: None };
    let ban = calls.prepare(Slot::Ban, &settle.ban, &inputs, policies)?;
    let reward = calls.prepare(Slot::Reward, &settle.reward, &inputs, policies)?;
    let (derived, _) = inputs.run(ban.as_deref(), reward.as_deref(), &settle.engine);

    let node = |at: usize| state.members.queue.get(at);
    if let Some((recorded, derived)) = calls.answers(Slot::Ban, &settle.ban, &derived.ban)? {
        if recorded.standing != derived.standing {
            let recorded_names = standing_names(&recorded.standing);
            let derived_names = standing_names(&derived.standing);
            column("standing from the ban policy", &recorded_names, &derived_names, node)?;
        }
        column("strikes from the ban policy", &recorded.strikes, &derived.strikes, node)?;
        column("rounds of exclusion from the ban policy", &recorded.until, &derived.until, node)?;
        column("reason code from the ban policy", &recorded.reasons, &derived.reasons, node)?;
        compare_memory(state, Slot::Ban, &recorded.delta, &derived.delta)?;
    }

    if let Some((recorded, derived)) = calls.answers(Slot::Reward, &settle.reward, &derived.reward)? {
        column("points from the reward policy", &recorded.points, &derived.points, node)?;
        column("reason code from the reward policy", &recorded.reasons, &derived.reasons, node)?;
        fields("tariff from the reward policy", &recorded.tariff, &derived.tariff)?;
        compare_memory(state, Slot::Reward, &recorded.delta, &derived.delta)?;
    }
    Ok(calls.unavailable)
}

fn standing_names(codes: &[u8]) -> Vec<&'static str> {
    codes.iter().map(|code| Standing::from_policy(*code).map_or("invalid", Standing::name)).collect()
}

/// The repeated calls of one round.
struct Calls<'a> {
    state: &'a State,
    totals: &'a mut Totals,
    /// Why a policy cannot run here.
    unavailable: Option<String>,
}

impl Calls<'_> {
    /// The policy to call again. `None` in three cases:
    ///
    /// - No call is due, so there is nothing to check.
    /// - The leader recorded a fault or no call. Only the input is compared.
    /// - The policy cannot run here. The cause is noted in `unavailable`, and only the input is compared.
    fn prepare<T>(
        &mut self,
        slot: Slot,
        recorded: &SlotDecision<T>,
        inputs: &DecisionInputs,
        policies: &mut dyn Policies,
    ) -> Result<Option<Box<dyn Policy>>, Box<Difference>> {
        let Some(policy) = inputs.policy(slot) else { return Ok(None) };
        if matches!(recorded.answer, Answer::Columns(_)) {
            match policies.get(self.state, policy) {
                Ok(prepared) => return Ok(Some(prepared)),
                Err(why) => self.note_unavailable(slot, &why.to_string()),
            }
        }

        // A leader that has not compiled the policy records no input.
        if recorded.input.is_some() {
            compare_digests("input", slot, recorded.input, inputs.inputs(slot).map(|inputs| inputs.digest()))?;
        }
        Ok(None)
    }

    /// The recorded and the derived columns, if the call was repeated. Fuel is not compared: it depends on the engine.
    fn answers<'a, T>(
        &mut self,
        slot: Slot,
        recorded: &'a SlotDecision<T>,
        derived: &'a SlotDecision<T>,
    ) -> Result<Option<(&'a T, &'a T)>, Box<Difference>> {
        compare_digests("component and config", slot, recorded.policy, derived.policy)?;
        if derived.input.is_some() {
            compare_digests("input", slot, recorded.input, derived.input)?;
        }

        match (&recorded.answer, &derived.answer) {
            (Answer::Columns(recorded), Answer::Columns(derived)) => {
                self.totals.policy_calls += 1;
                return Ok(Some((recorded, derived)));
            }
            (Answer::NotCalled, Answer::NotCalled) => {}
            (Answer::Fault(_), Answer::Fault(_)) => self.totals.faults += 1,
            (Answer::Columns(_), Answer::Fault(fault)) if depends_on_machine(fault.kind) => {
                self.note_unavailable(slot, &fault.to_string());
            }
            (Answer::Columns(_), Answer::Fault(fault)) => {
                return Err(Difference::new(&format!("{slot} policy"), "a decision", format!("a fault ({fault})")));
            }
            (Answer::NotCalled, _) => return Err(Difference::new(&format!("{slot} policy"), "no call", "a call")),
            (_, _) => return Err(Difference::new(&format!("{slot} policy"), "a call", "no call")),
        }
        Ok(None)
    }

    fn note_unavailable(&mut self, slot: Slot, why: &str) {
        self.unavailable.get_or_insert_with(|| format!("the {slot} policy cannot run here: {why}"));
    }
}

/// Whether a call can fail in this way here although it succeeded on an honest leader.
const fn depends_on_machine(kind: FaultKind) -> bool {
    !kind.is_deterministic()
        || matches!(kind, FaultKind::Fuel | FaultKind::Memory | FaultKind::Stack | FaultKind::Delta)
}

fn compare_digests(what: &str, slot: Slot, recorded: Option<Digest>, derived: Option<Digest>) -> Compared {
    if recorded == derived {
        return Ok(());
    }
    Err(Difference::new(&format!("digest of the {slot} policy's {what}"), optional(recorded), optional(derived)))
}

/// Compares two changes of memory. Another release may deflate the same change to other bytes.
fn compare_memory(state: &State, slot: Slot, recorded: &[u8], derived: &[u8]) -> Compared {
    if recorded == derived {
        return Ok(());
    }

    let subject = format!("change of the {slot} policy's memory");
    let row_bytes = state.active(slot).map_or(0, |(_, row)| row.description.memory_bytes as usize);
    let bytes = row_bytes * state.members.queue.len();
    let (Some(recorded), Some(derived)) = (inflate_delta(recorded, bytes), inflate_delta(derived, bytes)) else {
        return Err(Difference::new(&subject, "malformed data", "valid data"));
    };
    column(&subject, &recorded, &derived, |at| state.members.queue.get(at.checked_div(row_bytes)?))
}
