//! A cluster with many members, and simulated observations of its super.

use anyhow::{Result, anyhow, bail};
use kernel::base::envelope::CLAIM_TYPE;
use kernel::base::id::{ClusterId, Digest, Genesis, LogIndex, NodeId, ProtocolVersion, RoundId, Seat, Signature, Term};
use kernel::base::limits::CHUNK_BYTES;
use kernel::base::random::Random;
use kernel::machine::command::{
    AuthMethod, Chunk, Claim, Command, CreateCluster, Entry, Ip, Join, Operate, Operation, RaiseLevel, Ready, Stage,
    StartTerm, Super,
};
use kernel::machine::features::FeatureLevel;
use kernel::machine::outcome::{Rejection, RowWrite};
use kernel::machine::settings::Settings;
use kernel::machine::state::State;
use kernel::policies::columns::DecisionInputs;
use kernel::policies::decide::{Description, LimitSettings, Slot};
use kernel::round::{
    Bits, GuardResult, Indexed, OpenRound, PartialReport, Report, SeatReport, SignedPartialReport, fact, rtt_code,
};
use kernel::signed::Proof;
use net::keys::NodeKey;
use policy::{Admitted, Engine};
use serde_json::{Value, json};
use store::Store;

const REWARD: &[u8] = include_bytes!("../prebuilt/reward-flat.wasm");
const BAN: &[u8] = include_bytes!("../prebuilt/ban-strikes.wasm");
const REWARD_CONFIG: &str = r#"{"points_per_round":10}"#;
/// A config that never suspends members, so that the queue and the work stay the same in all rounds.
const BAN_CONFIG: &str = r#"{"ban":10000,"ban_rounds":60,"suspend":10000,"warn":2}"#;

/// Commands per commit during the setup, as in the checkpoints of a busy super.
const BATCH: usize = 3_000;
/// In each round, about one in this many members is absent.
const MISSING: u64 = 100;
/// Only the first members have private keys, because creating a million would take long.
pub(crate) const SIGNERS: u32 = 100;

/// A cluster and its store.
pub(crate) struct BenchCluster {
    pub(crate) state: State,
    pub(crate) store: Store,
    pub(crate) now_ms: u64,
    observer: SimulatedObserver,
    entries: Vec<Entry>,
    writes: Vec<RowWrite>,
}

/// The default policies, ready to run.
pub(crate) struct DefaultPolicies {
    pub(crate) reward: Admitted,
    pub(crate) ban: Admitted,
    ban_config: &'static str,
}

impl DefaultPolicies {
    /// Admits both policies.
    pub(crate) fn admit() -> Result<Self> {
        Self::with_ban_config(BAN_CONFIG)
    }

    /// Admits both policies, the ban policy with this config.
    pub(crate) fn with_ban_config(ban_config: &'static str) -> Result<Self> {
        let (engine, limits) = (Engine::new()?, LimitSettings::default());
        let admit = |slot, component, config| {
            policy::admit(&engine, slot, component, config, &limits).map_err(|findings| anyhow!("{findings}"))
        };
        Ok(Self {
            reward: admit(Slot::Reward, REWARD, REWARD_CONFIG)?,
            ban: admit(Slot::Ban, BAN, ban_config)?,
            ban_config,
        })
    }

    /// The data from which [`activation_commands`] creates the commands for both policies.
    pub(crate) fn initial_policies(&self) -> [InitialPolicy<'_>; 2] {
        let Self { reward, ban, ban_config } = self;
        [
            InitialPolicy {
                slot: Slot::Reward,
                component: REWARD,
                config: REWARD_CONFIG,
                description: &reward.description,
            },
            InitialPolicy { slot: Slot::Ban, component: BAN, config: ban_config, description: &ban.description },
        ]
    }
}

/// A policy that is active from the first round.
pub(crate) struct InitialPolicy<'a> {
    pub(crate) slot: Slot,
    pub(crate) component: &'a [u8],
    pub(crate) config: &'a str,
    pub(crate) description: &'a Description,
}

impl BenchCluster {
    /// Creates a cluster with these members and policies, and stores it on disk. The members enter the queue at the
    /// next settlement.
    pub(crate) fn new(store: Store, members: u32, policies: &[InitialPolicy<'_>]) -> Result<Self> {
        Self::with_settings(store, members, policies, Settings::default())
    }

    /// Like [`BenchCluster::new`], with these settings.
    pub(crate) fn with_settings(
        store: Store,
        members: u32,
        policies: &[InitialPolicy<'_>],
        settings: Settings,
    ) -> Result<Self> {
        Self::at_level(store, members, policies, settings, FeatureLevel::NEWEST)
    }

    /// Like [`BenchCluster::with_settings`], at this feature level.
    pub(crate) fn at_level(
        store: Store,
        members: u32,
        policies: &[InitialPolicy<'_>],
        settings: Settings,
        level: FeatureLevel,
    ) -> Result<Self> {
        let founder = founder().id();
        let now_ms = 1_767_225_600_000;
        let (state, entries, writes) = (State::default(), Vec::new(), Vec::new());
        let mut cluster = Self { state, store, now_ms, observer: SimulatedObserver::new(founder), entries, writes };
        let settings = Settings {
            members: u64::from(members).max(20_000),
            joins_round: 1_000_000,
            joins_group_round: 1_000_000,
            ..settings
        };
        cluster.apply(Command::CreateCluster(Box::new(CreateCluster {
            cluster: ClusterId { id: "bench".into(), genesis: Genesis([1; 16]) },
            founder: Super { node: founder, name: "super-1".into(), address: "127.0.0.1:7001".into() },
            settings,
            now_ms,
        })))?;
        cluster.apply(Command::StartTerm(StartTerm { term: Term(1), leader: founder, now_ms }))?;
        cluster.apply(Command::RaiseLevel(RaiseLevel { level, now_ms }))?;
        for policy in policies {
            for command in activation_commands(policy, now_ms)? {
                cluster.apply(command)?;
            }
        }
        for number in 0..members {
            cluster.apply(Command::Join(join(number, now_ms)))?;
            if cluster.entries.len() >= BATCH {
                cluster.commit()?;
            }
        }
        cluster.commit()?;
        Ok(cluster)
    }

    /// Applies a command. [`BenchCluster::commit`] writes its rows.
    pub(crate) fn apply(&mut self, command: Command) -> Result<()> {
        let index = LogIndex(self.state.meta.applied.0 + 1);
        let outcome = self.state.apply(index, &command);
        if let Err(reject) = outcome.reply {
            return fail(&reject);
        }
        self.entries.push(Entry { index, command });
        self.writes.extend(outcome.writes);
        Ok(())
    }

    /// Observes, decides and applies the next round.
    pub(crate) fn settle(&mut self, policies: &DefaultPolicies) -> Result<()> {
        let (report, partials) = self.observe()?;
        self.now_ms += self.state.meta.settings.interval_ms;
        let inputs = DecisionInputs::gather(&self.state, report, partials, self.now_ms);
        let (settle, _) = inputs.run(Some(&policies.ban.policy), Some(&policies.reward.policy), policy::engine_name());
        self.apply(Command::Settle(Box::new(settle)))
    }

    /// A claim of one of the first [`SIGNERS`] members, as the leader appends it.
    pub(crate) fn signed_claim(&self, member: u32, sequence: u64, amount: &Value) -> Result<Claim> {
        let (key, cluster) = (member_key(member), &self.state.meta.cluster);
        let expires_ms = self.now_ms + 60_000;
        let payload =
            json!({ "cluster": cluster.to_string(), "sequence": sequence, "expires_ms": expires_ms, "amount": amount });
        let payload = payload.to_string().into_bytes();
        let proof = Proof { signatures: vec![(key.id(), key.sign(CLAIM_TYPE, &payload))], payload };
        let Command::Claim(claim) = proof.command(CLAIM_TYPE, cluster, self.now_ms, None)? else { bail!("no claim") };
        Ok(Claim { via: self.state.meta.leader, ..claim })
    }

    /// Writes all applied commands to the disk.
    pub(crate) fn commit(&mut self) -> Result<()> {
        self.store.commit(&self.entries, &self.writes)?;
        self.entries.clear();
        self.writes.clear();
        Ok(())
    }

    /// The super's observations of the next round.
    pub(crate) fn observe(&mut self) -> Result<(Report, Vec<SignedPartialReport>)> {
        self.observer.observe(&self.state)
    }
}

/// The commands that activate a policy in a group with one super.
pub(crate) fn activation_commands(policy: &InitialPolicy<'_>, now_ms: u64) -> Result<Vec<Command>> {
    let component = Digest::of(policy.component);
    let mut commands = Vec::new();
    for (at, bytes) in policy.component.chunks(CHUNK_BYTES).enumerate() {
        let offset = u32::try_from(at * CHUNK_BYTES)?;
        let size = u32::try_from(policy.component.len())?;
        commands.push(Command::Chunk(Chunk { component, size, offset, bytes: bytes.to_vec() }));
    }
    let digest = Digest::of_policy(component, Digest::of(policy.config.as_bytes()));
    let slot = policy.slot;
    commands.push(Command::Stage(Stage {
        slot,
        component,
        config: policy.config.into(),
        author: None,
        description: policy.description.clone(),
        by: AuthMethod::File,
        now_ms,
    }));
    commands.push(Command::Ready(Ready { seat: Seat(0), policy: digest }));
    let operation = Operation::Activate { slot, policy: digest, round: None };
    let operate = Operate { by: AuthMethod::File, reason: String::new(), now_ms, operation, author: None };
    commands.push(Command::Operate(operate));
    Ok(commands)
}

/// Simulates a super's observations.
pub(crate) struct SimulatedObserver {
    signer: NodeId,
    random: Random,
}

impl SimulatedObserver {
    /// Simulates the super on the first seat. Its signatures are invalid, but the benchmark does not verify them.
    pub(crate) fn new(signer: NodeId) -> Self {
        Self { signer, random: Random::new(1) }
    }

    /// Observations of the next round: almost all members are up, with different round-trip times.
    pub(crate) fn observe(&mut self, state: &State) -> Result<(Report, Vec<SignedPartialReport>)> {
        let meta = &state.meta;
        let (round, term, base, cluster) = (meta.settled.next(), meta.term, meta.settled, meta.cluster.to_string());
        let members = state.queue.len();
        let (mut pinged, mut answered) = (Bits::zeros(members), Bits::zeros(members));
        let (mut facts, mut rtt, mut presence) = (Vec::new(), Vec::new(), Vec::new());
        for at in 0..members {
            pinged.set(at);
            let is_up = !self.random.next_u64().is_multiple_of(MISSING);
            if is_up {
                answered.set(at);
            } else {
                facts.push(Indexed { index: u32::try_from(at)?, value: fact::ABSENT });
            }
            let us = 200 + u32::try_from(self.random.next_u64() % 90_000)?;
            rtt.push(if is_up { rtt_code(us) } else { 0 });
            presence.push(u8::from(is_up));
        }
        let mut fact_column = vec![0; members];
        for fact in &facts {
            if let Some(row) = fact_column.get_mut(fact.index as usize) {
                *row = fact.value;
            }
        }
        let seat = SeatReport {
            seat: Seat(0),
            reported: true,
            lag_ms: 2,
            open_since_ms: 1,
            refused: 0,
            grace_until: RoundId(0),
            load_rounds: 0,
            rtt: rtt.clone(),
        };
        let report = Report {
            round,
            term,
            facts: fact_column,
            pinged: vec![1; members],
            answered: presence.clone(),
            presence,
            data: vec![0; members],
            addresses: Vec::new(),
            return_requests: Bits::zeros(members),
            seats: vec![seat],
            guard_result: GuardResult { partials: 1, trusted_up: u32::try_from(members)?, ..GuardResult::default() },
            checks: None,
        };
        let partial = PartialReport {
            cluster,
            open: OpenRound { round, term, base },
            seat: Seat(0),
            pinged,
            answered,
            void: Bits::zeros(members),
            facts,
            rtt,
            data: Vec::new(),
            addresses: Vec::new(),
            return_requests: Bits::zeros(members),
            lag_ms: 2,
            open_since_ms: 1,
            open_all_round: true,
            refused: 0,
            secret: [5; 16],
            spread_ms: 4_000,
            level: FeatureLevel::NEWEST,
            holdings_digest: None,
            checks: None,
        };
        let payload = minicbor::to_vec(&partial)?;
        let signed = SignedPartialReport { signer: self.signer, payload, signature: Signature([0; 64]) };
        Ok((report, vec![signed]))
    }
}

/// The key of the only super.
pub(crate) fn founder() -> NodeKey {
    NodeKey::from_seed(&[7; 32])
}

/// The private key of the member with this number. Only the first [`SIGNERS`] have it in [`join`].
pub(crate) fn member_key(number: u32) -> NodeKey {
    NodeKey::from_seed(&Digest::of(&number.to_be_bytes()).0)
}

/// The join of the member with this number.
pub(crate) fn join(number: u32, now_ms: u64) -> Join {
    // At most a hundred members have addresses in the same network, because the cluster limits this number.
    let [_, high, middle, low] = (number / 100 * 256 + number % 100).to_be_bytes();
    Join {
        node: if number < SIGNERS { member_key(number).id() } else { NodeId(Digest::of(&number.to_be_bytes()).0) },
        name: format!("follower-{number}"),
        version: ProtocolVersion::OURS,
        invitation: None,
        software: "0.1.0".into(),
        ip: Ip::V4([10, high, middle, low]),
        port: 7_101,
        rest: Some("127.0.0.1:8081".into()),
        now_ms,
        service: None,
    }
}

fn fail(reject: &Rejection) -> Result<()> {
    bail!("the kernel rejected a command of the benchmark: {reject:?}")
}
