use super::*;
use crate::Points;
use crate::model::members::readings::MISSING;
use crate::model::policies::interface::flag;
use crate::model::policies::{Policy, Slot};
use crate::model::rounds::{Presence, cause};
use crate::testing::NativePolicy;
use crate::transcripts::world::{SimulatedRound, World, node, policy};

const ROUND_MS: u64 = 10_000;
const REWARD: &str = "flat:10";
/// Bans for two rounds at the first miss.
const STRICT: &str = "strikes:1,1,1,2";
/// Suspends at the first miss, and never bans.
const MILD: &str = "strikes:1,1,99,2";

fn row(name: &str) -> PolicyRow {
    World::create(Settings::default(), &[name]).state.policies[&policy(name)].clone()
}

/// Takes a step. Returns the number of members that asked to return.
fn advance(run: &mut Run, step: &Step, ban: &str) -> usize {
    let ban = NativePolicy::parse(ban);
    let reward = NativePolicy::parse(REWARD);
    let mut requests = 0;
    run.advance(step, &mut |inputs| {
        let flags = inputs.inputs(Slot::Reward).unwrap().members.flags;
        requests = flags.iter().filter(|flags| *flags & flag::ASKED_TO_RETURN != 0).count();
        inputs.run(Some(&ban as &dyn Policy), Some(&reward), "native").0
    });
    requests
}

/// The scores with and without the guard.
fn run_steps(mut run: Run, steps: &[Step], ban: &str) -> (Score, Score) {
    let mut unguarded = None;
    for step in steps {
        unguarded = unguarded.or_else(|| run.fork_without_guard(step));
        for run in unguarded.iter_mut().chain([&mut run]) {
            advance(run, step, ban);
        }
    }
    (run.score.clone(), unguarded.unwrap_or(run).score)
}

/// Runs a trace with one text for each node, and one letter for each round.
fn run_trace(nodes: &[&str], rules: Rules) -> (Score, Score) {
    run_trace_with(STRICT, nodes, rules)
}

fn run_trace_with(ban: &str, nodes: &[&str], rules: Rules) -> (Score, Score) {
    let presence = |letter| match letter {
        b'+' => Presence::Up,
        b'-' => Presence::Down,
        _ => Presence::Unknown,
    };
    let round = |at: usize| TraceRound {
        changes: (0..).zip(nodes.iter().map(|node| presence(node.as_bytes()[at]))).collect(),
        ..TraceRound::default()
    };

    let names = vec![String::new(); nodes.len()];
    let rounds = nodes[0].len();
    let trace = Trace { names, start_ms: ROUND_MS, interval_ms: ROUND_MS, ..Trace::default() };
    let settings = trace.settings();
    let score = Score::new(rounds as u64, 2 * ROUND_MS);
    let policies = [(policy(ban), &row(ban)), (policy(REWARD), &row(REWARD))];

    let steps: Vec<Step> =
        (1..=rounds).map(|at| Step::TraceRound { following: (at < rounds).then(|| round(at)) }).collect();
    run_steps(Run::on_trace((&trace, &round(0)), settings, &policies, rules, score), &steps, ban)
}

#[test]
fn a_traced_node_reports_its_last_values_while_it_is_up() {
    let temp = |millionths| ReportedValue::Reading("temp".into(), millionths);
    let round = |changes: &[(u32, Presence)], values| TraceRound { changes: changes.into(), is_unknown: false, values };
    let first = round(&[(0, Presence::Up), (1, Presence::Up)], vec![(0, temp(-7)), (1, ReportedValue::Data(u64::MAX))]);
    let following = [
        Some(round(&[(1, Presence::Down)], vec![(1, temp(5))])),
        Some(round(&[(1, Presence::Up)], vec![(0, temp(MISSING))])),
        None,
    ];

    let reading_names = "temp".parse().unwrap();
    let trace = Trace { names: vec![String::new(); 2], start_ms: ROUND_MS, interval_ms: ROUND_MS, reading_names };
    let mut reward = row(REWARD);
    reward.description.extra = vec!["reading.temp".into()];
    let policies = [(policy(REWARD), &reward)];
    let mut run =
        Run::on_trace((&trace, &first), trace.settings(), &policies, Rules::default(), Score::new(3, ROUND_MS));

    let mut seen = Vec::new();
    for following in following {
        run.advance(&Step::TraceRound { following }, &mut |inputs| {
            let members = inputs.inputs(Slot::Reward).unwrap().members;
            seen.push((members.extra[0].values.clone(), members.data));
            inputs.run(None, Some(&NativePolicy::parse(REWARD)), "native").0
        });
    }
    assert_eq!(
        seen,
        [
            (vec![-7, MISSING], vec![0, u64::MAX]),
            (vec![-7, MISSING], vec![0, 0]),
            (vec![MISSING, 5], vec![0, u64::MAX])
        ]
    );
}

#[test]
fn bans_are_sorted_by_what_the_member_did_afterwards() {
    let nodes = ["+-++++++", "++---+++", "+++-----", "+++++++-", "+??+++++", "----++++"];
    let (score, _) = run_trace(&nodes, Rules::default());
    let bans = score.total().bans;
    assert_eq!((bans, bans.unknown()), (Exclusions { total: 4, back_soon: 1, back_later: 1, never_back: 1 }, 1));

    // The first node is banned through round 4, joins in round 5, and is pinged from round 6 on.
    let points: Vec<i64> = score.members().map(|(_, member)| member.points.0).collect();
    assert_eq!(points, [40, 40, 30, 70, 60, 40]);
    let (_, first) = score.members().next().unwrap();
    assert_eq!((first.excluded_ms, first.excluded_up_ms), (3 * ROUND_MS, 2 * ROUND_MS));
    assert_eq!(score.samples.last().unwrap().points, Points(280));
}

#[test]
fn guard_and_guardrails_apply_to_a_trace() {
    let (guarded, unguarded) = run_trace(&["+-+"; 10], Rules::default());
    assert_eq!((guarded.suspect_rounds, guarded.total().bans.total), (1, 0));
    assert_eq!((unguarded.suspect_rounds, unguarded.samples[1].excluded), (0, 5));
    assert!(unguarded.held_rounds > 0 && unguarded.deferred_rounds > 0);
}

#[test]
fn a_lasting_loss_counts_only_after_an_operator_accepts_it() {
    let nodes = ["+-----------"; 10];
    let (alone, _) = run_trace(&nodes, Rules::default());
    assert_eq!((alone.longest_suspect_run, alone.total().bans.total), (11, 0));
    let (accepted, _) = run_trace(&nodes, Rules { accepts: true, ..Rules::default() });
    assert_eq!((accepted.suspect_rounds, accepted.total().bans.total), (3, 10));
}

/// A history in which A misses the first round, and B the second one, which is suspect.
fn history(ban: &str) -> (State, Vec<Step>) {
    history_with(ban, "B")
}

fn history_with(ban: &str, down_in_suspect_round: &str) -> (State, Vec<Step>) {
    let mut world = World::create(Settings::default(), &[REWARD, ban]);
    for name in ["A", "B", "C"] {
        world.apply(Command::Join(world.join(name)));
    }
    world.settle(&SimulatedRound::default());

    let start = world.state.clone();
    let mut recording = Recording::new(start.clone());
    let steps =
        [(Some("A"), 0), (Some(down_in_suspect_round), cause::LAG), (None, 0), (None, 0)].map(|(down, causes)| {
            world.now_ms += ROUND_MS;
            let round =
                SimulatedRound { down: down.map(node).into_iter().collect(), causes, ..SimulatedRound::default() };
            let command = Command::Settle(Box::new(world.settlement(&round)));
            world.apply(command.clone());
            recording.replay(world.state.group.applied, command)
        });
    (start, steps.into())
}

fn on_history(start: State, ban: &str) -> Run {
    Run::on_history(start, (policy(ban), &row(ban)), &Settings::default(), Rules::default(), Score::new(4, ROUND_MS))
}

#[test]
fn the_active_policy_scores_as_it_did_in_reality() {
    let (start, steps) = history(STRICT);
    let recorded = run_steps(Run::recorded(start.clone(), Score::new(4, ROUND_MS)), &steps, STRICT);
    assert_eq!((recorded.0.total().bans.total, recorded.1.total().bans.total), (1, 2));
    assert_eq!(run_steps(on_history(start, STRICT), &steps, STRICT), recorded);
}

#[test]
fn time_in_a_real_ban_is_unknown() {
    let (start, steps) = history(STRICT);
    let total = run_steps(on_history(start, MILD), &steps, MILD).0.total();
    assert_eq!((total.unseen_ms, total.suspensions.total, total.suspensions.unknown()), (3 * ROUND_MS, 1, 1));
    assert_eq!((total.excluded_ms, total.unseen_suspended_ms), (ROUND_MS, 3 * ROUND_MS), "only the miss was seen");
}

#[test]
fn a_gap_in_a_trace_does_not_prolong_a_suspension() {
    let (score, _) = run_trace_with(MILD, &["+-???++", "+++++++", "+++++++"], Rules::default());
    let total = score.total();
    assert_eq!((total.excluded_ms, total.unseen_suspended_ms, total.unseen_ms), (ROUND_MS, 3 * ROUND_MS, 0));
    assert!(total.is_exclusion_partly_unknown());
}

#[test]
fn a_member_that_is_suspended_only_in_the_run_asks_to_return() {
    // An answer in the suspect round would already end the suspension.
    let (start, steps) = history_with("lenient", "A");
    let mut run = on_history(start, MILD);
    assert_eq!(steps.iter().map(|step| advance(&mut run, step, MILD)).collect::<Vec<_>>(), [0, 0, 1, 0]);
}
