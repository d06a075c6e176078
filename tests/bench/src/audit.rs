//! Simulates a month of rounds, with outages, bans, claims and changes of leader, and audits the stored history.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use kernel::base::random::Random;
use kernel::policies::calls::DecisionInputs;
use kernel::round::{Bits, OpenRound, PartialReport, merge, rtt_code};
use kernel::{Answer, Command, NodeId, RoundId, Seat, Settings, Settle, StartTerm, Term, testing};
use net::keys::NodeKey;
use store::{Disk, KEYFRAME_ROUNDS, Store};

use crate::cluster::{BenchCluster, DefaultPolicies, SIGNERS, founder, join};
use crate::figures::print_target;

/// In each round, an outage begins for one in this many members.
const OUTAGE_RARITY: u64 = 5_000;
/// Longest outage, in rounds. The default policy bans after five.
const OUTAGE_ROUNDS: u64 = 8;
/// Rounds between two changes of leader.
const TERM_ROUNDS: u64 = 1_000;
/// Rounds in one transaction of the simulation.
const COMMIT_ROUNDS: u64 = 32;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(10..=1_000_000))]
    members: u32,
    /// Simulated days.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3_650))]
    days: u64,
    /// Length of a round.
    #[arg(long, default_value_t = 300_000, value_parser = clap::value_parser!(u64).range(500..=3_600_000))]
    round_ms: u64,
    /// Folder for the files.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
}

/// Runs the benchmark. Returns whether the target was met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let policies = DefaultPolicies::with_ban_config(config::builtin::BAN.config)?;
    let dir = tempfile::tempdir_in(&options.dir)
        .with_context(|| format!("making a directory in {}", options.dir.display()))?;
    let store = Store::open(&Disk::file(dir.path().join("state.redb")), u64::MAX)?;
    let settings = Settings { interval_ms: options.round_ms, ..Settings::default() };
    let rounds = settings.rounds_in_days(options.days);
    let cluster = BenchCluster::with_settings(store, options.members, &policies.initial_policies(), settings)?;
    let (key, random, down_until) = (founder(), Random::new(1), BTreeMap::new());
    let mut network = Network { cluster, policies, key, random, down_until, returns: 0, leading: Duration::ZERO };
    for round in 1..=rounds {
        network.round(round, |_| Ok(()))?;
    }
    // The audit must confirm all rounds, and then find one changed bit in an additional round.
    network.round(rounds + 1, |settle| {
        let Answer::Columns(columns) = &mut settle.reward.answer else { bail!("the reward policy failed") };
        *columns.points.first_mut().context("the queue is empty")? ^= 1;
        Ok(())
    })?;
    network.cluster.commit()?;

    let began = Instant::now();
    let result = node::audit::audit(&network.cluster.store, policy::Engine::new()?, &mut |_, _| ())?;
    let (seconds, totals) = (began.elapsed().as_secs_f64(), result.totals);
    let difference = result.difference.context("the audit did not find the changed bit")?;
    ensure!(difference.round == RoundId(rounds + 1), "the audit rejected an honest round: {difference}");
    ensure!(totals.rounds == rounds && totals.skipped_rounds == 0, "the audit skipped rounds: {totals:?}");
    let (megabytes, leading) = (network.cluster.store.history_bytes()? / 1_000_000, network.leading.as_secs_f64());
    println!("{} members, {rounds} rounds of {} ms, {megabytes} MB of history", options.members, options.round_ms);
    println!(
        "  {} commands, {} policy calls, {} returns from bans",
        totals.commands, totals.policy_calls, network.returns
    );
    println!("  the changed bit was found: {difference}");
    println!("  the leader: merge, policies and apply, without storing: {leading:.1} s");
    println!("  the audit: {seconds:.1} s, {:.0} rounds per second", rounds as f64 / seconds);
    println!("\ntargets");
    Ok(print_target("the audit against the leader's work", seconds / leading, 3.0, "x"))
}

/// A cluster with one super, whose members fail and return.
struct Network {
    cluster: BenchCluster,
    policies: DefaultPolicies,
    key: NodeKey,
    random: Random,
    /// The last round of each current outage.
    down_until: BTreeMap<NodeId, u64>,
    returns: u64,
    /// The baseline: the time that the leader needed for the same rounds.
    leading: Duration,
}

impl Network {
    fn round(&mut self, round: u64, change: impl FnOnce(&mut Settle) -> Result<()>) -> Result<()> {
        self.cluster.now_ms += self.cluster.state.meta.settings.interval_ms;
        let now_ms = self.cluster.now_ms;
        if round.is_multiple_of(TERM_ROUNDS) {
            let term = Term(self.cluster.state.meta.term.0 + 1);
            self.cluster.apply(Command::StartTerm(StartTerm { term, leader: self.key.id(), now_ms }))?;
        }
        let observed = self.observe(round);
        let signed = self.key.sign_partial(observed.payload());
        let requests = self.requests(round)?;

        let (began, state) = (Instant::now(), &self.cluster.state);
        let partial = merge::check(&signed, state)?;
        let report = merge::merge(state, &partial.open, &state.queue, std::slice::from_ref(&partial));
        let inputs = DecisionInputs::gather(state, report, vec![signed], now_ms);
        let (ban, reward) = (&self.policies.ban.policy, &self.policies.reward.policy);
        let (mut settle, _) = inputs.run(Some(ban), Some(reward), policy::engine_name());
        change(&mut settle)?;
        // The requests enter the log while the policies run.
        for command in requests.into_iter().chain([Command::Settle(Box::new(settle))]) {
            self.cluster.apply(command)?;
        }
        self.leading += began.elapsed();

        if round.is_multiple_of(COMMIT_ROUNDS) {
            self.cluster.commit()?;
        }
        if round.is_multiple_of(KEYFRAME_ROUNDS) {
            self.cluster.store.store_keyframe()?;
        }
        Ok(())
    }

    /// The joins of members whose ban is over, and a claim.
    fn requests(&mut self, round: u64) -> Result<Vec<Command>> {
        let (state, now_ms) = (&self.cluster.state, self.cluster.now_ms);
        let over = state
            .members
            .values()
            .filter(|member| member.hot.queue_state.is_out() && member.hot.until < state.meta.settled);
        let mut requests: Vec<_> = over.map(|member| Command::Join(join(member.profile.number.0, now_ms))).collect();
        self.returns += requests.len() as u64;
        let number = (self.random.next_u64() % u64::from(SIGNERS)) as u32;
        let claimant = state.members.get(&join(number, now_ms).node);
        if claimant.is_some_and(|member| !member.hot.queue_state.is_out() && member.hot.earned.0 > 0) {
            requests.push(Command::Claim(self.cluster.signed_claim(number, round, &"all".into())?));
        }
        Ok(requests)
    }

    fn observe(&mut self, round: u64) -> PartialReport {
        let (meta, queue) = (&self.cluster.state.meta, &self.cluster.state.queue);
        let none = Bits::zeros(queue.len());
        let (mut pinged, mut answered, mut rtt) = (none.clone(), none.clone(), Vec::with_capacity(queue.len()));
        self.down_until.retain(|_, until| *until >= round);
        for (at, node) in queue.iter().enumerate() {
            if self.random.next_u64().is_multiple_of(OUTAGE_RARITY) {
                self.down_until.insert(*node, round + self.random.next_u64() % OUTAGE_ROUNDS);
            }
            pinged.set(at);
            if self.down_until.contains_key(node) {
                rtt.push(0);
            } else {
                answered.set(at);
                rtt.push(rtt_code(200 + (self.random.next_u64() % 90_000) as u32));
            }
        }
        let open = OpenRound { round: RoundId(round), term: meta.term, base: meta.settled };
        let empty = testing::partial_report(&meta.cluster, open, Seat(0), rtt.len());
        PartialReport { pinged, answered, rtt, holdings_digest: meta.holdings_digest, ..empty }
    }
}
