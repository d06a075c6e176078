//! Limits on what a policy may decide, so that a bad policy does little damage. See `protocol.md#guardrails`.
//!
//! - An answer is a *fault* if it has the wrong shape, changes too much memory or gives too many points. The slot's
//!   decision is neutral then.
//! - Single numbers beyond a limit are *clamped*.
//! - Bans over the limit of a round are *deferred*: the member is suspended, and judged again in the next round.
//! - Suspensions and bans over the limit of the last `moves_rounds` rounds are *held* for an operator. See
//!   [`hold`](super::hold).
//!
//! Deferred bans and held moves are no faults. Otherwise an outage of a data centre would make a good policy fail.

use std::borrow::Cow;

use crate::model::policies::memory::inflate_delta;
use crate::model::policies::{Description, Fault, FaultKind, interface};
use crate::rules::policies::limits::{check_delta, check_points, moves_limit};
use crate::{BanColumns, BasisPoints, Mode, RewardColumns, RoundId, Settings};

/// Checks a ban policy's columns in a settlement. Returns the change of memory, one row per member.
pub(crate) fn check_ban<'a>(
    columns: &'a BanColumns,
    population: usize,
    description: &Description,
    settings: &Settings,
    mode: Mode,
) -> Result<Cow<'a, [u8]>, Fault> {
    interface::check_lengths(
        &[
            ("strikes", columns.strikes.len()),
            ("standing", columns.standing.len()),
            ("until", columns.until.len()),
            ("reasons", columns.reasons.len()),
        ],
        population,
    )?;
    interface::check_standing_codes(&columns.standing)?;
    interface::check_reason_codes(&columns.reasons, description)?;
    memory_change(&columns.delta, population, description, settings, mode)
}

/// Checks a reward policy's columns in a settlement. Returns the change of memory, one row per member.
pub(crate) fn check_reward<'a>(
    columns: &'a RewardColumns,
    population: usize,
    members_for_points: usize,
    description: &Description,
    settings: &Settings,
    mode: Mode,
) -> Result<Cow<'a, [u8]>, Fault> {
    interface::check_lengths(&[("points", columns.points.len()), ("reasons", columns.reasons.len())], population)?;
    interface::check_reason_codes(&columns.reasons, description)?;
    check_points(&columns.points, members_for_points, settings)?;
    memory_change(&columns.delta, population, description, settings, mode)
}

fn memory_change<'a>(
    delta: &'a [u8],
    population: usize,
    description: &Description,
    settings: &Settings,
    mode: Mode,
) -> Result<Cow<'a, [u8]>, Fault> {
    // In a simulation the change is not deflated, and `plain_delta` has checked its size.
    if mode == Mode::Simulated {
        return Ok(Cow::Borrowed(delta));
    }

    check_delta(delta, population, settings)?;
    let size = population.saturating_mul(description.memory_bytes as usize);
    inflate_delta(delta, size)
        .map(Cow::Owned)
        .ok_or_else(|| Fault::new(FaultKind::Delta, &format!("the change of memory does not inflate to {size} bytes")))
}

/// A member that the ban policy wants to exclude: to suspend or to ban.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExclusionRequest {
    /// The last round in which it was up. Members that have been missing longest are excluded first.
    pub last_up: RoundId,
    /// Its index in the queue, which is in ascending order of key.
    pub index: usize,
    /// Whether it is to be banned.
    pub ban: bool,
    /// Whether it needs a part of the limit of the last `moves_rounds` rounds.
    pub needs_limit: bool,
}

/// The guardrails' decision on an exclusion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ruling {
    /// The exclusion takes effect.
    Allowed,
    /// The ban is over the limit of the round: the member is suspended, and judged again in the next round.
    Deferred,
    /// The exclusion is over the limit of the last `moves_rounds` rounds: the member keeps its standing until an
    /// operator accepts the move.
    Held,
}

/// Applies the guardrails to all exclusions that a policy requests in a round. `counted`: number of earlier
/// exclusions that use the limit over time; `usize::MAX` during a hold.
pub(crate) fn limit_exclusions(
    mut requests: Vec<ExclusionRequest>,
    queue_len: usize,
    counted: usize,
    settings: &Settings,
) -> Vec<(ExclusionRequest, Ruling)> {
    let mut moves_left = moves_limit(queue_len, settings).saturating_sub(counted as u64);
    let mut bans_left = BasisPoints(settings.bans_round_bp as u32).of(queue_len as u64).max(settings.bans_round_min);

    // The members that have been missing longest are the most likely to be gone, so they get the limited places.
    requests.sort_by_key(|request| (request.last_up, request.index));
    let mut ruling = |request: ExclusionRequest| {
        if request.needs_limit {
            if moves_left == 0 {
                return Ruling::Held;
            }
            moves_left -= 1;
        }

        // A ban removes the member from the queue, so bans have a second limit in each round.
        if request.ban {
            if bans_left == 0 {
                return Ruling::Deferred;
            }
            bans_left -= 1;
        }
        Ruling::Allowed
    };
    requests.into_iter().map(|request| (request, ruling(request))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::policies::{Slot, Tariff};
    use crate::rules::policies::limits::{plain_delta, tariff_fits};
    use crate::transcripts::world::{SimulatedRound, World, node, policy};
    use crate::{Answer, Command, Effects, FeatureLevel, RowWrite};

    /// Whether a round may pay these points to one member.
    fn may_pay(world: &World, points: i64) -> bool {
        let mut settle = world.settlement(&SimulatedRound::default());
        let Answer::Columns(columns) = &mut settle.reward.answer else { panic!("the policy has failed") };
        columns.points.fill(0);
        columns.points[0] = points;

        let index = crate::LogIndex(world.state.group.applied.0 + 1);
        let writes =
            world.state.clone().execute(Effects::new(index, Mode::Stored), &Command::Settle(settle.into())).writes;
        writes.iter().any(|write| matches!(write, RowWrite::Round(record) if record.issued.0 == points))
    }

    #[test]
    fn the_limit_of_points_does_not_fall_while_a_policy_is_active() {
        for (level, limit) in [(FeatureLevel(9), 2_000), (FeatureLevel::NEWEST, 3_000)] {
            let mut world = World::at_level(level, Settings::default(), &["flat"]);
            for name in ["A", "B", "C"] {
                world.apply(Command::Join(world.join(name))).reply.unwrap();
            }
            world.settle(&SimulatedRound::default());
            world.stage("all", true).reply.unwrap();

            world.state.members.for_test().queue =
                world.state.members.queue.iter().copied().filter(|key| *key != node("C")).collect();
            world.state.forget_member(node("C"), &mut Effects::default());
            assert!(may_pay(&world, limit) && !may_pay(&world, limit + 1));
            assert_eq!(world.state.call_settings().points_member * 2, limit.unsigned_abs());

            let next = world.state.policies.get(&policy("all")).unwrap().clone();
            world.state.activate_candidate(Slot::Reward, policy("all"), &next);
            assert!(may_pay(&world, 2_000) && !may_pay(&world, 2_001));
        }
    }

    fn request(at: usize, last_up: u64, ban: bool, counted: bool) -> ExclusionRequest {
        ExclusionRequest { last_up: RoundId(last_up), index: at, ban, needs_limit: !counted }
    }

    #[test]
    fn members_that_are_missing_longest_are_banned_first_and_the_others_deferred() {
        let requests = vec![
            request(0, 9, true, false),
            request(1, 7, true, false),
            request(2, 8, true, false),
            request(3, 7, true, false),
        ];
        let ruled = limit_exclusions(requests, 20, 0, &Settings::default());
        let order: Vec<_> = ruled.iter().map(|(request, ruling)| (request.index, *ruling)).collect();
        use Ruling::{Allowed, Deferred};
        assert_eq!(order, [(1, Allowed), (3, Allowed), (2, Allowed), (0, Deferred)]);
    }

    #[test]
    fn the_limit_of_bans_per_round_is_a_share_of_the_queue_with_a_minimum() {
        for (queue, bans) in [(1, 1), (10, 3), (79, 3), (80, 4), (100, 5), (119, 5), (1_000, 50)] {
            let requests = (0..queue).map(|at| request(at, 1, true, true)).collect();
            let ruled = limit_exclusions(requests, queue, 0, &Settings::default());
            let count = |expected| ruled.iter().filter(|(_, ruling)| *ruling == expected).count();
            assert_eq!((count(Ruling::Allowed), count(Ruling::Deferred)), (bans, queue - bans), "{queue} members");
        }
    }

    #[test]
    fn every_number_of_a_tariff_has_a_limit() {
        let fits = |change: &dyn Fn(&mut Tariff)| {
            let mut tariff = Tariff::default();
            change(&mut tariff);
            tariff_fits(&tariff, &Settings { tariff_max: 500, ..Settings::default() })
        };
        assert!(fits(&|_| {}));

        type Set = fn(&mut Tariff, u32);
        let numbers: [(&str, Set, u32); 4] = [
            ("overclaim_bp", |tariff, n| tariff.overclaim_bp = n, 10_000),
            ("overclaim_min", |tariff, n| tariff.overclaim_min = n, 500),
            ("record_fee", |tariff, n| tariff.record_fee = n, 500),
            ("record_fee_kib", |tariff, n| tariff.record_fee_kib = n, 500),
        ];
        for (name, set, max) in numbers {
            assert!(fits(&|tariff| set(tariff, max)), "{name}");
            assert!(!fits(&|tariff| set(tariff, max + 1)), "{name}");
        }
    }

    #[test]
    fn a_member_that_was_excluded_recently_counts_only_once_towards_the_limit() {
        let requests = vec![request(0, 1, false, true), request(1, 2, false, false), request(2, 3, false, false)];
        let rulings: Vec<_> =
            limit_exclusions(requests, 20, 4, &Settings::default()).iter().map(|(_, ruling)| *ruling).collect();
        assert_eq!(rulings, [Ruling::Allowed, Ruling::Allowed, Ruling::Held]);
    }

    #[test]
    fn a_simulation_has_the_same_limit_for_changes_of_memory() {
        let settings = Settings { delta_base_bytes: 65_536, ..Settings::default() };
        let noise: Vec<u8> = (0..2_500_u32).flat_map(|at| crate::Digest::of(&at.to_le_bytes()).0).collect();
        for (after, fits) in [(&noise[..58_254], true), (&noise[..65_535], false), (&vec![1; 80_000][..], true)] {
            let before = vec![0; after.len()];
            let real = check_delta(&crate::model::policies::memory::encode_delta(&before, after), 0, &settings);
            assert_eq!(real.is_ok(), fits);
            assert_eq!(plain_delta(&before, after, 0, &settings), real.map(|()| after.to_vec()));
        }
    }

    #[test]
    fn a_sum_that_overflows_is_a_fault_and_does_not_panic() {
        let fault = check_points(&[i64::MAX, i64::MAX, i64::MIN], 3, &Settings::default()).unwrap_err();
        assert_eq!(fault.kind, FaultKind::Points);
        check_points(&[1_000, 1_000, -5], 3, &Settings::default()).unwrap();
    }
}
