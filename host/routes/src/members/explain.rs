//! Explains the decisions about a member. [`stored`] reads history, this file builds the JSON, [`sentences`],
//! [`facts`], [`situation`] and [`checks`] put it into words, and [`advice`] says what the owner can do. [`listed`]
//! has the words and the advice for members without a follower.
//!
//! Invariants: every cause that is named was recorded by the settlement. No past state is rebuilt, so an old round
//! takes no longer than a new one. The state is never locked while the disk is read.

mod advice;
mod checks;
mod claims;
mod facts;
pub(crate) mod last_failure;
mod listed;
mod outages;
pub(crate) mod route;
mod sentences;
mod situation;
mod spans;
mod stored;
#[cfg(test)]
mod tests;

use api::action::Action;
use api::checks::MemberChecks;
use api::json::{non_empty, nonzero_round};
use api::kinds::RecentRound;
use api::members::explanation::{
    Explanation, OthersHit, PolicyPart, SeenView, SightingView, Situation, ThresholdView, VerdictView,
};
use api::members::{CauseKind, FormerKey, ListMembership, PolicyReadings, StateView};
use api::rounds::{FaultView, RoundSummary};
use api::status::RefusalView;
use api::typed::Typed;
use kernel::base::limits::OBJECTION_PAUSE_MS;
use kernel::model::checks::CheckMode;
use kernel::model::checks::service::text_with_address;
use kernel::model::members::{AdmissionError, Member, QueueState};
use kernel::model::policies::Slot;
use kernel::model::rounds::{Exception, ExcuseKind, Observation, Presence, RoundFacts, fact};
use kernel::model::standing::{Grounds, PingResult, Sighting};
use kernel::replay::outlook::Outlook;
use kernel::{NodeId, RoundId, Seat, Standing, State};
use rest::access::Caller;
use store::{Store, StoreError};
use supernode::outages::OutageReader;
use supernode::read_state::ReadState;
use views::{Diagnosis, Evidence, NodeObservation, last_success_ms, name_of};

use crate::rounds::days::{daily_presence, expected_rounds};
use last_failure::{read_last_failure, round_to_search};
use stored::{Others, StoredRound, read_member_grounds, reasons_of};

pub use stored::StoredChecks;

/// Why there is no explanation.
#[derive(Debug, thiserror::Error)]
pub enum ExplainError {
    /// The key is not a member.
    #[error("the node is not a member")]
    NoMember,
    /// Nothing about the member in this round is stored.
    #[error("round {round} is not stored")]
    UnknownRound {
        /// The requested round.
        round: RoundId,
        /// The last settled round.
        settled: RoundId,
    },
    /// History cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Who asks, and what it may see.
#[derive(Clone, Copy, Debug)]
pub struct Reader {
    pub caller: Caller,
    pub shows_addresses: bool,
    /// Whether other members may be named. A key in a private network reads only about its own nodes.
    pub shows_others: bool,
    /// The value of `rest.public_inputs`.
    pub public_inputs: bool,
}

/// What the sentences and the advice need besides the JSON.
struct Background {
    /// The exceptions that the explanation names.
    exceptions: Vec<Exception>,
    /// The member's present standing.
    standing: Standing,
    /// Whether that standing is a suspension in place of a ban.
    serves_ban: bool,
    /// Whether the member has the weight 0.
    is_drained: bool,
    /// The member's bits of [`fact`] in the explained round.
    facts: u16,
    /// The result of each super's ping in that round.
    pings: Vec<PingResult>,
    /// Why that round was suspect, as bits of [`kernel::model::rounds::cause`].
    causes: u8,
    recent: Vec<RecentRound>,
    /// The excuse of each round of `recent` in which the member was down and had one.
    recent_excuses: Vec<ExcuseKind>,
    /// The member's facts in the explained round; `None` if it was out, or the round is deleted.
    in_round: Option<RoundFacts>,
    /// The member's facts in the last settled round.
    latest: RoundFacts,
    diagnosis: Diagnosis,
    /// The member's part of the round that led to its standing, if that is warned or worse.
    cause_grounds: Option<Grounds>,
    /// Whether the thresholds are later than the ban policy wants.
    is_delayed_by_guardrail: bool,
    /// Whether the cluster does not accept the follower's protocol version.
    is_outdated: bool,
    /// Whether a failed check makes the member down. This is always so for a listed member.
    enforces_checks: bool,
    /// Whether checks are on, and the network has an active one.
    has_check: bool,
    /// The command that tests the member as the supers do.
    test: Option<Action>,
    has_service: bool,
    /// Whether the member is absent, and a node with its name has joined since, at any address.
    has_later_namesake: bool,
    /// Whether the member was listed in the explained round. A follower may have taken it over since.
    was_listed: bool,
    /// Whether the member is banned, and should have connected or answered nevertheless.
    is_missing_despite_ban: bool,
    has_points: bool,
    /// Whether the cluster has made payouts, and the member has no address for them.
    lacks_payout_address: bool,
    /// Whether payouts accept only addresses of Ethereum.
    needs_ethereum: bool,
}

impl Background {
    fn of(
        member: &Member,
        stored: &StoredRound,
        latest: RoundFacts,
        diagnosis: Diagnosis,
        outlook: &Outlook,
        state: &State,
    ) -> Self {
        Self {
            exceptions: stored.exceptions.clone(),
            standing: member.hot.standing,
            is_drained: member.is_drained(),
            serves_ban: member.hot.serves_ban,
            facts: stored.grounds.as_ref().map_or(0, |grounds| grounds.facts),
            pings: stored.grounds.iter().flat_map(|grounds| &grounds.sightings).map(|one| one.result).collect(),
            causes: stored.record.as_ref().map_or(0, |record| record.guard_result.causes),
            recent: stored.recent.clone(),
            recent_excuses: stored.recent_excuses.clone(),
            in_round: stored.facts,
            latest,
            diagnosis,
            cause_grounds: stored.cause_grounds.clone(),
            is_delayed_by_guardrail: outlook.held.is_some() && outlook.lasting_hold().is_none(),
            is_outdated: matches!(member.hot.queue_state, QueueState::Outdated | QueueState::OutOutdated),
            is_missing_despite_ban: member.is_missing_despite_ban(state) && !state.runs_again(member),
            enforces_checks: state.check_mode() == CheckMode::Enforce || member.is_listed(),
            has_check: state.running_check().is_some(),
            test: Diagnosis::test_of(member, state),
            has_service: member.profile.service.is_some(),
            has_later_namesake: member.hot.queue_state.is_out() && has_later_namesake(member, state),
            // A round whose settlement is deleted has neither facts nor sightings.
            was_listed: match stored.grounds.as_ref().filter(|grounds| !grounds.sightings.is_empty()) {
                Some(grounds) => grounds.facts & fact::LISTED != 0,
                None => member.is_listed(),
            },
            has_points: member.hot.earned.0 > 0,
            lacks_payout_address: state.makes_payouts()
                && !member.is_unclaimed()
                && state.accepted_address(member).is_none(),
            needs_ethereum: state.needs_ethereum(),
        }
    }
}

/// Explains a round for a member. Without `round`, this is the round in which it was warned, suspended or banned; for
/// other members it is the last settled one. Blocks the thread.
pub fn explain(
    cluster: &impl ReadState,
    store: &Store,
    node: NodeId,
    round: Option<RoundId>,
    outlook: &Outlook,
    mut observation: NodeObservation,
    Reader { caller, shows_addresses, shows_others, public_inputs }: Reader,
) -> Result<Explanation, ExplainError> {
    let found = cluster.read_state(|state| {
        let member = state.members.get(&node)?;
        Some((member.clone(), state.facts_of(member), state.rounds.settled))
    });
    let (member, latest, settled) = found.ok_or(ExplainError::NoMember)?;

    let no_outlook = Outlook::default();
    let outlook = if delays_misses(latest) { &no_outlook } else { outlook };
    let stored = StoredRound::read(cluster, store, (node, &member), round, settled)?;

    let (expected, now_ms) = cluster.read_state(|state| (expected_rounds(&node, &member, state), state.clock.stamp_ms));
    let with_bans = daily_presence(&store.member_presence_days(member.profile.number, &expected)?, now_ms).total;
    let outage_reader = cluster.read_state(|state| OutageReader::of_member(&node, &member, state));
    let claims = claims::read(store, node)?;
    let policies = PolicyAnswers::read(store, &stored)?;

    if let Some(round) = cluster.read_state(|state| round_to_search(&node, state)) {
        observation.earlier_checks = read_last_failure(cluster, store, &node, round)?;
    }

    let ServiceChecks { explained_checks, latest_checks, latest_grounds } =
        ServiceChecks::read(cluster, store, (&node, &member), &stored, latest, settled, shows_addresses)?;

    // The state and the outages must read as in a row, for which nobody reads history.
    let namesake = cluster.read_state(|state| state.namesake_in_place_of(&member));
    let evidence = Evidence { checks: latest_checks.as_ref(), namesake, ..Evidence::from(&observation) };
    let row = cluster.read_state(|state| Diagnosis::of(&node, &member, evidence, state));
    let outages = outages::read(&outage_reader, &row, store)?;

    let grounds = if member.hot.standing == Standing::Banned { &stored.cause_grounds } else { &latest_grounds };
    let background = cluster.read_state(|state| {
        let diagnosis = Diagnosis::of(&node, &member, Evidence { grounds: grounds.as_ref(), ..evidence }, state);
        Background::of(&member, &stored, latest, diagnosis, outlook, state)
    });
    let diagnosis = &background.diagnosis;

    let mut explanation = cluster.read_state(|state| {
        let pool = PoolPlace::of(&node, &member, shows_addresses, state);

        Explanation {
            node: node.into(),
            name: non_empty(&member.profile.name),
            round: stored.round.0,
            summary: stored.record.as_ref().map(RoundSummary::of),
            seen: stored.grounds.as_ref().map(|grounds| seen(grounds, explained_checks, state)),
            reported: policies.readings.filter(|_| caller.sees_readings(&node, public_inputs, state)),
            observation: stored.facts.map(|facts| facts.observation.into()),
            condition: stored.facts.map(|facts| facts.condition.into()),
            excuse: stored.facts.and_then(|facts| facts.excuse).map(|excuse| views::round_excuse(excuse, state)),
            recent: stored.recent.iter().map(Into::into).collect(),
            last_up_round: nonzero_round(stored.last_up),
            check_policy: policies.check,
            ban_policy: policies.ban,
            verdict: policies.verdict,
            exceptions: stored.exceptions.iter().map(Into::into).collect(),
            reward_policy: policies.reward,
            points: stored.reward.map(|reward| reward.points),
            moves: stored.moves.iter().map(|moved| views::move_view(moved, state)).collect(),
            others: stored.others.map(|others| others_view(&others, shows_others, state)),
            now: Situation {
                state: row.into(),
                warning: observation.warning().map(|warning| warning.text),
                warnings: views::node_warnings(&member, &observation, state),
                held: stored.last_held.filter(|_| is_still_held(&member, state)).map(Into::into),
                refused: observation.refusal.as_ref().and_then(|refusal| refusal.limit.clone()),
                refusal: observation.refusal.clone().map(|it| RefusalView { code: it.code.into(), reason: it.reason }),
                checks: latest_checks,
                in_pool: pool.is_in_pool,
                old_in_pool: pool.is_old,
                endpoint: pool.endpoint,
                pool_return_round: pool.return_round.map(|round| round.0),
                ..situation_of((&node, &member), latest, settled, outlook, caller, state)
            },
            reliability: views::reliability_view(state.members.get(&node).unwrap_or(&member), with_bans, state),
            ban_rounds: stored.ban_rounds,
            outages: outages.latest,
            outages_7d: outages.last_week,
            claims: claims::view(&claims, (node, &member), state),
            last_incident: stored.incident.map(Into::into),
            cause: diagnosis.cause.clone().or_else(|| diagnosis.failed_check.clone()),
            advice: Vec::new(),
            sections: Vec::new(),
            text: Vec::new(),
        }
    });

    explanation.advice = advice::all(&explanation, &background);
    explanation.sections = sentences::sections(&explanation, &background);
    explanation.text = sentences::paragraphs(&explanation.sections, &explanation.advice);
    Ok(explanation)
}

/// What the policies said about the member in the explained round.
struct PolicyAnswers {
    ban: Option<PolicyPart>,
    reward: Option<PolicyPart>,
    check: Option<PolicyPart>,
    /// The ban policy's answer; `None` if the policy did not see the member, or failed.
    verdict: Option<VerdictView>,
    readings: Option<PolicyReadings>,
}

impl PolicyAnswers {
    fn read(store: &Store, stored: &StoredRound) -> Result<Self, StoreError> {
        // In a suspect round, the ban policy sees only the members that answered.
        let is_suspect = stored.record.as_ref().is_some_and(|record| record.guard_result.is_suspect());
        let seen_by_policy = stored.grounds.as_ref().filter(|grounds| !is_suspect || grounds.presence == Presence::Up);
        let verdict = seen_by_policy.and_then(|grounds| grounds.verdict);

        let ban_reason = stored.grounds.as_ref().map(|_| verdict.map_or(0, |verdict| verdict.reason));
        let ban = policy_part(store, stored, Slot::Ban, ban_reason)?;
        let reward = policy_part(store, stored, Slot::Reward, stored.reward.map(|reward| reward.reason))?;
        let check = policy_part(store, stored, Slot::Check, Some(0))?;

        // The answer of a policy that has a fault is stored, but had no effect.
        let had_effect = ban.as_ref().is_some_and(|part| part.fault.is_none());
        let verdict = verdict.filter(|_| had_effect).map(|verdict| VerdictView {
            standing: verdict.standing.into(),
            strikes: verdict.strikes,
            rounds: Some(verdict.rounds).filter(|rounds| *rounds > 0 && verdict.standing.is_excluded()),
        });
        Ok(Self { ban, reward, check, verdict, readings: policy_readings(store, stored)? })
    }
}

/// The member's readings that the reward or the ban policy has requested in the explained round.
fn policy_readings(store: &Store, stored: &StoredRound) -> Result<Option<PolicyReadings>, StoreError> {
    // A round whose settlement is deleted has no sightings.
    let Some(grounds) = stored.grounds.as_ref().filter(|grounds| !grounds.sightings.is_empty()) else {
        return Ok(None);
    };

    let mut names = Vec::new();
    for policy in Slot::OF_ROUNDS.into_iter().filter_map(|slot| stored.policy(slot)) {
        if let Some(row) = store.past_policy(policy)? {
            names.extend(row.description.readings());
        }
    }
    Ok(PolicyReadings::of(names, grounds.readings.as_ref()))
}

/// The checks of the member's service in the explained round and in the last settled one.
struct ServiceChecks {
    explained_checks: Option<MemberChecks>,
    /// The spot check if the member has one, or else the checks of the last settled round.
    latest_checks: Option<MemberChecks>,
    /// The member's part of the last settled round; `None` if it is missing or would add nothing.
    latest_grounds: Option<Grounds>,
}

impl ServiceChecks {
    fn read(
        cluster: &impl ReadState,
        store: &Store,
        (node, member): (&NodeId, &Member),
        stored: &StoredRound,
        latest: RoundFacts,
        settled: RoundId,
        shows_addresses: bool,
    ) -> Result<Self, StoreError> {
        let explained_checks = member_checks(cluster, store, stored.round, stored.grounds.as_ref(), shows_addresses)?;
        let latest_grounds = if stored.round == settled {
            stored.grounds.clone()
        } else {
            read_latest(cluster, store, member, latest, settled)?
        };
        let latest_checks = match cluster.read_state(|state| views::spot_checks(node, state)) {
            Some(spot) => Some(spot),
            None => member_checks(cluster, store, settled, latest_grounds.as_ref(), shows_addresses)?,
        };
        Ok(Self { explained_checks, latest_checks, latest_grounds })
    }
}

/// A member's place in the pool, as far as the reader may see it.
struct PoolPlace {
    /// `None` if checks are off.
    is_in_pool: Option<bool>,
    is_old: bool,
    endpoint: Option<String>,
    /// Set only while the member is outside the pool.
    return_round: Option<RoundId>,
}

impl PoolPlace {
    fn of(node: &NodeId, member: &Member, shows_addresses: bool, state: &State) -> Self {
        let entry = state.pool_entry(node);
        let is_in_pool = (state.check_mode() != CheckMode::Off).then_some(entry.is_some());

        let shows_endpoint = member.is_listed() || is_in_pool.is_some_and(|is_in_pool| is_in_pool || shows_addresses);
        let endpoint = member.profile.endpoint().filter(|_| shows_endpoint);

        Self {
            is_in_pool,
            is_old: entry.is_some_and(|entry| entry.is_old),
            endpoint: endpoint.map(|endpoint| endpoint.to_string()),
            return_round: state.pool_return_round(member).filter(|_| is_in_pool == Some(false)),
        }
    }
}

fn others_view(others: &Others, shows_others: bool, state: &State) -> OthersHit {
    OthersHit {
        warned: others.hits.warned,
        suspended: others.hits.suspended,
        banned: others.hits.banned,
        moves: others.named.iter().filter(|_| shows_others).map(|moved| views::move_view(moved, state)).collect(),
    }
}

fn has_later_namesake(member: &Member, state: &State) -> bool {
    let mut namesakes = state.named(&member.profile.name).filter_map(|node| state.members.get(node));
    namesakes.any(|other| other.profile.joined >= member.hot.last_up && other.profile.number > member.profile.number)
}

/// Whether the member's excuse keeps its next rounds from being misses, in a way that an [`Outlook`] does not foresee.
///
/// An outlook foresees suspect rounds and maintenance, and the excuse `Leaving` covers only its own round. A failed
/// check is the exception: it can stay excused after a suspect round.
fn delays_misses(latest: RoundFacts) -> bool {
    let Some(excuse) = latest.excuse else { return false };
    latest.observation == Observation::FailedCheck
        || !matches!(excuse.kind, ExcuseKind::SuspectRound | ExcuseKind::Maintenance | ExcuseKind::Leaving)
}

/// A member's part of the last settled round; `None` if it would add nothing to the facts.
fn read_latest(
    cluster: &impl ReadState,
    store: &Store,
    member: &Member,
    latest: RoundFacts,
    settled: RoundId,
) -> Result<Option<Grounds>, StoreError> {
    // The settlement of a large cluster takes long to read.
    let has_fault = CauseKind::of_observation(latest.observation).is_some();
    if !has_fault && cluster.read_state(State::check_mode) == CheckMode::Off {
        return Ok(None);
    }
    read_member_grounds(cluster, store, member, settled)
}

/// Describes the policy of a slot, with the text of the code `reason`. `None` without a policy or without a code.
fn policy_part(
    store: &Store,
    stored: &StoredRound,
    slot: Slot,
    reason: Option<u16>,
) -> Result<Option<PolicyPart>, StoreError> {
    let Some((digest, reason)) = stored.policy(slot).zip(reason) else { return Ok(None) };
    let part = stored.record.as_ref().and_then(|record| record.slot_record(slot));
    let row = store.past_policy(digest)?;
    let description = row.as_ref().map(|row| &row.description);
    let fault = part.and_then(|part| part.fault.as_ref());

    Ok(Some(PolicyPart {
        policy: digest.into(),
        name: description.and_then(|description| non_empty(&description.name)),
        version: description.and_then(|description| non_empty(&description.version)),
        config: row.as_ref().and_then(|row| serde_json::from_str(&row.config).ok()),
        reason: description
            .filter(|_| fault.is_none())
            .and_then(|description| non_empty(description.reason_text(reason))),
        fault: fault.map(|fault| FaultView { kind: fault.kind.into(), message: fault.message.clone() }),
    }))
}

/// The checks in a member's part of a round, with the texts of the component that was active then.
fn member_checks(
    cluster: &impl ReadState,
    store: &Store,
    round: RoundId,
    grounds: Option<&Grounds>,
    shows_addresses: bool,
) -> Result<Option<MemberChecks>, StoreError> {
    let Some(Grounds { checks: Some(checks), sightings, .. }) = grounds else { return Ok(None) };

    let reasons = reasons_of(store, checks.policy)?;
    let mut view = cluster.read_state(|state| {
        let round = (round, checks.mode, checks.is_excused);
        MemberChecks::of(round, &checks.results, |seat| observer_name(sightings, seat, state), &reasons)
    });

    // The record of a ban has the texts itself, because it can outlive the component's description.
    for (check, text) in view.supers.iter_mut().zip(&checks.texts) {
        check.text = non_empty(text);
    }

    for (seat, ip) in checks.addresses.iter().flatten().filter(|_| shows_addresses) {
        if let Some(check) = view.supers.iter_mut().find(|check| check.seat == Some(seat.0)) {
            check.text = Some(text_with_address(check.text.as_deref().unwrap_or_default(), Some(*ip)));
        }
    }

    Ok(Some(view))
}

fn observer_name(sightings: &[Sighting], seat: Seat, state: &State) -> Option<String> {
    name_of(state, &sightings.iter().find(|sighting| sighting.seat == seat)?.observer?)
}

fn sighting_view(sighting: &Sighting, state: &State) -> SightingView {
    SightingView {
        seat: sighting.seat.0,
        node: sighting.observer.map(Into::into),
        name: sighting.observer.and_then(|node| name_of(state, &node)),
        result: match sighting.result {
            PingResult::Answered => "answered".into(),
            PingResult::Missed => "missed".into(),
            PingResult::NotPinged => "not_pinged".into(),
            PingResult::NoReport => "no_report".into(),
        },
        rtt_us: Some(sighting.rtt_us).filter(|us| *us > 0),
    }
}

fn seen(grounds: &Grounds, checks: Option<MemberChecks>, state: &State) -> SeenView {
    let sightings = grounds.sightings.iter().filter(|_| grounds.facts & fact::LISTED == 0);
    let facts = fact::NAMES.into_iter().enumerate().filter(|(bit, _)| grounds.facts & 1 << bit != 0);

    SeenView {
        presence: Typed::observed(grounds.presence),
        facts: facts.map(|(_, name)| name.into()).collect(),
        supers: sightings.map(|sighting| sighting_view(sighting, state)).collect(),
        checks,
    }
}

/// Whether no operator has acted on a member's held move since the last settlement.
fn is_still_held(member: &Member, state: &State) -> bool {
    state.slot(Slot::Ban).row.has_held_moves && !member.hot.is_overridden
}

/// The parts of the member's present situation that come from the state. [`explain`] fills in the empty fields.
fn situation_of(
    (node, member): (&NodeId, &Member),
    latest: RoundFacts,
    settled: RoundId,
    outlook: &Outlook,
    caller: Caller,
    state: &State,
) -> Situation {
    let hot = &member.hot;
    let until_round = if hot.standing.is_excluded() { nonzero_round(hot.until) } else { None };
    let thresholds = outlook.thresholds.iter().map(|threshold| ThresholdView {
        standing: threshold.standing.into(),
        misses: threshold.misses,
        in_ms: threshold.in_ms,
    });

    let may_object = member.may_object(state);
    let rejection = member.objection().and_then(|last| last.answer.as_ref()).filter(|answer| !answer.accepted);
    let pause_end_ms = rejection.map(|answer| answer.time_ms.saturating_add(OBJECTION_PAUSE_MS));
    let labels = state.active_number_labels().into_iter();

    Situation {
        state: StateView::default(),
        pays: state.pays_points(),
        number_labels: labels.filter_map(|key| member.label(&key).map(|value| (key, value.to_owned()))).collect(),
        round: settled.0,
        observation: latest.observation.into(),
        condition: latest.condition.into(),
        excuse: views::last_round_excuse(member, latest, state),
        last_served_ms: last_success_ms(member, state),
        standing: hot.standing.into(),
        strikes: hot.strikes,
        reason: non_empty(&member.profile.reason),
        out: hot.queue_state.is_out(),
        retired: member.retirement().is_some(),
        expelled: views::key_view(node, state).filter(|_| state.check_key(node) == Err(AdmissionError::Expelled)),
        list: ListMembership::of(member),
        owner: member.owner_key().map(Into::into),
        next_key: state.next_key(node).map(Into::into),
        payout_address: member.payout_address().map(|address| address.shown(caller.sees_payout_address(node, state))),
        paid_out: member.paid_out().0,
        former_keys: FormerKey::all_of(member),
        in_pool: None,
        old_in_pool: false,
        endpoint: None,
        pool_return_round: None,
        checks: None,
        maintenance: views::next_maintenance(member, state.clock.stamp_ms, state),
        objection: member.objection().map(|objection| objection.status().into()),
        may_object,
        may_object_ms: pause_end_ms
            .filter(|ms| !may_object && *ms > state.clock.stamp_ms && member.retirement().is_none()),
        until_round,
        until_ms: until_round.filter(|_| hot.until > settled).map(|_| state.round_end_ms(hot.until)),
        probation_left: (hot.standing == Standing::Probation).then_some(hot.probation_left),
        suspect_rounds: state.rounds.suspect_rounds,
        held: None,
        warning: None,
        warnings: Vec::new(),
        refused: None,
        refusal: None,
        thresholds: thresholds.collect(),
        rounds_ahead: outlook.rounds,
        held_ahead: outlook.lasting_hold().map(Into::into),
        suspect_ahead: outlook.ends_suspect,
    }
}
