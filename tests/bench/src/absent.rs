//! Stops one of three supers while the others settle rounds. Measures how long it needs to catch up after its restart,
//! and how much log the others store in the meantime. Rounds are settled one after the other, as fast as possible.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use kernel::Command;
use kernel::rules::rounds::calls::DecisionInputs;

use crate::cluster::{DefaultPolicies, SimulatedObserver};
use crate::figures::print_target;
use crate::group::{NOW_MS, RunningSuper, form_group, populate, propose, super_key};

/// Time between two rounds in the commands' timestamps.
const ROUND_MS: u64 = 10_000;
/// Timeout for forming the group, and for a super to catch up.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of rounds for which the super is down.
    #[arg(long, default_value_t = 10_000)]
    rounds: u64,
    /// Number of members in the queue.
    #[arg(long, default_value_t = 1_000)]
    members: u16,
}

/// Runs the benchmark. Returns whether the target was met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(measure(options))
}

async fn measure(options: &Options) -> Result<bool> {
    let policies = DefaultPolicies::admit()?;
    let initial_commands =
        policies.initial_policies().iter().flat_map(|policy| policy.installation(&[0], NOW_MS)).collect();
    let dir = tempfile::tempdir()?;
    let mut supers = form_with_members(dir.path(), initial_commands, options.members).await?;
    let third = supers.pop().context("the group has no third super")?;
    let leader = supers.first().context("the group has no super")?;
    let mut driver = RoundDriver { policies, observer: SimulatedObserver::new(super_key(0)), now_ms: NOW_MS };
    // The first settlements fill the queue. The third super gets them too.
    for _ in 0..3 {
        driver.settle(leader).await?;
    }
    let index = leader.group.read(|state| state.group.applied);
    wait_until_applied(&third, |applied| applied.index >= index).await?;
    let identity = tokio::time::timeout(TIMEOUT, third.kill()).await.context("a super does not stop")??;

    let (began, mut log_bytes) = (Instant::now(), 0);
    for round in 0..options.rounds {
        driver.settle(leader).await?;
        if round.is_multiple_of(100) {
            log_bytes = log_bytes.max(leader.identity().log_bytes()?);
        }
    }
    let settling = began.elapsed();

    let began = Instant::now();
    let restarted = identity.start().await?;
    let (index, settled) = leader.group.read(|state| (state.group.applied, state.rounds.settled));
    wait_until_applied(&restarted, |applied| applied.index >= index && applied.settled >= settled).await?;
    let catch_up_time = began.elapsed();
    ensure!(
        restarted.store.state_digest()? == leader.store.state_digest()?,
        "the restarted super has a different state"
    );

    println!(
        "{} members, {} rounds settled by two of three in {:.1} s",
        options.members,
        options.rounds,
        settling.as_secs_f64()
    );
    println!("  largest log file: {} MB", log_bytes / 1_000_000);
    println!(
        "  time from the restart of the third super until it had the same state: {:.2} s",
        catch_up_time.as_secs_f64()
    );
    println!("\ntargets");
    Ok(print_target("restarted super has caught up", catch_up_time.as_secs_f64(), 10.0, "s"))
}

async fn form_with_members(dir: &Path, initial_commands: Vec<Command>, members: u16) -> Result<Vec<RunningSuper>> {
    let supers = tokio::time::timeout(TIMEOUT, form_group(dir, initial_commands))
        .await
        .context("the group was not formed in time")??;
    populate(&supers.first().context("the group has no super")?.group, members).await?;
    Ok(supers)
}

async fn wait_until_applied(running_super: &RunningSuper, is_reached: impl Fn(raft::Applied) -> bool) -> Result<()> {
    let mut applied = running_super.group.applied();
    let reached = tokio::time::timeout(TIMEOUT, applied.wait_for(|applied| is_reached(*applied)));
    reached.await.context("a super does not catch up")??;
    Ok(())
}

/// Runs rounds on the leader, with its policies and simulated observations.
struct RoundDriver {
    policies: DefaultPolicies,
    observer: SimulatedObserver,
    now_ms: u64,
}

impl RoundDriver {
    /// Observes, decides and settles a round.
    async fn settle(&mut self, leader: &RunningSuper) -> Result<()> {
        self.now_ms += ROUND_MS;
        let (observer, now_ms) = (&mut self.observer, self.now_ms);
        let inputs = leader.group.read(|state| -> Result<_> {
            let (report, partials) = observer.observe(state)?;
            Ok(DecisionInputs::gather(state, report, partials, now_ms))
        })?;
        let DefaultPolicies { reward, ban, .. } = &self.policies;
        let (settle, _) = inputs.run(Some(&ban.policy), Some(&reward.policy), policy::engine_name());
        propose(&leader.group, Command::Settle(Box::new(settle))).await?;
        Ok(())
    }
}
