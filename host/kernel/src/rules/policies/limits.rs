//! The limits on the points and the memory of a policy's answer. See `protocol.md#guardrails`.

use crate::model::policies::memory::{deflate_delta, xor};
use crate::model::policies::{Fault, FaultKind, Slot, Tariff};
use crate::{Answer, BasisPoints, Feature, Settings, Settle, State};

/// Fails if the sum of a reward policy's positive points exceeds the limit of a round. The points are not clamped,
/// because there is no fair way to cut them.
pub fn check_points(points: &[i64], members: usize, settings: &Settings) -> Result<(), Fault> {
    let given = sum_positive(points);
    let cap = points_limit(members, settings);
    if given <= cap {
        return Ok(());
    }
    let text = format!("{given} points for {members} members; guardrails.points_member allows {cap}");
    Err(Fault::new(FaultKind::Points, &text))
}

pub(crate) fn points_limit(population: usize, settings: &Settings) -> i128 {
    i128::from(settings.points_member) * population as i128
}

pub(crate) fn sum_positive(points: &[i64]) -> i128 {
    points.iter().filter(|points| **points > 0).map(|points| i128::from(*points)).sum()
}

/// Fails if a policy's change of memory is too large for the log.
pub fn check_delta(delta: &[u8], population: usize, settings: &Settings) -> Result<(), Fault> {
    let cap = delta_limit(population, settings);
    if delta.len() as u64 <= cap {
        return Ok(());
    }
    Err(Fault::new(
        FaultKind::Delta,
        &format!("the change of memory has {} bytes, at most {cap} are taken", delta.len()),
    ))
}

const fn delta_limit(population: usize, settings: &Settings) -> u64 {
    settings.delta_base_bytes.saturating_add(settings.delta_member_bytes.saturating_mul(population as u64))
}

/// The change of memory for a simulation: the XOR, not deflated. It fails if [`check_delta`] would.
pub(crate) fn plain_delta(
    before: &[u8],
    after: &[u8],
    population: usize,
    settings: &Settings,
) -> Result<Vec<u8>, Fault> {
    let xor = xor(before, after);
    // Deflating adds far less than an eighth, so only a change that may exceed the limit must be deflated.
    let may_exceed_limit = (xor.len() + xor.len() / 8) as u64 > delta_limit(population, settings);
    if may_exceed_limit && before != after {
        check_delta(&deflate_delta(&xor), population, settings)?;
    }
    Ok(xor)
}

/// The highest value that each limit has had since a policy became active. Contains only limits that have been above
/// their defaults; `None` if there are none. `before`: the values so far.
pub(crate) fn raised_limits(before: Option<&[(String, u64)]>, settings: &Settings) -> Option<Vec<(String, u64)>> {
    let mut raised = Vec::new();
    for (_, name) in Settings::limit_keys() {
        let Some(now) = settings.number(name) else { continue };
        let highest = now.max(highest_limit(name, before));
        if highest > highest_limit(name, None) {
            raised.push((name.into(), highest));
        }
    }
    if raised.is_empty() { None } else { Some(raised) }
}

/// The highest value that a limit has had since the policy became active, or its default if that is higher.
pub(crate) fn highest_limit(name: &str, raised: Option<&[(String, u64)]>) -> u64 {
    let default = match Settings::KEYS.iter().find(|key| key.name == name) {
        Some(key) => key.default,
        None => 0,
    };
    match raised.unwrap_or_default().iter().find(|(key, _)| key == name) {
        Some((_, highest)) => default.max(*highest),
        None => default,
    }
}

impl State {
    /// The number by which `guardrails.points_member` is multiplied, in a round with `queued` members. It does not fall
    /// while a reward policy is active. Otherwise an owner who leaves could make a policy with a fixed pool fail.
    pub(crate) fn members_for_points(&self, queued: usize) -> usize {
        if !self.has(Feature::SteadyShares) {
            return queued;
        }
        let earlier = self.policies.usage.and_then(|usage| usage.most_members).unwrap_or(0);
        self.members.len().max(earlier as usize)
    }

    /// The settings for a call of a policy, whose check knows only the queue. The limit of points is spread over the
    /// queue and rounded up; `apply` enforces the exact limit.
    pub fn call_settings(&self) -> Settings {
        let mut settings = self.settings.active.clone();
        let queued = self.members.queue.len();
        if queued > 0 {
            let limit = settings.points_member.saturating_mul(self.members_for_points(queued) as u64);
            settings.points_member = limit.div_ceil(queued as u64);
        }
        settings
    }

    /// The setting that makes a policy fail, if an operator lowered it below an earlier value. The policy is not to
    /// blame then, and decides again once the limit is raised.
    pub(crate) fn lowered_limit(&self, slot: Slot, fault: FaultKind) -> Option<&'static str> {
        if !self.has(Feature::LoweredLimits) {
            return None;
        }

        let raised = self.slot(slot).row.raised_limits.as_deref();
        let is_stricter =
            |name: &str| self.settings.active.number(name).is_some_and(|now| now < highest_limit(name, raised));
        let name = fault.limits().find(|name| is_stricter(name))?;

        // The requested points are known, so a policy that also exceeds the earlier limit is still to blame.
        if fault == FaultKind::Points
            && let Some(needed) = self.policies.usage
            && let members = self.members_for_points(needed.members as usize)
            && needed.points > highest_limit(name, raised).saturating_mul(members as u64)
        {
            return None;
        }
        Some(name)
    }

    /// Stores the resources that the policies needed. Skips a policy that returned no answer, and a reward policy that
    /// asked for no points.
    pub(crate) fn store_policy_usage(&mut self, settle: &Settle) {
        if !self.has(Feature::PolicyUsage) {
            return;
        }

        let names_payer = self.has(Feature::PayingPolicy);
        let usage = self.policies.usage_mut();
        if let Answer::Columns(columns) = &settle.reward.answer
            && let points @ 1.. = sum_positive(&columns.points)
        {
            usage.members = columns.points.len() as u32;
            usage.points = u64::try_from(points).unwrap_or(u64::MAX);
            usage.reward_fuel = settle.reward.fuel;
            usage.paying_policy = settle.reward.policy.filter(|_| names_payer);
        }
        if let Answer::Columns(_) = &settle.ban.answer {
            usage.ban_fuel = settle.ban.fuel;
        }
    }

    pub(crate) fn note_most_members(&mut self, members: usize) {
        if self.has(Feature::SteadyShares) {
            self.policies.usage_mut().most_members = Some(members as u32);
        }
    }

    /// Stores for each active policy the highest limits that have applied to it. Called when settings change.
    pub(crate) fn note_raised_limits(&mut self) {
        if !self.has(Feature::LoweredLimits) {
            return;
        }

        for slot in Slot::OF_ROUNDS {
            let raised = raised_limits(self.slot(slot).row.raised_limits.as_deref(), &self.settings.active);
            self.policies.row_mut(slot).raised_limits = raised;
        }
    }
}

/// Whether penalty and fees are within their limits.
pub(crate) const fn tariff_fits(tariff: &Tariff, settings: &Settings) -> bool {
    let max = settings.tariff_max;
    tariff.overclaim_bp <= BasisPoints::WHOLE
        && tariff.overclaim_min as u64 <= max
        && tariff.record_fee as u64 <= max
        && tariff.record_fee_kib as u64 <= max
}

/// Most members that a policy may suspend or ban within `moves_rounds`.
pub(crate) fn moves_limit(queue_len: usize, settings: &Settings) -> u64 {
    BasisPoints(settings.moves_bp as u32).of(queue_len as u64).max(settings.moves_min)
}
