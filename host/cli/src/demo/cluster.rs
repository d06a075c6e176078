//! The nodes of the demo: starts, stops and restarts them, and makes them misbehave.

mod fault;
mod listed;
mod member;
mod owner;
mod page;
mod policies;
mod readings;
mod services;
mod show;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use api::problem::Problem;
use config::Role;
use kernel::model::policies::Slot;
use kernel::model::records::Validator;
use kernel::observe::checks::filter::Network;
use kernel::{Amount, AuthMethod, ClusterEvent, Command, NodeId, Operate, Operation, Reply, State};
use net::listen::Limits;
use net::listen::http_gate::{HttpGate, HttpLimits};
use net::listen::proxy::TrustedProxies;
use net::network_faults::NetworkFaults;
use node::{LocalValidators, StartOptions};
use prometheus_client::metrics::counter::Counter;
use raft::{ChangeError, RefusalCode};
use records::RecordsPart;
use supernode::SuperPart;
use supernode::group::{Applied, Group};
use tokio::sync::broadcast::Receiver;
use tokio::sync::watch;

use super::Options;
use super::mirror::Mirror;
use crate::client::{ApiClient, claim};
use crate::failure::Failure;
use crate::text::pluralize;
use listed::ListedMirror;
use member::DemoNode;
use owner::Owner;
use policies::{policies, swap_text};

pub use policies::{default_source, source};

/// The super that creates the cluster.
pub(super) const FOUNDER: &str = "super-1";
/// The admin token of all nodes of a demo without a data folder.
pub(super) static ADMIN_TOKEN: LazyLock<Option<String>> = LazyLock::new(|| rest::access::generate_token().ok());
/// Timeout for a new super to catch up and become a voter.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between two attempts to make a new super a voter.
const JOIN_RETRY: Duration = Duration::from_millis(100);
/// Longest message delay that the console accepts.
pub const MAX_LAG: Duration = Duration::from_secs(60);
/// The address of all mirrors, and the only special address that the supers may check.
const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// Number of followers that start at the same time. Each start needs processor time for a certificate and TLS
/// handshakes.
const CONCURRENT_STARTS: usize = 32;

/// All nodes of the demo.
pub struct Cluster {
    supers: Vec<DemoNode>,
    validators: Vec<DemoNode>,
    followers: Vec<DemoNode>,
    listed: Vec<ListedMirror>,
    /// The mirrors of followers, listed members and guests. A mirror keeps running when its follower is killed.
    mirrors: BTreeMap<NodeId, Mirror>,
    mirror_gate: Arc<HttpGate>,
    flaky_count: usize,
    owner: Owner,
    round_ms: u64,
    network_faults: NetworkFaults,
    local_validators: LocalValidators,
}

impl Cluster {
    /// Starts the first super, which creates the cluster.
    pub async fn start_super(options: &Options) -> Result<Self, Failure> {
        check_free(options.rest)?;

        let network_faults = NetworkFaults::enabled();
        let mut founder = DemoNode::new(Role::Super, FOUNDER, options, &network_faults)?;
        founder.config.rest = options.rest;

        // A rejected connection would be a failed check, so the mirrors accept as many as a super does.
        let mirror_limits = HttpLimits { connections: Limits::GRPC.connections, ..HttpLimits::REST };
        let flaky = options.flaky.into();
        let mut cluster = Self {
            supers: Vec::new(),
            validators: Vec::new(),
            followers: Vec::new(),
            listed: Vec::new(),
            mirrors: BTreeMap::new(),
            mirror_gate: HttpGate::new(TrustedProxies::default(), mirror_limits, Counter::default()),
            flaky_count: flaky,
            owner: Owner::new(options)?,
            round_ms: options.round_ms,
            network_faults,
            local_validators: LocalValidators::default(),
        };

        Box::pin(cluster.start_prepared_super(founder, options)).await?;
        Ok(cluster)
    }

    /// Starts the other supers and adds them to the group.
    pub async fn start_supers(&mut self, options: &Options) -> Result<(), Failure> {
        for number in 2..=options.supers {
            let mut member = DemoNode::new(Role::Super, &format!("super-{number}"), options, &self.network_faults)?;
            member.config.rest = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            member.config.supers = self.supers.iter().map(DemoNode::address).collect();
            let name = member.name().to_owned();
            let key = member.key.id();
            let address = Box::pin(self.start_prepared_super(member, options)).await?;

            let failed = |why: String| Failure::new(format!("{name} cannot join: {why}"), "start the demo again");
            let group = self.group().ok_or_else(|| failed("no super runs".into()))?;

            let joining = tokio::time::timeout(JOIN_TIMEOUT, async {
                // With an existing data folder, the super may be a member already.
                while !group.has_member(&key) {
                    match group.add(key, address.clone()).await {
                        Ok(_) => break,
                        // The promotion of the super before it may not have ended on the leader.
                        Err(ChangeError::Refused { code: RefusalCode::Busy, .. }) => {
                            tokio::time::sleep(JOIN_RETRY).await
                        }
                        Err(error) => return Err(failed(error.to_string())),
                    }
                }

                // The super must catch up first.
                while let Err(error) = group.promote(key).await {
                    tracing::debug!(%error, "super is not a voter yet");
                    tokio::time::sleep(JOIN_RETRY).await;
                }
                Ok(())
            });
            joining.await.map_err(|_| failed(format!("it did not catch up within {} s", JOIN_TIMEOUT.as_secs())))??;
        }
        Ok(())
    }

    /// Starts a super with the demo's policies and settings. Returns its gRPC address.
    async fn start_prepared_super(&mut self, mut member: DemoNode, options: &Options) -> Result<String, Failure> {
        member.local_validators = self.local_validators.clone();
        member.config.public_addresses = true;
        member.config.policies = policies(options);

        let interval = options.round_ms.to_string();
        member
            .config
            .settings
            .set("round.interval_ms", &interval)
            .map_err(|error| Failure::usage(format!("--interval {interval}ms: {error}"), "1s is the default"))?;
        member.config.configured_settings.push(("round.interval_ms".into(), interval));

        member.config.settings.set("checks.mode", "enforce").map_err(|error| Failure::plain(error.to_string()))?;
        member.config.configured_settings.push(("checks.mode".into(), "enforce".into()));
        member.config.check_filter.networks = vec![Network { address: LOOPBACK, prefix: 32 }];

        member.start().await?;
        if let Some(node) = &member.node {
            // After a restart, the super must have the same addresses, so that the other nodes find it.
            member.config.rest = node.rest_address();
            member.config.grpc = node.grpc_address().unwrap_or(member.config.grpc);
        }

        let address = member.config.grpc.to_string();
        self.supers.push(member);
        Ok(address)
    }

    /// Starts the validators and adds them to the set.
    pub async fn start_validators(&mut self, options: &Options) -> Result<(), Failure> {
        for number in 1..=options.validators {
            let mut member =
                DemoNode::new(Role::Validator, &format!("validator-{number}"), options, &self.network_faults)?;
            member.config.supers = self.supers.iter().map(DemoNode::address).collect();
            member.config.rest = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            member.local_validators = self.local_validators.clone();

            member.start().await?;
            if let Some(node) = &member.node {
                member.config.rest = node.rest_address();
                member.config.grpc = node.grpc_address().unwrap_or(member.config.grpc);
            }

            let node = member.key.id();
            let name = member.name().to_owned();
            let address = member.config.grpc.to_string();
            self.validators.push(member);

            let validator = Validator { node, name: name.clone(), address, has_connected: false };
            let group = self.group().ok_or_else(|| self.no_super_runs())?;
            let operation = Operation::AddValidator(validator);
            let operate = Operate {
                by: AuthMethod::Console,
                reason: String::new(),
                now_ms: group.now_ms(),
                operation,
                author: None,
            };
            let added = group.propose(Command::Operate(operate)).await;

            let failed =
                |why: String| Failure::new(format!("{name} cannot be a validator: {why}"), "start the demo again");
            match added {
                Ok(Ok(_)) => {}
                Ok(Err(reject)) => return Err(failed(Problem::from(reject).detail)),
                Err(error) => return Err(failed(error.to_string())),
            }
        }
        Ok(())
    }

    /// Chooses the running follower to which record `number` is submitted, in round-robin order. `None` if no follower
    /// runs or there are no validators.
    pub fn record_target(&self, number: usize) -> Option<(String, RecordsPart)> {
        if self.validators.is_empty() {
            return None;
        }
        let up: Vec<&DemoNode> = self.followers.iter().filter(|member| member.node.is_some()).collect();
        let member = up.get(number.checked_rem(up.len())?)?;
        Some((member.name().to_owned(), node::records_of(member.context.as_ref()?)?.clone()))
    }

    pub async fn start_followers(&mut self, options: &Options) -> Result<(), Failure> {
        for number in 1..=options.followers {
            let mut member =
                DemoNode::new(Role::Follower, &format!("follower-{number}"), options, &self.network_faults)?;
            member.config.supers = self.supers.iter().map(DemoNode::address).collect();
            member.config.rest = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            member.config.service = Some(self.start_service(member.key.id()).await?);
            self.followers.push(member);
        }

        for batch in self.followers.chunks_mut(CONCURRENT_STARTS) {
            let mut starting = tokio::task::JoinSet::new();
            for (at, member) in batch.iter().enumerate() {
                let parts = StartOptions {
                    disk: member.disk.clone(),
                    records: member.records.clone(),
                    key: Some(member.key.clone()),
                    follower_faults: Arc::clone(&member.faults),
                    network_faults: self.network_faults.clone(),
                    ..StartOptions::default()
                };
                let config = member.config.clone();
                starting.spawn(async move { (at, node::start(config, parts).await) });
            }

            while let Some(started) = starting.join_next().await {
                let (at, node) = started
                    .map_err(|error| Failure::plain(format!("the start of a follower was interrupted: {error}")))?;
                let node = node.map_err(|error| {
                    Failure::new(
                        format!("a follower cannot start: {error:#}"),
                        "try fewer with --followers N, or raise the limit of open files (`ulimit -n`)",
                    )
                })?;
                if let Some(member) = batch.get_mut(at) {
                    member.context = Some(node.context());
                    member.node = Some(node);
                }
            }
        }
        Ok(())
    }

    /// URL of the REST API of the first running super.
    pub fn rest_url(&self) -> String {
        let up = self.supers.iter().find(|member| member.node.is_some()).or(self.supers.first());
        up.map_or_else(String::new, |member| format!("http://{}", member.config.rest))
    }

    /// Names of the followers that play the script: the last ones.
    pub fn flaky(&self) -> Vec<String> {
        let good = self.followers.len().saturating_sub(self.flaky_count);
        self.followers.iter().skip(good).map(|member| member.name().to_string()).collect()
    }

    /// The super to read from: the leader, or the first running super if there is no leader.
    fn preferred_super(&self) -> Option<&DemoNode> {
        let runs = |member: &&DemoNode| member.node.is_some();
        // A disconnected super may still act as leader in an older term, so the highest term wins.
        let leads = |member: &&DemoNode| member.leadership().filter(|now| now.ready).map(|now| now.term);
        let leader = self.supers.iter().filter(|member| leads(member).is_some()).max_by_key(leads);
        leader.or_else(|| self.supers.iter().find(runs))
    }

    fn super_part(&self) -> Option<&SuperPart> {
        self.preferred_super().and_then(DemoNode::super_part)
    }

    fn group(&self) -> Option<Group> {
        self.super_part().map(|part| part.group.clone())
    }

    /// Reads the cluster's state; `None` while no super runs.
    pub fn read<T>(&self, f: impl FnOnce(&State) -> T) -> Option<T> {
        self.super_part().map(|part| part.group.read(f))
    }

    /// Subscribes to the events of the preferred super, and returns its key too. `None` while no super runs.
    pub fn events(&self) -> Option<(NodeId, Receiver<Arc<ClusterEvent>>)> {
        let source = self.preferred_super()?;
        Some((source.key.id(), source.super_part()?.group.events()))
    }

    /// Watches the log of the preferred super. `None` while no super runs.
    pub fn applied(&self) -> Option<watch::Receiver<Applied>> {
        self.super_part().map(|part| part.group.applied())
    }

    /// Key of the super whose events should be shown.
    pub fn event_source(&self) -> Option<NodeId> {
        self.preferred_super().map(|source| source.key.id())
    }

    /// Waits until a super fails, and returns its name and the reason.
    pub async fn wait_for_failure(&self) -> String {
        let failing = self.supers.iter().filter_map(|member| {
            let node = member.node.as_ref()?;
            Some(Box::pin(async move { format!("{}: {}", member.name(), node.wait_until_failed().await) }))
        });
        let failing: Vec<_> = failing.collect();

        if failing.is_empty() {
            return std::future::pending().await;
        }
        futures_util::future::select_all(failing).await.0
    }

    fn member(&self, name: &str) -> Result<&DemoNode, Failure> {
        let mut all = self.supers.iter().chain(&self.validators).chain(&self.followers);
        all.find(|member| member.name() == name).ok_or_else(|| self.unknown_node(name))
    }

    fn member_mut(&mut self, name: &str) -> Result<&mut DemoNode, Failure> {
        let failure = self.unknown_node(name);
        let mut all = self.supers.iter_mut().chain(&mut self.validators).chain(&mut self.followers);
        all.find(|member| member.name() == name).ok_or(failure)
    }

    fn unknown_node(&self, name: &str) -> Failure {
        if self.is_listed(name) {
            return Failure::new(format!("{name} comes from a list, and runs no node"), format!("try `break {name}`"));
        }

        let near = kernel::nearest(
            name,
            self.supers.iter().chain(&self.validators).chain(&self.followers).map(DemoNode::name),
        );
        let supers = self.supers.iter().chain(&self.validators).map(DemoNode::name).collect::<Vec<_>>().join(", ");
        let all = format!("the nodes are {supers} and follower-1 to follower-{}", self.followers.len());
        let near = near.map(|near| format!("did you mean `{near}`?"));
        Failure::new(format!("there is no node `{name}`"), near.unwrap_or(all))
    }

    pub fn follower_key(&self, name: &str) -> Option<NodeId> {
        self.followers.iter().find(|member| member.name() == name).map(|member| member.key.id())
    }

    /// Whether a follower is running.
    pub fn is_up(&self, name: &str) -> bool {
        self.followers.iter().any(|member| member.name() == name && member.node.is_some())
    }

    /// Sends a follower's claim to the API: all earned points, or `excess` more than those.
    pub async fn claim(&mut self, name: &str, excess: Option<u64>) -> Result<(), Failure> {
        let member = self.member(name)?;
        if member.config.role != Role::Follower {
            return Err(Failure::new(format!("a {} earns nothing", member.config.role), "name a follower"));
        }

        let key = member.key.clone();
        let earned = self.read(|state| state.members.get(&key.id()).map_or(0, |member| member.hot.earned.0));
        let Some(earned) = earned else { return Err(self.no_super_runs()) };
        let amount = match excess {
            Some(excess) => Amount::Exactly(u64::try_from(earned).unwrap_or(0).saturating_add(excess)),
            None => Amount::All,
        };

        if self.is_owned(key.id()) {
            return self.claim_as_owner(key.id(), amount).await;
        }
        claim(&ApiClient::url(&self.rest_url())?, &key, amount).await.map(drop)
    }

    /// Replaces a slot's policy. The returned future may take seconds, because it compiles the policy. It borrows
    /// nothing, so that it can run as a separate task.
    pub fn swap(
        &self,
        slot: Slot,
        component: &str,
        config: Option<&str>,
    ) -> Result<impl Future<Output = Result<String, Failure>> + use<>, Failure> {
        let Some(part) = self.super_part() else { return Err(self.no_super_runs()) };
        let source = source(slot, component, config)
            .map_err(|error| Failure::new(format!("the config: {error}"), "write it as JSON, such as {\"warn\":3}"))?;

        let policies = part.policies.clone();
        let component = component.to_string();
        Ok(async move {
            let outcome = policies.swap(slot, &source, AuthMethod::Console).await;
            let outcome = outcome.map_err(|error| Failure::new(error.to_string(), "wait a round, then retry"))?;
            swap_text(slot, &component, outcome)
        })
    }

    /// Sends an operator's decision on behalf of the console.
    pub async fn operate(&self, operation: Operation) -> Result<String, Failure> {
        let Some(part) = self.super_part() else { return Err(self.no_super_runs()) };
        let accepts_nothing = matches!(operation, Operation::AcceptMoves(Slot::Ban))
            && part.group.read(|state| !state.slot(Slot::Ban).row.has_held_moves);
        if accepts_nothing {
            return Ok("no suspension or ban is paused; nothing was changed".into());
        }

        let by = AuthMethod::Console;
        let operate =
            Operate { by, reason: "typed by hand".into(), now_ms: part.group.now_ms(), operation, author: None };

        match part.group.propose(Command::Operate(operate)).await {
            Ok(Ok(Reply::From { round, .. })) => Ok(format!("accepted: it applies from round {round} on")),
            Ok(Ok(Reply::Cancelled { .. })) => Ok("cancelled the scheduled change; the active policy stays".into()),
            Ok(Ok(Reply::Changed { count })) => {
                let up = pluralize(&count, "node", "nodes");
                Ok(format!("accepted: the new baseline is the {up} that answered in the last round"))
            }
            Ok(Ok(_)) => Ok("accepted: it applies from the next settlement".into()),
            Ok(Err(reject)) => Err(Failure::plain(Problem::from(reject).detail)),
            Err(error) => Err(Failure::plain(error.to_string())),
        }
    }

    pub fn no_super_runs(&self) -> Failure {
        let first = self.supers.first().map_or(FOUNDER, DemoNode::name);
        Failure::new("no super runs", format!("`restart {first}` first"))
    }

    /// Stops all nodes. The supers stop first, one after the other, so that no follower gets a strike.
    pub async fn stop(self) -> Result<(), Failure> {
        self.network_faults.heal();
        let mut stopped = Ok(());
        for member in self.supers {
            if let Some(node) = member.node {
                stopped = stopped.and(node.stop().await);
            }
        }

        for member in self.followers.into_iter().chain(self.validators) {
            if let Some(node) = member.node {
                node.kill().await;
            }
        }

        Ok(stopped?)
    }
}

/// Checks the REST address before anything starts, because a port in use is the most common problem.
fn check_free(address: SocketAddr) -> Result<(), Failure> {
    match TcpListener::bind(address) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => Err(Failure::new(
            format!("{address} is in use by another program, maybe another demo"),
            "use any free port with `--rest 127.0.0.1:0`, or choose one with `--rest IP:PORT`",
        )),
        Err(error) => Err(Failure::new(
            format!("cannot listen on {address}: {error}"),
            "choose an address of this machine with `--rest IP:PORT`",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_in_use_is_reported_with_a_hint() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let failure = check_free(taken.local_addr().unwrap()).unwrap_err();
        assert!(failure.hint.unwrap().contains("--rest 127.0.0.1:0"));
        assert!(check_free("127.0.0.1:0".parse().unwrap()).is_ok());
    }
}
