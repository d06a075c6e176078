//! Tests that audits, statements, shadows and backtests cover listed members. All of them replay the same log.

use super::cluster::{BAN, REWARD};
use super::*;
use crate::model::checks::{CheckColumns, CheckMode};
use crate::model::members::Member;
use crate::model::policies::{PolicyRow, Slot};
use crate::observe::checks::tests::{NOT_FOUND, PASSED, checked};
use crate::replay::backtest::{Recording, Run, Score};
use crate::replay::shadow::Shadow;
use crate::replay::simulation::Rules;
use crate::rules::members::list::key_of;
use crate::rules::members::list::rows::{InputRow, prepare};
use crate::transcripts::world::{World, policy};

fn listed(name: &str) -> NodeId {
    key_of("mirrors", name)
}

impl Cluster {
    fn sync(&mut self, names: &[&str]) {
        let row =
            |name: &&str| InputRow { url: format!("http://{name}.org"), id: Some((*name).into()), labels: vec![] };
        let rows: Vec<InputRow> = names.iter().map(row).collect();
        let plan = self.state.plan_sync("mirrors", prepare(&rows)).unwrap();
        if let Some(operation) = self.state.sync_operation(&plan) {
            self.operate(operation);
        }
    }

    /// Opens a round in which all followers answer and pass, and these listed members fail.
    fn observe_checks(&self, failing: &[&str]) -> MergeInput {
        let letter = |(_, member): (_, &Member)| if member.is_listed() { '-' } else { 's' };
        let letters: String = self.state.queued().map(letter).collect();
        let mut checks = checked(0, &letters).checks.unwrap();
        checks.columns = CheckColumns::unchecked(letters.len());
        for (at, (_, member)) in self.state.queued().enumerate() {
            let fails = failing.contains(&member.profile.name.as_str());
            checks.columns.set(at, if fails { NOT_FOUND } else { PASSED }.into());
        }

        let mut observed = self.observe(1, &letters);
        observed.partials.iter_mut().for_each(|partial| partial.checks = Some(checks.clone()));
        MergeInput { signed: observed.partials.iter().map(sign).collect(), ..observed }
    }

    fn check_rounds(&mut self, count: usize, failing: &[&str]) {
        (0..count).for_each(|_| self.settle(self.decide_with(&self.observe_checks(failing), |_| ())));
    }

    /// Four followers, and a list. `paid` has an owner and earns in 12 rounds, `free` is dropped and returns, `broken` fails
    /// after its first rounds, and `dead` never passes. Also returns the position of the first sync in the log.
    fn with_list() -> (Self, usize) {
        let settings = Settings { checks_mode: CheckMode::Observe as u64, ..Settings::default() };
        let mut cluster = Self::with_settings(settings);
        for command in PolicyUpload::native("check").installation(&[0, 1], 0) {
            cluster.accept(command);
        }
        cluster.rounds(2, "ssss");

        let first_sync = cluster.log.len();
        cluster.sync(&["paid", "free", "broken", "dead"]);
        cluster.operate(Operation::VerifyOwner { node: listed("paid"), owner: id(50) });
        cluster.check_rounds(3, &["dead"]);

        cluster.sync(&["paid", "broken", "dead"]);
        cluster.check_rounds(2, &["broken", "dead"]);
        cluster.sync(&["paid", "free", "broken", "dead"]);
        cluster.check_rounds(8, &["broken", "dead"]);
        (cluster, first_sync)
    }

    /// The state before a position of the log, and the entries from there on.
    fn history_from(&self, position: usize) -> (State, impl Iterator<Item = (LogIndex, &Command)>) {
        let entries = self.log[position..].iter().map(|(command, after)| (after.group.applied, command));
        (self.log[position - 1].1.clone(), entries)
    }
}

fn policy_row(name: &str) -> PolicyRow {
    World::create(Settings::default(), &[name]).state.policies[&policy(name)].clone()
}

fn decide(inputs: DecisionInputs, ban: &str, reward: &str) -> Settle {
    inputs.run(Some(&NativePolicy::parse(ban)), Some(&NativePolicy::parse(reward)), "native").0
}

#[test]
fn an_audit_repeats_the_rounds_of_a_list_and_finds_a_lie_about_a_check() {
    let (mut cluster, _) = Cluster::with_list();
    cluster.audit().unwrap();
    let at = cluster.state.members.queue.binary_search(&listed("dead")).unwrap();
    let observed = cluster.observe_checks(&["broken", "dead"]);
    cluster.settle(cluster.decide_with(&observed, |report| report.presence[at] = presence::UP));
    assert_eq!(difference(cluster.audit()).node, Some(listed("dead")));
}

#[test]
fn a_statement_proves_the_standing_and_the_points_of_listed_members() {
    let (cluster, _) = Cluster::with_list();
    let tree = StatementTree::of(&cluster.state);
    for (name, standing, earned) in
        [("paid", Standing::Good, 120), ("free", Standing::Good, 0), ("broken", Standing::Suspended, 0)]
    {
        let proof = tree.proof(&listed(name)).unwrap();
        assert_eq!((proof.holding.standing, proof.holding.earned.0), (Some(standing), earned), "{name}");
        assert!(tree.statement.covers(&proof));
    }
}

#[test]
fn a_shadow_follows_syncs_and_pays_only_a_claimed_member() {
    let (cluster, first_sync) = Cluster::with_list();
    let (start, entries) = cluster.history_from(first_sync);
    let mut shadow = Shadow::begin(start, Slot::Reward, policy("flat:20"), &policy_row("flat:20"));
    for (index, command) in entries {
        shadow.apply_entry(index, command, &mut |inputs| decide(inputs, BAN, "flat:20"));
    }

    let points = |name| shadow.tally().members.get(&listed(name)).map(|it| (it.real_points.0, it.simulated_points.0));
    assert_eq!(["paid", "free", "broken", "dead"].map(points), [Some((120, 240)), None, None, None]);
    assert_eq!(shadow.simulated.members.queue, cluster.state.members.queue);
}

#[test]
fn a_backtest_of_a_stricter_policy_bans_a_listed_member_sooner() {
    const STRICT: &str = "keeps:1,5";
    let (cluster, first_sync) = Cluster::with_list();
    let score_of = |ban: &str| {
        let (start, entries) = cluster.history_from(first_sync);
        let mut recording = Recording::new(start.clone());
        let mut run = Run::on_history(
            start,
            (policy(ban), &policy_row(ban)),
            &Settings::default(),
            Rules::default(),
            Score::new(13, 10_000),
        );
        for (index, command) in entries {
            run.advance(&recording.replay(index, command.clone()), &mut |inputs| decide(inputs, ban, REWARD));
        }
        run.score().total()
    };

    let active = score_of(BAN);
    let strict = score_of(STRICT);
    assert_eq!([&active, &strict].map(|score| (score.suspensions.total, score.bans.total)), [(0, 1); 2]);
    assert_eq!(strict.excluded_ms, active.excluded_ms + 2 * 10_000);
}
