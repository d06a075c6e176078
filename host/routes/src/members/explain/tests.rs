//! Compares explanations and early warnings with what a cluster did, over random histories. The expected values come
//! from the states before and after each round, and never from the recorded exceptions.

use std::collections::{BTreeMap, BTreeSet};

use kernel::base::format::format_duration;
use kernel::base::random::Random;
use kernel::model::members::{OwnerAction, QueueState};
use kernel::model::rounds::cause;
use kernel::replay::outlook::Projection;
use kernel::{Answer, Command, Leave, Operation, Settings, Settle};
use store::Disk;
use supernode::early_warnings::EarlyWarnings;
use supernode::test_cluster::TestCluster;
use views::NodeObservation;

use super::*;

const ROUNDS: u32 = 50;
/// Number of rounds for which outlooks are compared.
const AHEAD: u32 = 8;

/// A random history, and the sentences that it has led to.
struct Run {
    seed: u64,
    random: Random,
    cluster: TestCluster,
    store: Store,
    /// Each checked phrase, with whether it was expected.
    cases: BTreeSet<(&'static str, bool)>,
    standings: BTreeMap<NodeId, Vec<Standing>>,
}

/// What becomes of a member if nothing changes.
#[derive(Debug, Default)]
struct Future {
    /// Each worse standing, with the number of rounds until then.
    steps: Vec<(Standing, u32)>,
    was_held: bool,
    /// The first suspect round, which ends the future.
    suspect: Option<RoundId>,
}

fn objection() -> OwnerAction {
    OwnerAction::Object { reason: "it was up".into() }
}

impl Run {
    fn new(seed: u64) -> Self {
        let moves_rounds = if seed % 4 < 2 { 360 } else { 6 };
        let settings =
            Settings { bans_round_min: 1, moves_min: 3, moves_rounds, probation_rounds: 3, ..Settings::default() };
        // In a very small cluster, one missing member can make a round suspect.
        let mut cluster = TestCluster::new(settings, if seed % 10 < 8 { 12 } else { 2 });
        (cluster.policy.ban_rounds, cluster.policy.is_unusual) = (4, seed % 2 == 1);
        let store = Store::open(&Disk::memory(), u64::MAX).unwrap();
        Self { seed, random: Random::new(seed), cluster, store, cases: BTreeSet::new(), standings: BTreeMap::new() }
    }

    /// Lets nodes fail and return, and owners and operators act.
    fn disturb(&mut self) {
        let cluster = &mut self.cluster;
        let random = &mut self.random;
        let nodes = cluster.nodes.clone();
        let node = nodes[random.index(nodes.len())];

        cluster.down.retain(|_| random.below(9) > 0);
        for node in nodes.iter().copied() {
            if cluster.state.members[&node].hot.queue_state.is_out() && !cluster.down.contains(&node) {
                cluster.join(node);
            }
        }

        let maintenance = OwnerAction::DeclareMaintenance { start_ms: None, duration_ms: 25_000 };
        let _may_be_rejected = match random.below(40) {
            0..5 => {
                cluster.down.extend((0..3).map(|_| nodes[random.index(nodes.len())]));
                true
            }
            5 => {
                cluster.down.extend(nodes.iter().take(7));
                true
            }
            6..10 => cluster.ask_as_owner(cluster.down.first().copied().unwrap_or(node), maintenance),
            10..12 => cluster.apply(Command::Leave(Leave { node, now_ms: 0 })).is_some(),
            20..22 => cluster.apply(Command::Leave(Leave { node, now_ms: 0 })).is_some() && cluster.join(node),
            22..26 => cluster.ask_as_owner(cluster.down.first().copied().unwrap_or(node), objection()),
            12 => cluster.ask_as_owner(node, OwnerAction::Retire { reason: String::new() }),
            13 => cluster.operate(Operation::Ban { node, rounds: 2 }),
            14 => cluster.operate(Operation::LiftNodes(vec![node])),
            15..17 => cluster.operate(Operation::AcceptMoves(Slot::Ban)),
            17..20 => cluster.operate(Operation::AcceptRound),
            _ => true,
        };
    }

    fn round(&mut self) {
        self.disturb();
        self.note_standings();
        let before = self.cluster.state.clone();
        let settle = self.cluster.settle(if self.random.below(12) == 0 { cause::LAG } else { 0 });
        self.note_standings();

        let (entries, outcomes): (Vec<_>, Vec<_>) = self.cluster.log.drain(..).unzip();
        let writes: Vec<_> = outcomes.into_iter().flat_map(|outcome| outcome.writes).collect();
        self.store.commit(&entries, &writes).unwrap();

        let warnings = self.cluster.warnings(AHEAD);
        let sample = self.random.index(before.members.queue.len());
        for (at, node) in before.members.queue.iter().enumerate() {
            let is_ordinary = |state: &State| {
                let hot = &state.members[node].hot;
                (hot.standing, hot.presence, hot.queue_state) == (Standing::Good, Presence::Up, QueueState::Queued)
            };
            if at == sample || !is_ordinary(&before) || !is_ordinary(&self.cluster.state) {
                let explanation = self.explain(node, &warnings);
                let text = self.text(&explanation);
                self.check_opening(&text, node);
                self.check_advice(&text, &explanation, node);
                self.check_incident(&text, &explanation, node);
                self.check_standing(&text, &before, &settle, at);
                self.check_points(&text, &before, &settle, at);
                self.check_others(&text, &before, node);
                self.check_future(&text, explanation.now.warning.as_deref().unwrap_or_default(), node);

                let is_excluded = self.cluster.state.members[node].hot.standing.is_excluded();
                let is_taken = is_excluded && self.cluster.clone().ask_as_owner(*node, objection());
                assert!(is_taken || !text.contains("To object"), "{text}");
            }
        }
    }

    /// Explains the last round.
    fn explain(&self, node: &NodeId, warnings: &EarlyWarnings) -> Explanation {
        let state = &self.cluster.state;
        let mut rounds = 1..AHEAD;
        let projection = Projection::gather(state, |other, _| other == node);
        let outlooks = projection.map(|projection| projection.run(&self.cluster.policy, || rounds.next().is_some()));
        let outlook = outlooks.and_then(|mut outlooks| outlooks.remove(node)).unwrap_or_default();

        let observation = NodeObservation { warnings: warnings.all_of(state, node), ..NodeObservation::default() };
        explain(
            state,
            &self.store,
            *node,
            Some(state.rounds.settled),
            &outlook,
            observation,
            Reader { caller: Caller::default(), shows_addresses: true, shows_others: true, public_inputs: false },
        )
        .unwrap()
    }

    /// The sentences, after a line that identifies the case.
    fn text(&self, explanation: &Explanation) -> String {
        let sentences: Vec<String> =
            explanation.text.iter().flat_map(|paragraph| paragraph.sentences.clone()).collect();
        format!("seed {}, round {}\n{}", self.seed, explanation.round, sentences.join("\n"))
    }

    /// The first line says what happened, with or without a strike.
    fn check_opening(&mut self, text: &str, node: &NodeId) {
        let hot = self.cluster.state.members[node].hot.clone();
        let first = text.lines().nth(1).unwrap();
        if hot.queue_state.is_queued() {
            self.expect(first, "served in round", hot.presence == Presence::Up);
            assert!(hot.presence == Presence::Up || first.contains("last up at") || first.contains("never been up"));
        }
    }

    fn check_advice(&mut self, text: &str, explanation: &Explanation, node: &NodeId) {
        let state = self.cluster.state.clone();
        let member = &state.members[node];
        let has = |causes: &[&str]| explanation.advice.iter().any(|advice| causes.contains(&advice.cause.as_str()));

        let repairs = ["no_connection", "no_answer", "maintenance"];
        let others = ["left", "policy", "operator", "recovering", "banned", "probation", "retired"];
        assert!(member.hot.standing == Standing::Good || has(&repairs) || has(&others), "no advice in {text}");

        let is_active = member.retirement().is_none();
        assert!(has(&repairs) || !is_active || !state.is_missing(member), "no repair in {text}");
        assert!(!has(&repairs) || !member.has_answered(), "a repair for a node that is up in {text}");

        self.expect(text, "On probation, the ban policy", is_active && member.hot.standing == Standing::Probation);
        assert!(!text.contains("from now on, it would be banned") || !text.contains("banned in about"), "{text}");
    }

    /// Compares the incident with the standings that the member had before and after each round.
    fn check_incident(&mut self, text: &str, explanation: &Explanation, node: &NodeId) {
        let standings = &self.standings[node];
        let recent = standings.iter().rev().skip_while(|standing| **standing == Standing::Good);
        let worst = recent
            .take_while(|standing| **standing != Standing::Good)
            .copied()
            .reduce(|worst, other| if other.is_worse_than(worst) { other } else { worst });

        let incident = explanation.last_incident.as_ref();
        assert_eq!(incident.map(|incident| incident.standing.known().unwrap()), worst, "{text}");

        let is_over = worst.is_some() && standings.last() == Some(&Standing::Good);
        assert_eq!(incident.is_some_and(|incident| incident.ended_ms.is_some()), is_over, "{text}");
        self.expect(text, " until now, for ", self.cluster.state.members[node].lasting_outage().is_some());
    }

    fn note_standings(&mut self) {
        for (node, member) in self.cluster.state.members.iter() {
            self.standings.entry(*node).or_default().push(member.hot.standing);
        }
    }

    /// Checks that the text has a phrase exactly if it is true.
    fn expect(&mut self, text: &str, phrase: &'static str, is_true: bool) {
        assert_eq!(text.contains(phrase), is_true, "`{phrase}` in {text}");
        self.cases.insert((phrase, is_true));
    }

    fn check_standing(&mut self, text: &str, before: &State, settle: &Settle, at: usize) {
        let node = &before.members.queue[at];
        let state = self.cluster.state.clone();
        let old = &before.members[node];
        let new = &state.members[node].hot;
        let is_suspect = settle.report.guard_result.is_suspect();
        self.expect(text, "could not be trusted", is_suspect);
        self.expect(text, "rounds were suspect", state.rounds.suspect_rounds > 1);
        self.expect(text, "The standing changed automatically", old.hot.standing != new.standing);
        self.expect(text, "holds this move for an operator", new.held_at == settle.round);

        let (Answer::Columns(columns), true) =
            (&settle.ban.answer, !is_suspect || settle.report.presence(at) == Presence::Up)
        else {
            return self.expect(text, "Its verdict was", false);
        };
        let verdict = Standing::from_policy(columns.standing[at]).unwrap();
        assert!(text.contains(&format!("Its verdict was {verdict},")), "{text}");
        self.expect(text, "Its verdict was", true);
        if is_suspect {
            let is_applied = (new.standing, new.strikes) == (verdict, columns.strikes[at]);
            let is_special = old.hot.pending_ban.is_some() || old.retirement().is_some();
            return self.expect(text, "The verdict had no effect", !is_applied || is_special);
        }

        let has_restarted =
            old.profile.returned_at == Some(before.rounds.settled) && settle.report.presence(at) == Presence::Down;
        let is_judged = old.hot.queue_state == QueueState::Queued && !old.hot.is_overridden && !has_restarted;
        let is_retired = old.retirement().is_some();
        self.expect(text, "because the owner had retired", is_retired);
        self.expect(text, "an operator had decided", !is_retired && old.hot.is_overridden);
        self.expect(text, "had said goodbye.", !is_retired && !old.hot.is_overridden && !is_judged);

        let has_earlier_ban = is_judged && old.hot.pending_ban.is_some() && verdict != Standing::Banned;
        let wants_ban = is_judged && (verdict == Standing::Banned || has_earlier_ban);
        let is_held = new.held_at == settle.round;
        let is_deferred = wants_ban && !is_held && new.standing != Standing::Banned;
        let is_on_probation = is_judged && !is_held && new.standing == Standing::Probation;

        self.expect(text, "postponed in an earlier round", has_earlier_ban);
        self.expect(text, "held the ban", is_held && wants_ban);
        self.expect(text, "held the suspension", is_held && !wants_ban);
        self.expect(text, "The ban was postponed", is_deferred);
        self.expect(text, "stayed on probation", is_on_probation);

        let has_cause = !is_judged || has_earlier_ban || is_held || is_deferred || is_on_probation;
        assert!(has_cause || new.standing == verdict, "no cause is named in {text}");
    }

    fn check_points(&mut self, text: &str, before: &State, settle: &Settle, at: usize) {
        let node = &before.members.queue[at];
        let old = &before.members[node];
        let new = self.cluster.state.members[node].hot.clone();
        let Answer::Columns(columns) = &settle.reward.answer else { panic!("no rewards in {text}") };
        let requested = columns.points[at];
        let points = new.earned.0 - old.hot.earned.0;
        let verb = if points < 0 { "lost" } else { "got" };
        assert!(text.contains(&format!("The node {verb} {} point", points.abs())), "{points} in {text}");

        let is_retired = old.retirement().is_some();
        self.expect(text, "A retired node is not paid", is_retired);

        let has_left =
            old.hot.queue_state == QueueState::Leaving || old.profile.returned_at == Some(before.rounds.settled);
        let is_away = !is_retired && has_left && settle.report.presence(at) != Presence::Up;
        self.expect(text, "After a goodbye", is_away);
        self.expect(text, "points were withheld", !is_retired && requested > 0 && points == 0);
        self.expect(text, "allowed no more", !is_retired && !is_away && requested < 0 && points != requested);

        let has_returned = old.hot.standing == Standing::Suspended && new.standing.is_paid();
        self.expect(text, "saw the standing from before", has_returned && points == 0);
    }

    fn check_others(&self, text: &str, before: &State, node: &NodeId) {
        let Some(line) = text.lines().find(|line| line.contains("Other nodes in") || line.contains("No other node"))
        else {
            return;
        };

        for standing in [Standing::Warned, Standing::Suspended, Standing::Banned] {
            let is_hit = |other: &&NodeId| {
                let [old, new] = [before, &self.cluster.state].map(|state| state.members[*other].hot.standing);
                *other != node && new == standing && new.is_worse_than(old)
            };
            let hit: BTreeSet<String> =
                before.members.queue.iter().filter(is_hit).map(|hit| self.cluster.name(hit)).collect();

            let group =
                line.split_once(&format!("{} {standing} (", hit.len())).and_then(|(_, rest)| rest.split(')').next());
            let named = group.unwrap_or_default().split([' ', ',']).filter(|word| word.starts_with("node-"));
            assert_eq!(named.map(String::from).collect::<BTreeSet<_>>(), hit, "{standing} in {text}");
        }
    }

    /// Settles real rounds in a copy of the cluster. The member misses them, and all others do as in the last round.
    fn future(&self, node: &NodeId) -> Future {
        let mut copy = self.cluster.clone();
        let mut future = Future::default();
        let last = &self.cluster.state.members;
        let mut worst = last[node].hot.standing;

        for rounds in 1..=AHEAD {
            if !copy.state.members[node].hot.queue_state.is_queued() {
                break;
            }

            let settle =
                copy.settle_with(0, |other| if other == node { Presence::Down } else { last[other].hot.presence });
            if settle.report.guard_result.is_suspect() {
                future.suspect = Some(settle.round);
                break;
            }

            let hot = &copy.state.members[node].hot;
            future.was_held |= hot.held_at == settle.round;
            if hot.standing.is_worse_than(worst) {
                worst = hot.standing;
                future.steps.push((worst, rounds));
            }
        }

        future
    }

    fn check_future(&mut self, text: &str, warning: &str, node: &NodeId) {
        let future = self.future(node);
        let state = &self.cluster.state;
        let is_missing = state.is_missing(&state.members[node]);
        let is_in_series = state.rounds.suspect_rounds > 0;
        let line = |start: &str| text.lines().find(|line| line.starts_with(start)).unwrap_or_default();
        let outlook = line("If it missed every round from now on, it would be");

        for standing in [Standing::Warned, Standing::Suspended, Standing::Banned] {
            let step = future.steps.iter().find(|(reached, _)| *reached == standing);
            let after = step.map(|(_, rounds)| format!("{rounds} round")).unwrap_or_default();
            assert_eq!(outlook.contains(&format!("{standing} after {after}")), step.is_some(), "{future:?} in {text}");

            let step = step.filter(|_| is_missing && standing.is_excluded());
            let time = step.map(|(_, rounds)| format_duration(u64::from(*rounds) * 10_000)).unwrap_or_default();
            assert_eq!(
                warning.contains(&format!("{standing} in about {time}")),
                step.is_some(),
                "{future:?} in {text}"
            );
        }

        let suspect = future.suspect.filter(|_| !is_in_series);
        assert!(suspect.is_none_or(|round| text.contains(&format!("round {round} would be suspect"))), "{text}");
        self.expect(text, "would be suspect", suspect.is_some());
        self.expect(warning, "an operator", is_missing && future.was_held);
        if future.was_held {
            self.expect(warning, " misses;", false);
            self.expect(text, "It can miss at least", false);
        }
    }
}

#[test]
fn explanations_and_early_warnings_agree_with_the_cluster() {
    let cases_of = |seed| {
        let mut run = Run::new(seed);
        (0..ROUNDS).for_each(|_| run.round());
        run.cases
    };

    // The two seeds differ in settings, size and policy, and together reach all cases.
    let seeds: Vec<u64> = test_support::seeds(vec![3, 18], (10..20).collect(), (0..30).collect());
    let runs: Vec<_> = seeds.into_iter().map(|seed| std::thread::spawn(move || cases_of(seed))).collect();
    let cases: BTreeSet<_> = runs.into_iter().flat_map(|run| run.join().unwrap()).collect();

    let never_true = cases.iter().map(|(phrase, _)| *phrase).filter(|phrase| !cases.contains(&(*phrase, true)));
    assert_eq!(
        never_true.collect::<Vec<_>>(),
        [" misses;", "It can miss at least"],
        "the seeds must reach all other cases"
    );
}

#[test]
fn the_table_of_excuses_is_up_to_date() {
    const HEAD: &str = "| excuse | it applies when | it ends |\n|---|---|---|\n";
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/excuses.md");
    let page = std::fs::read_to_string(path).unwrap();
    let (before, table) = page.split_once(HEAD).unwrap();
    let (_, after) = table.split_once("\n\n").unwrap();
    let rows =
        ExcuseKind::ALL.map(|kind| format!("| `{kind}` | {} | {} |", kind.reason(), api::sentences::excuse_end(kind)));
    let expected = format!("{before}{HEAD}{}\n\n{after}", rows.join("\n"));
    test_support::assert_snapshot("manual", path.as_ref(), &expected);
}
