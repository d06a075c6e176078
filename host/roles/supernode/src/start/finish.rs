//! The last steps of a start, which need the cluster's state.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use config::Config;
use kernel::State;
use kernel::model::policies::Slot;
use local::tasks::Tasks;
use rest::Context;
use rest::bus::Events;
use server::{Base, Node};

use super::replica::Replica;
use crate::group::Group;
use crate::policy_manager::{Obstacle, ProposalResult, ReloadResult, Waiting};
use crate::rounds::main_loop::Supernode;
use crate::shadow::{self, ShadowRunner};
use crate::{SuperPart, addresses};

/// How often a new cluster tries again to activate its policies, before its rounds begin without them.
const FOUNDER_RETRIES: u32 = 10;
/// How long a compiling super leads after it has offered leadership to all others, which may be compiling too.
const OFFER_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct Startup {
    pub part: Arc<SuperPart>,
    pub replica: Replica,
    pub grpc: SocketAddr,
    pub rest: SocketAddr,
    /// Whether this super, if it is empty, waits until an operator adds it.
    pub waits_for_operator: bool,
}

impl Startup {
    /// Prepares the policies, opens the API, and starts `rounds`. A super that waits to be added to a cluster, or for
    /// the compiler, opens its API at once, and does the rest in a task.
    pub async fn finish(self, base: Base, context: &Arc<Context>, rounds: Box<Supernode>) -> anyhow::Result<Node> {
        let group = self.part.group.clone();
        let tasks = base.tasks.clone();
        let config = base.config.clone();

        base.startup_router.set_waiting_for("the super is preparing its policies");
        self.part.policies.load_file(&config).await?;
        self.part.policies.set_new_super(self.replica.joins);
        let has_state = group.read(State::is_created);
        let is_quick = has_state && !self.part.policies.is_start_slow();
        let prepared =
            if is_quick && group.exclusion().is_none() { self.prepare(&config, &tasks).await } else { Ok(()) };
        self.part.alerts.begin_watching();

        // A super that is excluded from its group serves only its own API, which shows the reason. This is checked
        // again, because the super may learn of its exclusion while it prepares its policies.
        if let Some(why) = group.exclusion() {
            tracing::error!("this super does not participate in its group: {why}");
            return Ok(base.finish(context, Some(self.grpc))?.with_replica(self.part));
        }
        prepared?;

        let running = base.finish(context, Some(self.grpc))?.with_replica(self.part.clone());
        let events = context.events.clone();
        if is_quick {
            self.run_policies(events, &tasks);
            tasks.spawn("the super's loop", Box::pin(rounds.run()));
            return Ok(running);
        }

        if self.waits_for_operator && !has_state {
            self.replica.addresses.log_waiting(&config, self.part.node);
        }
        tasks.clone().spawn("joining", async move {
            let draining = tasks.draining();
            tokio::select! {
                () = draining.cancelled() => return anyhow::Ok(()),
                joined = async { if has_state { Ok(()) } else { group.wait_until_joined().await } } => joined?,
            }
            tokio::select! {
                () = draining.cancelled() => return Ok(()),
                prepared = self.prepare(&config, &tasks) => prepared?,
            }

            self.run_policies(events, &tasks);
            rounds.run().await
        });
        Ok(running)
    }

    async fn prepare(&self, config: &Config, tasks: &Tasks) -> anyhow::Result<()> {
        let part = &self.part;
        let replica = &self.replica;

        // A reload can set it again while the compiler works.
        part.listed.set(config);

        // Compile the active policies before any round opens, even if this super reported them as ready before it
        // restarted.
        part.policies.compile_for_start().await?;
        tasks.spawn("preparing policies", part.policies.clone().run(tasks.draining()));
        tokio::select! {
            biased;
            () = part.policies.wait_for_active() => {}
            never = self.avoid_leadership() => match never {},
        }

        // A start must not wait for other supers, so in a group the task of `run_policies` applies the file.
        if part.policies.is_alone() {
            self.apply_file().await?;
        }

        let checks = part.checks.clone();
        let store = Arc::clone(&part.store);
        if let Err(error) = tokio::task::spawn_blocking(move || checks.load_latest(&store)).await? {
            tracing::warn!(%error, "cannot read the checks of the last round; results are missing until the next one");
        }

        self.update_own_address().await;
        addresses::warn_missing_supers(&part.group, part.node, &replica.addresses.others);

        if let Some(marker) = &replica.marker {
            let cluster = part.group.read(|state| state.group.cluster.clone());
            marker.write(&cluster.to_string());
            // A super that knows others waits for them, instead of creating a cluster.
            if let Some((warning, hint)) = marker.missing_warning().filter(|_| replica.addresses.is_alone()) {
                tracing::warn!(hint, "{warning}");
            }
            server::write_identity(&config.data_dir, &cluster, part.node);
        }

        log_start(config, part, self.grpc, self.rest, replica.created);
        Ok(())
    }

    /// Transfers leadership whenever this super has it, because it opens no round before its start has ended.
    async fn avoid_leadership(&self) -> Infallible {
        let group = &self.part.group;
        let mut leadership = group.leadership();
        loop {
            let mut others = group.read(|state| state.group.seats.clone());
            others.retain(|row| row.holder.node != self.part.node);
            others.sort_by_key(|row| !row.reported);

            for other in others {
                let leads = leadership.wait_for(|now| now.ready).await.is_ok();
                if leads && let Err(error) = group.transfer_leadership(Some(other.holder.node)).await {
                    tracing::warn!(%error, "this super is still compiling, and could not transfer leadership");
                }
            }
            tokio::time::sleep(OFFER_INTERVAL).await;
        }
    }

    /// Applies the config file before the next round, which may be the first one.
    async fn apply_file(&self) -> anyhow::Result<()> {
        let part = &self.part;
        let mut reload = part.policies.apply_file().await?;
        let mut retries = 0..FOUNDER_RETRIES;
        while first_obstacles(&part.group, &reload).iter().any(|obstacle| match obstacle {
            Obstacle::Compiling => true,
            // As on a slow disk.
            Obstacle::FailedStep(_) => retries.next().is_some(),
            Obstacle::Approvers { .. }
            | Obstacle::Supers { .. }
            | Obstacle::Validators { .. }
            | Obstacle::Concerns(_)
            | Obstacle::AutomaticReturn => false,
        }) {
            tokio::time::sleep(Duration::from_secs(1)).await;
            reload = part.policies.apply_file().await?;
        }

        check_founder_policies(&part.group, &reload)
    }

    /// Starts the tasks that run shadows and spot checks, and activate the policies of the config file.
    fn run_policies(&self, events: Events, tasks: &Tasks) {
        let part = &self.part;
        let runner = Box::new(ShadowRunner {
            group: part.group.clone(),
            store: Arc::clone(&part.store),
            policies: part.policies.clone(),
            events,
            metrics: Arc::clone(&part.metrics),
            shadows: part.shadows.clone(),
        });

        tasks.spawn("shadows", shadow::run(runner, tasks.draining()));
        tasks.spawn("spot checks", part.checks.clone().run_spot_checks(part.node, tasks.draining()));
        tasks.spawn("edits of the config file", part.policies.clone().run_file_edits(tasks.draining()));
    }

    /// Updates the address of this super in the cluster's state, and so in the directory, after the super has moved.
    /// This happens only if it is the only super. In a larger group an operator has to change the address.
    async fn update_own_address(&self) {
        let ours = self.part.node;
        let address = &self.replica.addresses.address;
        let before = self.part.group.read(|state| match state.group.seats.as_slice() {
            [row] if row.holder.node == ours => Some(row.holder.address.clone()),
            _ => None,
        });
        let Some(before) = before.filter(|before| before != address) else { return };

        match self.part.group.add(ours, address.clone()).await {
            Ok(_) => {
                tracing::info!(from = before, to = address, "this super's address changed; updated it in the cluster")
            }
            Err(error) => {
                let cure = format!("run `pingward cluster add {ours}@{address}`");
                tracing::warn!(
                    from = before, to = address, %error, cure,
                    "this super's address changed, but the cluster could not be updated"
                );
            }
        }
    }
}

/// Why the first round would lack policies of the config.
fn first_obstacles<'a>(group: &Group, reload: &'a ReloadResult) -> Vec<&'a Obstacle> {
    let mut obstacles = Vec::new();
    for (slot, outcome) in &reload.slots {
        if let ProposalResult::Waiting(Waiting { obstacle, .. }) = outcome
            && group.read(|state| state.lacks_first_policy(*slot))
        {
            obstacles.push(obstacle);
        }
    }
    obstacles
}

/// Fails if a policy of the config was rejected and its slot has no active policy for the first round. Later, a
/// rejected policy changes nothing, because the active one stays.
fn check_founder_policies(group: &Group, reload: &ReloadResult) -> anyhow::Result<()> {
    for (slot, outcome) in &reload.slots {
        if let ProposalResult::Refused { component, findings } = outcome
            && group.read(|state| state.lacks_first_policy(*slot))
        {
            bail!("the {slot} policy {component} was rejected:\n  {}", findings.join("\n  "));
        }
    }
    Ok(())
}

/// Logs what an operator needs to know about a super that has started.
fn log_start(config: &Config, part: &SuperPart, grpc: SocketAddr, rest: SocketAddr, created: bool) {
    let (cluster, settled, members) =
        part.group.read(|state| (state.group.cluster.to_string(), state.rounds.settled.0, state.members.queue.len()));
    let message = if created { "created a new cluster" } else { "opened the existing cluster" };
    let public_url = part.public_url.as_deref();
    tracing::info!(cluster, node = %part.node, %grpc, %rest, public_url, settled, members, "{message}");

    for slot in Slot::ALL {
        let active = part.group.read(|state| {
            state
                .active(slot)
                .map(|(_, row)| (format!("{} {}", row.description.name, row.description.version), row.config.clone()))
        });
        match active {
            Some((name, config)) => tracing::info!(slot = slot.name(), name, config, "policy active"),
            None if slot == Slot::Check => {}
            None => tracing::warn!(slot = slot.name(), "no active policy; the slot is neutral"),
        }
    }

    if created {
        let scheme = if config.tls.is_some() { "https" } else { "http" };
        let console = public_url.map_or_else(|| format!("{scheme}://{rest}"), String::from);
        let file = config.file.display();
        tracing::info!("open the console at {console}, or run `pingward status --config {file}`");
    }
    if part.in_memory {
        tracing::warn!(
            "storage = \"memory\": acknowledged changes are lost at a restart, and every start creates a new cluster"
        );
    }
}
