//! A whole cluster in one process. Some followers misbehave, to show the policies at work.
//!
//! Everything is real: the nodes use gRPC over TLS on loopback, the policies are the same components as on a cluster of
//! many machines, and claims go through the REST API. Each follower and listed member has a mirror, which the supers check
//! over HTTP. Only the disks are in memory, unless there is a data folder, and the supers can read the validators'
//! records.
//!
//! The screen shows only data that any client can get from a super. Only the scripts of the flaky followers and of an
//! owner, the console, and the approval of mirrors for guests change the cluster.

mod cluster;
pub(crate) mod command;
mod console;
mod mirror;
mod pool;
mod screen;
mod script;
mod tally;
mod user;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use api::problem::Code;
use config::PolicySource;
use kernel::model::policies::Slot;
use kernel::{ClusterEvent, NodeId, Operation};
use policy::Compiler;
use supernode::group::Applied;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::client::printable;
use crate::failure::Failure;
use crate::text::print_part;
use cluster::Cluster;
use console::{Commands, ConsoleCommand};
use pool::PoolWatch;
use screen::{Screen, Status};
use script::{FlakyFollower, FollowerState, ScriptStep};
use tally::Tally;
use user::User;

pub use cluster::{default_source, source};

/// Options of the demo.
#[derive(Clone, Debug)]
pub struct Options {
    /// Number of supers.
    pub supers: u16,
    /// Number of validators.
    pub validators: u16,
    /// Number of followers.
    pub followers: u16,
    /// Number of followers that are flaky: the last ones play the script.
    pub flaky: u16,
    /// Number of mirrors that run no follower.
    pub listed: u16,
    /// Length of a round, ms.
    pub round_ms: u64,
    /// Address of the first super's REST API.
    pub rest: SocketAddr,
    /// How long the demo runs. `None` = until `quit` or a signal.
    pub duration: Option<Duration>,
    /// Policies that replace the default ones.
    pub policies: Vec<(Slot, PolicySource)>,
    /// Folder for all data. `None` = everything is in memory.
    pub data_dir: Option<PathBuf>,
    /// How nodes compile policies that are not built in.
    pub compiler: Compiler,
}

/// Interval for drawing the screen. It is also drawn after each round.
const REDRAW: Duration = Duration::from_millis(500);

/// Runs the demo until its time is over, `quit`, or a signal.
pub async fn run(options: Options) -> Result<(), Failure> {
    let mut signals = Signals::new()?;
    let end = options.duration.map(|duration| tokio::time::Instant::now() + duration);
    let mut cluster = Box::pin(Cluster::start_super(&options)).await?;
    screen::print_url(&cluster.rest_url(), options.data_dir.as_deref())?;

    let starting = async {
        Box::pin(cluster.start_supers(&options)).await?;
        Box::pin(cluster.start_validators(&options)).await?;
        cluster.start_followers(&options).await?;
        Box::pin(cluster.start_listed(&options)).await?;
        Box::pin(cluster.write_page()).await
    };
    let started = tokio::select! {
        started = starting => started.map(|()| true),
        () = signals.received() => Ok(false),
    };

    if !matches!(started, Ok(true)) {
        let stopped = cluster.stop().await;
        // An error at the start explains more than an error while stopping, so it comes first.
        return started.and(stopped);
    }

    let mut demo = Demo {
        flaky: cluster.flaky().into_iter().enumerate().map(|(at, name)| FlakyFollower::new(name, at)).collect(),
        cluster,
        screen: Screen::default(),
        tally: Tally::default(),
        pool: PoolWatch::default(),
        swaps: JoinSet::new(),
        user: User::new()?,
    };

    let end_timer = async {
        match end {
            Some(end) => tokio::time::sleep_until(end).await,
            None => std::future::pending().await,
        }
    };
    // The end also interrupts a command, which can wait for a long time in a slow or partitioned network.
    // The events come first, so that the first status is printed even if the start took the whole duration.
    let outcome = tokio::select! {
        biased;
        outcome = Box::pin(demo.run_events()) => outcome,
        () = end_timer => Ok(()),
        () = signals.received() => Ok(()),
    };

    let Demo { cluster, screen, tally, .. } = demo;
    drop(screen);
    let stopped = cluster.stop().await;
    print_part(&format!("{}\n", tally.summary()))?;
    outcome.and(stopped)
}

struct Demo {
    cluster: Cluster,
    screen: Screen,
    tally: Tally,
    pool: PoolWatch,
    flaky: Vec<FlakyFollower>,
    /// Policies that are being checked and compiled, while the screen and the script continue.
    swaps: JoinSet<Result<String, Failure>>,
    /// Submits one record per round.
    user: User,
}

impl Demo {
    async fn run_events(&mut self) -> Result<(), Failure> {
        let mut commands = self.screen.open(&self.cluster.greeting(), self.status())?;
        let mut events = self.cluster.events();
        let mut applied = self.cluster.applied();
        let mut redraw = tokio::time::interval(REDRAW);

        loop {
            // Switch to the events of another super when the leader changes or when this super is killed.
            if events.as_ref().map(|(source, _)| *source) != self.cluster.event_source() {
                (events, applied) = (self.cluster.events(), self.cluster.applied());
            }

            tokio::select! {
                event = next_event(&mut events) => match event {
                    Ok(event) => self.handle_event(&event).await?,
                    // The table still shows the result of missed events.
                    Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => (events, applied) = (self.cluster.events(), self.cluster.applied()),
                },
                // A join has no event, and a guest needs its mirror before its first round opens.
                () = next_entry(&mut applied) => {
                    for line in Box::pin(self.cluster.serve_guests()).await {
                        self.screen.print_event(&line)?;
                    }
                }
                command = next_command(&mut commands) => match command {
                    Some(Ok(ConsoleCommand::Quit)) => return Ok(()),
                    Some(Ok(command)) => {
                        let result = Box::pin(self.run_command(command)).await;
                        self.screen.print_answer(&result)?;
                        self.draw()?;
                    }
                    Some(Err(wrong)) => {
                        self.screen.print_answer(&wrong)?;
                        self.draw()?;
                    }
                    // Standard input was closed. The demo continues without the console.
                    None => commands = None,
                },
                Some(Ok(done)) = self.swaps.join_next() => self.screen.print_answer(&result_text(done))?,
                why = self.cluster.wait_for_failure() => {
                    return Err(Failure::new(
                        format!("a super failed: {why}"),
                        "see the log above, then start the demo again",
                    ));
                }
                _ = redraw.tick() => self.draw()?,
            }
        }
    }

    async fn handle_event(&mut self, event: &Arc<ClusterEvent>) -> Result<(), Failure> {
        let lines = self.cluster.read(|state| {
            if let ClusterEvent::Checked(round) = &**event {
                self.pool.record(round, state)
            } else {
                self.tally.record(event, state)
            }
        });
        for line in lines.into_iter().flatten() {
            self.screen.print_event(&line)?;
        }

        if let ClusterEvent::Round(_) = **event {
            self.draw()?;
            self.user.submit_record(&self.cluster);
            if let Some(line) = self.cluster.advance_owner() {
                self.screen.print_event(&line)?;
            }
            self.run_script().await?;
        }
        Ok(())
    }

    /// Runs one step of the script for each running flaky follower.
    async fn run_script(&mut self) -> Result<(), Failure> {
        let mut steps = Vec::new();
        for flaky in &mut self.flaky {
            let Some(key) = self.cluster.follower_key(flaky.name()) else { continue };
            let is_up = self.cluster.is_up(flaky.name());
            let follower_state = self.cluster.read(|state| {
                let member = state.members.get(&key)?;
                Some(FollowerState {
                    standing: member.hot.standing,
                    earned: member.hot.earned.0,
                    is_queued: member.hot.queue_state.is_queued(),
                })
            });

            if is_up
                && let Some(state) = follower_state.flatten()
                && let Some(step) = flaky.step(state)
            {
                steps.push((flaky.name().to_string(), step));
            }
        }

        for (name, step) in steps {
            self.run_step(&name, step).await?;
        }
        Ok(())
    }

    async fn run_step(&mut self, name: &str, step: ScriptStep) -> Result<(), Failure> {
        match step {
            ScriptStep::StopAnswering => {
                self.cluster.set_offline(name, true);
                self.screen
                    .print_event(&format!("script      {name} stops answering: watch how the ban policy judges it"))
            }
            ScriptStep::Return { banned } => {
                self.cluster.set_offline(name, false);
                let action =
                    if banned { "tries to return: it is rejected until its ban is over" } else { "answers again" };
                self.screen.print_event(&format!("script      {name} {action}"))
            }
            ScriptStep::Overclaim => {
                self.screen.print_event(&format!("script      {name} claims more than it earned"))?;
                self.claim(name, Some(script::EXCESS)).await
            }
            ScriptStep::ClaimAll => {
                self.screen.print_event(&format!("script      {name} claims the points that it earned"))?;
                self.claim(name, None).await
            }
        }
    }

    /// Sends a claim. Its result arrives as an event; only other errors of the API are shown here.
    async fn claim(&mut self, name: &str, excess: Option<u64>) -> Result<(), Failure> {
        match self.cluster.claim(name, excess).await {
            Ok(()) => Ok(()),
            Err(failure) if failure.has_code(Code::Overclaim) => Ok(()),
            Err(failure) => self.screen.print_event(&format!("claim       {name}: {}", printable(&failure.message))),
        }
    }

    async fn run_command(&mut self, command: ConsoleCommand) -> String {
        let outcome = match command {
            ConsoleCommand::Kill(name) => self.cluster.kill(&name).await,
            ConsoleCommand::Restart(name) => self.cluster.restart(&name).await,
            ConsoleCommand::Break(name) => self.cluster.break_mirror(&name),
            ConsoleCommand::Repair(name) => self.cluster.repair_mirror(&name),
            ConsoleCommand::Explain(name) => self.cluster.explain(&name).await,
            ConsoleCommand::Pool => {
                self.cluster.read(|state| self.pool.list(state)).ok_or_else(|| self.cluster.no_super_runs())
            }
            ConsoleCommand::Reading { follower, name, millionths } => {
                self.cluster.set_reading(&follower, &name, millionths).await
            }
            ConsoleCommand::Lag { name, delay } => self.cluster.lag(&name, delay),
            ConsoleCommand::Partition(sides) => self.cluster.partition(&sides),
            ConsoleCommand::Heal => Ok(self.cluster.heal()),
            ConsoleCommand::Overclaim(name) => match self.cluster.claim(&name, Some(script::EXCESS)).await {
                Ok(()) => Ok(format!("{name} claimed more than it earned, and was paid")),
                Err(failure) if failure.has_code(Code::Overclaim) => Ok(format!(
                    "{name} claimed {} more than it earned: it got nothing, and the table shows the penalty",
                    script::EXCESS
                )),
                Err(failure) => Err(failure),
            },
            ConsoleCommand::Swap { slot, component, config } => {
                self.cluster.swap(slot, &component, config.as_deref()).map(|swap| {
                    self.swaps.spawn(swap);
                    format!("checking and compiling {component} for the {slot} slot")
                })
            }
            ConsoleCommand::Accept(None) => self.cluster.operate(Operation::AcceptRound).await,
            ConsoleCommand::Accept(Some(slot)) => self.cluster.operate(Operation::AcceptMoves(slot)).await,
            ConsoleCommand::Rollback(slot) => self.cluster.operate(Operation::Rollback(slot)).await,
            ConsoleCommand::Status => Ok(self.screen.status_text(&self.status())),
            ConsoleCommand::Help => Ok(console::HELP.to_string()),
            ConsoleCommand::Quit => Ok(String::new()),
        };
        result_text(outcome)
    }

    fn draw(&self) -> Result<(), Failure> {
        self.screen.draw(|| self.status())
    }

    fn status(&self) -> Status {
        let mut status = self.cluster.status();
        status.details.extend(self.cluster.read(|state| self.pool.headline(state)).flatten());
        status
    }
}

fn result_text(done: Result<String, Failure>) -> String {
    match done {
        Ok(text) => text,
        Err(failure) => match failure.hint {
            Some(hint) => format!("error: {}; {hint}", printable(&failure.message)),
            None => format!("error: {}", printable(&failure.message)),
        },
    }
}

async fn next_command(commands: &mut Option<Commands>) -> Option<Result<ConsoleCommand, String>> {
    match commands {
        Some(commands) => commands.recv().await,
        None => std::future::pending().await,
    }
}

async fn next_event(
    events: &mut Option<(NodeId, Receiver<Arc<ClusterEvent>>)>,
) -> Result<Arc<ClusterEvent>, RecvError> {
    match events {
        Some((_, events)) => events.recv().await,
        None => std::future::pending().await,
    }
}

/// Waits until the super has applied another entry of the log. Never returns for a super that has stopped.
async fn next_entry(applied: &mut Option<watch::Receiver<Applied>>) {
    if let Some(applied) = applied
        && applied.changed().await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

/// Ctrl-C and SIGTERM.
struct Signals {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
}

impl Signals {
    fn new() -> Result<Self, Failure> {
        use tokio::signal::unix::{SignalKind, signal};
        let failed = |error: io::Error| Failure::plain(format!("cannot listen for signals: {error}"));
        Ok(Self {
            interrupt: signal(SignalKind::interrupt()).map_err(failed)?,
            terminate: signal(SignalKind::terminate()).map_err(failed)?,
        })
    }

    async fn received(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}
