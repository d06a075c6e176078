//! Executes the runs of a backtest on several threads.
//!
//! All runs take one batch of steps before the next batch is read, so history is read once and never fills the
//! memory.

use std::cmp::Reverse;
use std::num::NonZeroUsize;
use std::thread;
use std::time::{Duration, Instant};

use commands::failure::Failure;
use commands::progress::progress_bar;
use kernel::model::policies::{Fault, Policy, Slot};
use kernel::replay::backtest::{Run, Step};
use kernel::{Command, State};
use parking_lot::Mutex;
use policy::Purpose;

use super::candidates::Library;

/// Most rounds in a batch: enough to keep a run's state in the processor's cache, and few enough for a steady bar.
const BATCH_ROUNDS: usize = 16;
/// Most steps of any kind in a batch.
const BATCH_STEPS: usize = 256;
/// A batch ends at this number of copied members, which limits its memory.
const BATCH_MEMBERS: usize = 100_000;

/// How the runs are executed.
pub struct Plan {
    /// The number of rounds that the steps settle.
    pub rounds: u64,
    pub threads: Option<NonZeroUsize>,
    /// Whether each policy also runs without the guard.
    pub compares_guard: bool,
}

/// The runs of one policy.
pub struct RunPair {
    pub guarded: Run,
    /// `None` while no round was suspect.
    pub unguarded: Option<Run>,
    /// The time that the guarded run needed for the last batch.
    cost: Duration,
}

/// The work of one run in one batch.
struct Job<'a> {
    run: &'a mut Run,
    /// The place for its copy without the guard, if one is still to be made.
    fork: Option<&'a mut Option<Run>>,
    cost: Option<&'a mut Duration>,
}

impl Plan {
    pub fn run(
        &self,
        runs: Vec<Run>,
        steps: &mut dyn Iterator<Item = Result<Step, Failure>>,
        library: &Library,
    ) -> Result<Vec<RunPair>, Failure> {
        let mut pairs: Vec<RunPair> =
            runs.into_iter().map(|guarded| RunPair { guarded, unguarded: None, cost: Duration::ZERO }).collect();
        let bar = progress_bar("rounds", self.rounds);
        let is_running = |run: &Run| run.score().failed_round.is_none();

        while pairs.iter().any(|pair| pair.unguarded.iter().chain([&pair.guarded]).any(is_running)) {
            let batch = next_batch(steps)?;
            if batch.is_empty() {
                break;
            }
            in_parallel(self.jobs(&mut pairs), self.threads, |job| job.run(&batch, library))?;
            bar.set_position(pairs.iter().map(|pair| pair.guarded.score().rounds).max().unwrap_or_default());
        }

        match pairs.iter().find(|pair| is_running(&pair.guarded) && pair.guarded.score().rounds != self.rounds) {
            None => Ok(pairs),
            Some(pair) => Err(Failure::new(
                format!("round {} cannot be replayed", pair.guarded.state().rounds.settled.next()),
                "use the same release as the super, or leave this round out with --from or --to",
            )),
        }
    }

    /// The jobs of a batch. The slowest come first, so that the threads end at about the same time.
    fn jobs<'a>(&self, pairs: &'a mut [RunPair]) -> Vec<Job<'a>> {
        let mut pairs: Vec<&mut RunPair> = pairs.iter_mut().collect();
        pairs.sort_by_key(|pair| Reverse(pair.cost));

        let mut jobs = Vec::new();
        for RunPair { guarded, unguarded, cost } in pairs {
            let mut fork = None;
            match unguarded {
                Some(run) => jobs.push(Job { run, fork: None, cost: None }),
                None => fork = self.compares_guard.then_some(unguarded),
            }
            jobs.push(Job { run: guarded, fork, cost: Some(cost) });
        }
        jobs
    }
}

impl Job<'_> {
    fn run(mut self, batch: &[Step], library: &Library) -> Result<(), Failure> {
        let started = Instant::now();
        for step in batch {
            if let Some(fork) = self.fork.as_deref_mut() {
                *fork = fork.take().or_else(|| self.run.fork_without_guard(step));
                fork.iter_mut().try_for_each(|run| advance(run, step, library))?;
            }
            advance(self.run, step, library)?;
        }

        if let Some(cost) = self.cost {
            *cost = started.elapsed();
        }
        Ok(())
    }
}

fn next_batch(steps: &mut dyn Iterator<Item = Result<Step, Failure>>) -> Result<Vec<Step>, Failure> {
    let mut batch = Vec::new();
    let mut rounds = 0;
    let mut members = 0;
    while rounds < BATCH_ROUNDS && members < BATCH_MEMBERS && batch.len() < BATCH_STEPS {
        let Some(step) = steps.next().transpose()? else { break };
        rounds += usize::from(step.is_round());
        members += step.copied_members();
        batch.push(step);
    }
    Ok(batch)
}

fn advance(run: &mut Run, step: &Step, library: &Library) -> Result<(), Failure> {
    let active = |slot| {
        if !step.is_round() || !run.runs_policies() {
            return Ok(None);
        }
        library.active(run.state(), slot, purpose(step, run.state(), slot))
    };
    let policies = [active(Slot::Ban)?, active(Slot::Reward)?];
    let [ban, reward] = policies.each_ref().map(|policy| policy.as_ref().map(|policy| policy as &dyn Policy));

    let mut failure = None;
    run.advance(step, &mut |inputs| {
        let (settle, _log) = inputs.run(ban, reward, policy::engine_name());
        let mut faults = settle.ban.answer.fault().into_iter().chain(settle.reward.answer.fault());
        failure = faults.find(|fault| !fault.kind.is_deterministic()).map(machine_fault);
        settle
    });
    failure.map_or(Ok(()), Err)
}

/// The purpose of the call of a slot's active policy. The rounds of a trace have no recorded answers.
fn purpose(step: &Step, state: &State, slot: Slot) -> Purpose {
    let Step::Entry(entry) = step else { return Purpose::Simulation };
    let Command::Settle(settle) = &entry.command else { return Purpose::Simulation };

    let active = state.slot(slot).row.active;
    if slot == Slot::Ban {
        Purpose::in_recorded_round(active, &settle.ban)
    } else {
        Purpose::in_recorded_round(active, &settle.reward)
    }
}

/// A fault that depends on this machine ends the backtest, because another run would give another result.
pub fn machine_fault(fault: &Fault) -> Failure {
    Failure::new(format!("a policy cannot run on this machine: {fault}"), "try again when the machine is less busy")
}

/// Does the jobs on this thread and further ones, starting them in their order.
pub fn in_parallel<J: Send>(
    jobs: Vec<J>,
    threads: Option<NonZeroUsize>,
    work: impl Fn(J) -> Result<(), Failure> + Sync,
) -> Result<(), Failure> {
    let threads = threads.or_else(|| thread::available_parallelism().ok()).map_or(1, NonZeroUsize::get).min(jobs.len());
    let queue = Mutex::new(jobs.into_iter());
    let next = || queue.lock().next();
    let worker = || std::iter::from_fn(next).try_for_each(&work);

    thread::scope(|scope| {
        // If a thread cannot start, the others do its share.
        let others: Vec<_> =
            (1..threads).filter_map(|_| thread::Builder::new().spawn_scoped(scope, worker).ok()).collect();
        worker()?;
        others.into_iter().try_for_each(|other| other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}
