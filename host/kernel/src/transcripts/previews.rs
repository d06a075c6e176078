//! Compares dry runs and previews of settings with what then happens, along random histories. Most of them have the newest
//! feature level.
//!
//! Warnings about timeouts, checks and the resources of policies are left out. They are estimates from the last round, and
//! `apply` does not decide their outcome.

use std::collections::BTreeMap;

use test_support::seeds;

use super::random::CommandGenerator;
use super::world::{SimulatedRound, World};
use crate::base::random::Random;
use crate::model::members::{Hello, OwnerAction};
use crate::model::points::{CutOff, Payout, PayoutRequest};
use crate::model::policies::{FaultKind, Slot};
use crate::replay::preview::SettingEffect;
use crate::rules::points::payout::PayoutPlan;
use crate::{
    AuthMethod, Command, Digest, FeatureLevel, Ip, Join, NodeId, Operate, Operation, Outcome, Points, ProtocolVersion,
    Rejection, Reply, RoundId, RowWrite, SettingChange, Settings, State, testing,
};

const COMMANDS: u32 = 1_500;
/// Longer than any signed request is valid.
const TWO_DAYS_MS: u64 = 2 * 86_400_000;

/// Previews a random value of one setting and compares the effect. Returns the number of affected members.
type Comparison = fn(&World, &mut Random) -> u64;

#[test]
fn previews_and_dry_runs_agree_with_what_then_happens() {
    let comparisons: [(&str, Comparison); 6] = [
        ("forgotten nodes", compare_forgotten),
        ("shortened bans", compare_bans),
        ("versions", compare_versions),
        ("queue", compare_queue),
        ("networks", compare_networks),
        ("points", compare_points),
    ];

    let mut case_counts: BTreeMap<&str, u32> = BTreeMap::new();
    let levels = [FeatureLevel(0), FeatureLevel::FIVE].into_iter().chain([FeatureLevel::NEWEST; 4]);
    for (level, seed) in levels.zip(1..).skip(seeds(5, 0, 0)) {
        let settings = Settings { interval_ms: 3_600_000, forget_days: 5, ..Settings::default() };
        let mut world = World::at_level(level, settings, &["flat", "strikes:2,3,5,60"]);
        let mut generator = CommandGenerator(Random::new(seed));
        let mut random = Random::new(seed + 100);
        for step in 0..COMMANDS {
            let mut command = generator.command(&mut world);
            if let Command::Join(Join { ip: Ip::V6(bytes), .. }) = &mut command {
                // Several network groups in one /48.
                bytes[7] = random.below(3) as u8;
            }
            if world.state.settings.level >= FeatureLevel::SIX && random.below(16) == 0 {
                command = payout_command(&world, &mut random);
            }

            let before = world.state.clone();
            let outcome = world.apply_quickly(command.clone());
            if let Some(case) = compare_dry_run(&before, &command, &outcome).filter(|_| outcome.reply.is_ok()) {
                *case_counts.entry(case).or_default() += 1;
            }

            if step % 20 == 0 && world.state.settings.next.is_none() {
                for (case, compare) in comparisons {
                    *case_counts.entry(case).or_default() += u32::from(compare(&world, &mut random) > 0);
                }
            }
        }
    }

    // The test is meaningful only if each case had an effect.
    assert!(case_counts.len() == 15 && case_counts.values().all(|count| *count >= seeds(1, 3, 3)), "{case_counts:?}");
}

/// A command about payouts, or about the members that wait for one. The common generator has few of these, or none.
fn payout_command(world: &World, random: &mut Random) -> Command {
    let state = &world.state;
    let members: Vec<NodeId> = state.members.iter().map(|(node, _)| *node).collect();
    let operation = match random.below(6) {
        0 if !members.is_empty() => {
            let address = Some(format!("0x{}", (1 + random.below(3)).to_string().repeat(40)));
            return world
                .owner_request(members[random.index(members.len())], OwnerAction::SetPayoutAddress { address });
        }
        1 => {
            let value = ["any", "ethereum"][random.index(2)].into();
            Operation::ChangeSettings(vec![SettingChange { key: "payouts.addresses".into(), value }])
        }
        2 if !state.ledger.payouts.is_empty() => {
            let payout = state.ledger.payouts.values().nth(random.index(state.ledger.payouts.len())).unwrap();
            let rows = (0..).zip(world.stored_rows.payout_rows[&payout.number].iter().cloned());
            Operation::ReturnPayout { name: payout.name.clone(), rows: rows.filter(|_| random.below(2) == 0).collect() }
        }
        3 => Operation::RemoveAbsentMembers { days: random.below(2) },
        _ => Operation::ClosePayoutWith(Box::new(payout_request(state, random))),
    };
    testing::operate(operation, "", world.now_ms)
}

/// Terms with the digest of a preview, which is sometimes wrong, and often with a cut-off.
fn payout_request(state: &State, random: &mut Random) -> PayoutRequest {
    let mut request = PayoutRequest::new(&format!("with-{}", random.below(50)), random.below(30));
    if random.below(2) == 0 {
        let limits = state.members.values().map(|member| (member.profile.number, Points(random.below(100) as i64)));
        request.until = Some(CutOff::new(state.clock.stamp_ms, state.ledger.payouts.len() as u32, limits));
    }

    let mut request = crate::rules::points::payout::tests::previewed(state, request);
    if random.below(5) == 0 {
        request.digest = Some(Digest::of(b"another preview"));
    }
    request
}

/// Compares the dry run of a command with its outcome. Returns the name of the dry run; `None` if the command has none.
fn compare_dry_run(state: &State, command: &Command, outcome: &Outcome) -> Option<&'static str> {
    let refusal = outcome.reply.as_ref().err();
    if let Command::Join(join) = command {
        let cluster = state.group.cluster.to_string();
        let source_port = join.port;
        let hello = Hello {
            cluster,
            join: join.clone(),
            source_port,
            port_taken: false,
            busy_ms: None,
            advertises_loopback: true,
        };
        assert_eq!(state.check_hello(&hello).is_err(), refusal.is_some(), "{join:?}");
        return Some("hello");
    }
    if let Command::Owner(request) = command {
        assert_eq!(state.check_owner_request(request).err().as_ref(), refusal);
        return Some("owner's request");
    }

    let Command::Operate(Operate { operation, reason, now_ms, .. }) = command else { return None };
    if state.check_reason(reason).is_err() {
        assert!(refusal.is_some());
        return None;
    }

    if let Operation::Ban { node, rounds } = operation {
        let until = state.check_ban(&[*node], *rounds).map(|(_, until)| until);
        assert_eq!(until.as_ref().err(), refusal);
        let differs = |write: &RowWrite| matches!(write, RowWrite::Move(moved) if moved.until != until.clone().ok());
        assert!(!outcome.writes.iter().any(differs));
        Some("ban")
    } else if let Operation::Compensate(lines) | Operation::CompensateOnce { lines, .. } = operation {
        let key = if let Operation::CompensateOnce { key, .. } = operation { Some(*key) } else { None };
        let preview = state.preview_compensation(lines, key);
        let refusals: Vec<&Rejection> = preview.lines.iter().flatten().chain(&preview.refused).collect();
        assert!(refusal.map_or(refusals.is_empty(), |refusal| refusals.contains(&refusal)), "{preview:?}");
        let points = |write: &RowWrite| if let RowWrite::Line(line) = write { line.points.0 } else { 0 };
        assert!(refusal.is_some() || outcome.writes.iter().map(points).sum::<i64>() == preview.total.0);
        Some("compensation")
    } else if let Operation::ClosePayout { name, minimum } = operation
        && state.has(operation.feature())
    {
        compare_payout(state, &PayoutRequest::new(name, *minimum), outcome);
        Some("payout")
    } else if let Operation::ClosePayoutWith(request) = operation {
        compare_payout(state, request, outcome);
        Some("payout")
    } else if let Operation::ReturnPayout { name, rows } = operation {
        let plan = state.plan_return(name, rows);
        assert_eq!(plan.as_ref().err(), refusal);
        let share = plan.ok()?;
        let lines: Vec<i64> = outcome
            .writes
            .iter()
            .filter_map(|write| if let RowWrite::Line(line) = write { Some(line.points.0) } else { None })
            .collect();
        assert_eq!((share.members as usize, share.points.0), (lines.len(), lines.iter().sum()));
        if share.members > 0 { Some("return") } else { None }
    } else if let Operation::RemoveAbsentMembers { days } = operation
        && state.has(operation.feature())
    {
        let removed: Vec<NodeId> = outcome
            .writes
            .iter()
            .filter_map(|write| if let RowWrite::Profile(node, None) = write { Some(*node) } else { None })
            .collect();
        assert!(state.absent_members(*days).all(|node| removed.contains(&node)));

        // Time passes before the command applies, so more signed requests may have expired. A dry run at that time must
        // name every removal. Raising the level to 0 only advances the time.
        let mut later = state.clone();
        later.apply_next(&testing::raise_level(FeatureLevel(0), *now_ms)).reply.unwrap();
        assert_eq!(later.absent_members(*days).collect::<Vec<_>>(), removed);
        if removed.is_empty() { None } else { Some("removal") }
    } else if let Operation::ChangeSettings(changes) = operation {
        assert_eq!(state.preview_settings(changes).err().as_ref(), refusal);
        let changes_form = changes.iter().any(|change| change.key == "payouts.addresses");
        Some(if changes_form { "form of addresses" } else { "settings" })
    } else {
        None
    }
}

fn compare_payout(state: &State, request: &PayoutRequest, outcome: &Outcome) {
    let plan = state.plan_payout(request);
    assert_eq!(plan.as_ref().err(), outcome.reply.as_ref().err());
    let Ok(plan) = plan else { return };
    let Ok(Reply::Payout { payout, is_new, .. }) = &outcome.reply else { panic!("{:?}", outcome.reply) };
    assert_eq!(matches!(plan, PayoutPlan::New(..)), *is_new);
    let (PayoutPlan::New(planned, _) | PayoutPlan::Closed(planned)) = plan;
    // The summary has the digest of the rows.
    assert_eq!(Payout { index: payout.index, time_ms: payout.time_ms, ..planned }, **payout);
}

fn compare_forgotten(world: &World, random: &mut Random) -> u64 {
    let (effect, mut changed) = preview_and_change(world, "guardrails.forget_days", 1 + random.below(3));
    let mut unchanged = copy(world);
    for world in [&mut changed, &mut unchanged] {
        settle(world);
        settle(world);
    }
    assert_eq!(effect.members as usize, unchanged.state.members.len() - changed.state.members.len(), "{effect:?}");
    effect.members
}

fn compare_bans(world: &World, random: &mut Random) -> u64 {
    let (effect, mut changed) = preview_and_change(world, "guardrails.ban_rounds_max", 1 + random.below(40));
    let mut unchanged = copy(world);
    settle(&mut changed);
    settle(&mut unchanged);

    let both = changed.state.members.values().zip(unchanged.state.members.values());
    let ends: Vec<RoundId> = both.filter(|(a, b)| a.hot.until != b.hot.until).map(|(a, _)| a.hot.until).collect();
    assert_eq!(effect.members as usize, ends.len(), "{effect:?}");
    assert!(ends.iter().all(|end| effect.text.contains(&format!("in round {end}."))), "{effect:?} {ends:?}");
    effect.members
}

fn compare_versions(world: &World, _: &mut Random) -> u64 {
    let (effect, mut changed) = preview_and_change(world, Settings::ACCEPT_VERSIONS, ">=0.2, <0.3");
    while changed.state.settings.active.accept_versions == world.state.settings.active.accept_versions {
        settle(&mut changed);
    }
    let first = changed.state.rounds.settled.next();
    assert!(effect.members == 0 || effect.text.contains(&format!("from round {first} on")), "{effect:?} {first}");

    let mut unchanged = copy(world);
    let present = world.state.members.iter().filter(|(_, member)| !member.hot.queue_state.is_out());
    let excluded = present.filter(|(node, member)| {
        let version = member.profile.version;
        is_outdated(&mut changed, **node, version) && !is_outdated(&mut unchanged, **node, version)
    });
    assert_eq!(effect.members as usize, excluded.count(), "{effect:?}");
    effect.members
}

fn compare_queue(world: &World, random: &mut Random) -> u64 {
    let limit = 1 + random.below(40);
    let (effect, mut changed) = preview_and_change(world, "guardrails.members", limit);
    settle(&mut changed);
    assert_eq!(effect.members, (changed.state.members.queue.len() as u64).saturating_sub(limit), "{effect:?}");
    assert!(effect.members == 0 || is_full(&changed, Ip::V4([127, 0, 0, 1])));
    effect.members
}

fn compare_networks(world: &World, random: &mut Random) -> u64 {
    let limit = 1 + random.below(15);
    let (effect, _) = preview_and_change(world, "guardrails.group_members", limit);

    // A network has more members than a limit if it is full at the next higher limit.
    let mut higher = copy(world);
    higher.state.settings.for_test().active.group_members = limit + 1;
    higher.state.settings.for_test().active.rows_factor = 100;

    let mut known = BTreeMap::new();
    let holders = world.state.members.values().filter(|member| world.state.holds_place(member));
    let ips = holders.map(|member| member.profile.ip);
    let in_full_networks = ips.filter(|ip| *known.entry(*ip).or_insert_with(|| is_full(&higher, *ip))).count();
    assert_eq!(effect.members as usize, in_full_networks, "{effect:?}");
    effect.members
}

/// Settles a round, and compares the preview after it with the same round under the new limit.
fn compare_points(world: &World, random: &mut Random) -> u64 {
    let mut unchanged = copy(world);
    let mut limited = copy(world);
    let limit = random.below(20);
    limited.state.settings.for_test().active.points_member = limit;
    let [paid, cut] = [&mut unchanged, &mut limited].map(settle);
    let has_paid = paid.writes.iter().any(|write| matches!(write, RowWrite::Round(record) if record.issued.0 > 0));
    let state = &unchanged.state;
    if !has_paid
        || state.policies.usage.is_none()
        || state.active(Slot::Reward).is_none()
        || state.members.queue.is_empty()
    {
        return 0;
    }

    let (effect, _) = preview_and_change(&unchanged, "guardrails.points_member", limit);
    let is_unpaid = cut.writes.iter().any(|write| matches!(write, RowWrite::Round(record) if record.issued.0 == 0));
    assert_eq!(effect.members > 0, is_unpaid, "{effect:?}");
    effect.members
}

/// A world with the same state. Commands go directly to that state.
fn copy(world: &World) -> World {
    let mut copy = World::default();
    (copy.state, copy.term, copy.now_ms) = (world.state.clone(), world.term, world.state.clock.stamp_ms);
    copy
}

fn apply(world: &mut World, command: &Command) -> Outcome {
    world.state.apply_next(command)
}

/// The previewed effect of a setting, and a copy of the world in which an operator has changed it.
fn preview_and_change(world: &World, setting: &'static str, value: impl ToString) -> (SettingEffect, World) {
    let changes = vec![SettingChange { key: setting.into(), value: value.to_string() }];
    let effect = world.state.preview_settings(&changes).unwrap().into_iter().find(|effect| effect.setting == setting);
    let operation = Operation::ChangeSettings(changes);
    let mut changed = copy(world);
    let operate = Operate { by: AuthMethod::Socket, reason: String::new(), now_ms: 0, operation, author: None };
    apply(&mut changed, &Command::Operate(operate)).reply.unwrap();
    (effect.unwrap_or(SettingEffect { setting, members: 0, text: String::new(), nodes: Vec::new() }), changed)
}

/// Settles a round after all signed requests have expired. Nobody is judged, because no preview can foresee that.
fn settle(world: &mut World) -> Outcome {
    world.now_ms += TWO_DAYS_MS;
    let settle =
        world.settlement(&SimulatedRound { ban_fault: Some(FaultKind::NotPrepared), ..SimulatedRound::default() });
    let outcome = apply(world, &Command::Settle(Box::new(settle)));
    assert!(outcome.reply.is_ok(), "{:?}", outcome.reply);
    outcome
}

/// Whether a hello with this version is refused because of it.
fn is_outdated(world: &mut World, node: NodeId, version: ProtocolVersion) -> bool {
    let join = Join { version, ..testing::join(node, "member", world.now_ms) };
    matches!(apply(world, &Command::Join(join)).reply, Err(Rejection::OutdatedVersion { .. }))
}

/// Whether a new key from this address is rejected at capacity.
fn is_full(world: &World, ip: Ip) -> bool {
    let mut world = copy(world);
    world.state.members.for_test().group_joins.clear();
    let join = Join { ip, ..world.join("new") };
    matches!(apply(&mut world, &Command::Join(join)).reply, Err(Rejection::Full { .. }))
}
