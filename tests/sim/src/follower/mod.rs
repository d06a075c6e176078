//! The followers. Each runs the program's own role (`follower::role`) on a simulated [`machine`], with a data folder of
//! real files. Only the [`owner`] is a model.
//!
//! A process is one future, which the simulation polls itself: a paused process is not polled, and a killed one is
//! dropped. Woken processes run in the order of their numbers, so the order in which tokio wakes them has no effect.

mod cheating;
mod invitations;
mod keys;
mod machine;
mod owner;

use std::collections::BTreeSet;
use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use config::{Config, Role};
use follower::role::{FollowerView, PreparedFollower};
use kernel::NodeId;
use kernel::base::random::mix;
use kernel::model::checks::Service;
use kernel::model::members::Window;
use net::dial::Dialer;
use net::joining::applicant::token_file;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::network_faults::NetworkFaults;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use wire::message::{FromFollower, ToFollower};

use crate::net::{FollowerMessage, SuperMessage};
use crate::raft::Id;
use crate::random::Draw as _;
use crate::supers::CLUSTER;
use crate::world::{Event, World};
use crate::{Micros, PlantedBug, S, Scenario, services};
use cheating::Cheating;
use keys::Keys;
use machine::Machine;
use owner::Owner;

pub(crate) use keys::THIEF;

/// State of a follower's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Healthy,
    /// It was asked to stop, and says goodbye.
    Stopping,
    /// It has ended, or has not started yet.
    Dead,
    Paused,
    /// One of three pongs is lost.
    Flaky,
}

/// Whether the oracle expects that a follower's restart costs no strike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goodbye {
    /// The follower was healthy when it was asked to stop.
    Sent,
    /// The cluster has accepted that goodbye, or the follower had time to repeat it. It must get no strike.
    Binding,
}

#[derive(Debug)]
pub(crate) struct Follower {
    pub(crate) node: NodeId,
    key: NodeKey,
    keys: Keys,
    config: Config,
    machine: Arc<Machine>,
    process: Option<Process>,
    owner: Owner,
    pub(crate) health: Health,
    /// Time of death, if the follower is dead.
    pub(crate) dead_since_us: Option<Micros>,
    /// Time of its restart, if it has had no fault since.
    pub(crate) restarted_us: Option<Micros>,
    /// Its goodbye, if it has had no other fault since.
    pub(crate) goodbye: Option<Goodbye>,
    /// The last maintenance window that the cluster accepted, in true time.
    pub(crate) window: Option<Window>,
    /// `None` while it is honest.
    pub(crate) cheating: Option<Cheating>,
}

impl Follower {
    /// What the follower's API shows; `None` while no process runs.
    pub(crate) fn view(&self) -> Option<watch::Ref<'_, FollowerView>> {
        self.process.as_ref().map(|process| process.view.borrow())
    }

    pub(crate) fn set_clock(&self, offset_ms: i64) {
        self.machine.set_clock(offset_ms);
    }
}

struct Process {
    /// Ends with the error that the program would print.
    role: Pin<Box<dyn Future<Output = Result<(), String>>>>,
    /// The key with which it started.
    node: NodeId,
    waker: Waker,
    stop: CancellationToken,
    view: watch::Receiver<FollowerView>,
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Process").field("view", &*self.view.borrow()).finish_non_exhaustive()
    }
}

/// The followers whose processes can continue.
#[derive(Debug, Default)]
pub(crate) struct WokenFollowers {
    numbers: Mutex<BTreeSet<usize>>,
    pub(crate) notify: Notify,
}

struct FollowerWaker {
    at: usize,
    woken: Arc<WokenFollowers>,
}

impl Wake for FollowerWaker {
    fn wake(self: Arc<Self>) {
        self.woken.numbers.lock().unwrap().insert(self.at);
        self.woken.notify.notify_one();
    }
}

/// A folder for the files of all followers. It is in memory if possible, because followers sync each write.
pub(crate) fn data_folders() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a temporary folder")
}

/// Starts the role as the program does.
async fn run_role(
    config: Config,
    key: NodeKey,
    machine: Arc<Machine>,
    view: watch::Sender<FollowerView>,
    stop: CancellationToken,
) -> Result<(), String> {
    let folder = config.data_dir.as_path();
    let known = KnownPeers::open(folder).map_err(|error| error.to_string())?;
    let dialer = Dialer { key, known, network_faults: NetworkFaults::default() };
    let opened = PreparedFollower::open(&config, Some(folder), dialer, machine, &stop).await;
    let mut prepared = opened.map_err(|error| format!("{error:#}"))?;
    prepared.settings.token_file = Some(token_file(folder));
    prepared.run(view, stop).await.map_err(|error| error.to_string())
}

impl World {
    /// Creates the followers. Most of them start at the beginning.
    pub(crate) fn create_followers(&mut self) {
        let service =
            self.options.scenario.has_services().then(|| Service { port: services::PORT, ..Service::default() });
        let config =
            Config { cluster_id: CLUSTER.into(), ..Config::in_memory(Role::Follower, "", self.folders.path()) };
        for at in 0..self.plan.followers {
            let mut secret = [0; 32];
            for (i, bytes) in secret.chunks_mut(8).enumerate() {
                bytes.copy_from_slice(&mix(mix(self.seed) ^ (at * 8 + i) as u64).to_le_bytes());
            }
            let key = NodeKey::from_seed(&secret);
            let late = at >= 8
                && !matches!(self.options.scenario, Scenario::Shipped | Scenario::Scripted(_))
                && self.random.chance_bp(2_000);
            let begin_us = if late { self.random.below(self.plan.faults_end_us / 2) } else { self.random.below(3 * S) };
            self.oracle.members.insert(key.id(), at);
            self.followers.push(Follower {
                node: key.id(),
                keys: Keys::of(&key),
                key,
                config: Config {
                    data_dir: self.folders.path().join(at.to_string()),
                    service: service.clone(),
                    ..config.clone()
                },
                machine: Arc::new(Machine::new(self.begin, self.random.next_u64())),
                process: None,
                owner: Owner::default(),
                health: Health::Dead,
                dead_since_us: None,
                restarted_us: None,
                goodbye: None,
                window: None,
                cheating: None,
            });
            self.schedule(begin_us, Event::Install { at });
        }
    }

    /// Starts a process, which has only its key, its config and its files.
    pub(crate) fn start_follower(&mut self, at: usize) {
        self.log_event(|_| format!("follower {at} starts"));
        let waker = Waker::from(Arc::new(FollowerWaker { at, woken: Arc::clone(&self.woken) }));
        let follower = &mut self.followers[at];
        if self.options.bug == PlantedBug::LostFiles {
            let _has_no_files = std::fs::remove_dir_all(&follower.config.data_dir);
        }
        let ((view_tx, view), stop) = (watch::channel(FollowerView::default()), CancellationToken::new());
        let (config, key) = (follower.config.clone(), follower.key.clone());
        let role = run_role(config, key, Arc::clone(&follower.machine), view_tx, stop.clone());
        waker.wake_by_ref();
        // tokio's budget is for one task, and all followers share the simulation's task.
        let role = Box::pin(tokio::task::unconstrained(role));
        follower.process = Some(Process { role, node: follower.node, waker, stop, view });
        follower.health = Health::Healthy;
    }

    /// Asks the process to stop, as SIGTERM does.
    pub(crate) fn stop_follower(&mut self, at: usize) {
        self.followers[at].health = Health::Stopping;
        self.followers[at].process.iter().for_each(|process| process.stop.cancel());
    }

    /// Ends the process. Unless `silently`, the machine still runs and closes the connections.
    pub(crate) fn kill_follower(&mut self, at: usize, silently: bool) {
        let follower = &mut self.followers[at];
        (follower.process, follower.health) = (None, Health::Dead);
        if silently {
            follower.machine.take_sent();
        }
        self.forward_sent(at);
    }

    /// Ends a pause, or the loss of pongs.
    pub(crate) fn resume_follower(&mut self, at: usize) {
        let follower = &mut self.followers[at];
        let Some(process) = &follower.process else { return };
        if process.node == follower.node {
            process.waker.wake_by_ref();
            follower.health = Health::Healthy;
        } else {
            // Its key was replaced during the fault. Supers refuse the old key, so the owner restarts it with the new one.
            self.kill_follower(at, false);
            self.start_follower(at);
        }
    }

    /// Runs the woken processes until all of them wait.
    pub(crate) fn run_followers(&mut self) {
        loop {
            let Some(at) = self.woken.numbers.lock().unwrap().pop_first() else { return };
            let follower = &mut self.followers[at];
            let Some(process) = follower.process.as_mut().filter(|_| follower.health != Health::Paused) else {
                continue;
            };
            let polled = process.role.as_mut().poll(&mut Context::from_waker(&process.waker));
            self.forward_sent(at);
            if let Poll::Ready(result) = polled {
                let was_stopping = self.followers[at].health == Health::Stopping;
                self.kill_follower(at, false);
                if !was_stopping {
                    self.handle_exit(at, &result.err().unwrap_or_default());
                }
            }
        }
    }

    /// Passes what a process has sent to the network.
    fn forward_sent(&mut self, at: usize) {
        for (to, stream, message) in self.followers[at].machine.take_sent() {
            match &message {
                FollowerMessage::Stream(FromFollower::Pong(_))
                    if self.followers[at].health == Health::Flaky && self.random.below(3) == 0 =>
                {
                    continue;
                }
                FollowerMessage::Stream(FromFollower::Pong(pong)) => {
                    if let Some(cheating) = &mut self.followers[at].cheating {
                        cheating.note_answer(to, stream, pong);
                    }
                }
                FollowerMessage::Connect => self.log_event(|_| format!("follower {at} dials super {to}")),
                FollowerMessage::Close => {
                    self.count("connections closed");
                    self.log_event(|_| format!("follower {at} closes its connection to super {to}"));
                }
                FollowerMessage::Stream(_)
                | FollowerMessage::KeepAlive
                | FollowerMessage::Directory
                | FollowerMessage::Claim(_) => {}
            }
            self.send_to_super(at, to, stream, message);
        }
    }

    /// Handles a message from a super. A paused process reads it when it continues.
    pub(crate) fn receive_from_super(&mut self, at: usize, from: Id, stream: u64, message: SuperMessage) {
        if self.followers[at].health == Health::Dead {
            return;
        }
        if let SuperMessage::ClaimAnswer { sequence, answer } = &message {
            return self.handle_claim_answer(at, *sequence, answer);
        }
        if let SuperMessage::Stream(message) = &message {
            if let ToFollower::Refused(refused) = &**message {
                self.log_event(|_| format!("super {from} refuses follower {at}: {}", refused.refusal.code()));
            } else if let ToFollower::Welcome(_) = &**message {
                self.log_event(|_| format!("super {from} welcomes follower {at}"));
            }
        }
        let is_close = matches!(message, SuperMessage::Close);
        if !self.followers[at].machine.receive(stream, message) && !is_close {
            self.send_to_super(at, from, stream, FollowerMessage::Close);
        }
    }
}
