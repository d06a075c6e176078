//! A cluster with many members, and simulated observations of its super.

use anyhow::{Result, anyhow};
use kernel::base::random::Random;
use kernel::model::members::{ReadingColumns, ReadingNames};
use kernel::model::policies::{LimitSettings, Slot};
use kernel::model::rounds::partial::rtt_code;
use kernel::model::rounds::{GuardResult, Indexed, OpenRound, Presence, Report, SeatReport, SignedPartialReport, fact};
use kernel::rules::rounds::calls::DecisionInputs;
use kernel::testing::{self, ClusterSetup, PolicyUpload};
use kernel::{
    AuthMethod, ClusterId, Command, Digest, Entry, FeatureLevel, Genesis, Ip, Join, NodeId, RowWrite, Seat, Settings,
    Signature, State,
};
use net::keys::NodeKey;
use policy::{Admitted, Engine};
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

    /// Both policies, to make them active from the first round.
    pub(crate) fn initial_policies(&self) -> [PolicyUpload; 2] {
        let upload = |slot, component: &[u8], config: &str, admitted: &Admitted| PolicyUpload {
            config: config.into(),
            by: AuthMethod::File,
            ..PolicyUpload::new(slot, component, admitted.description.clone())
        };
        [upload(Slot::Reward, REWARD, REWARD_CONFIG, &self.reward), upload(Slot::Ban, BAN, self.ban_config, &self.ban)]
    }
}

impl BenchCluster {
    /// Creates a cluster with these members and policies, and stores it on disk. The members enter the queue at the
    /// next settlement.
    pub(crate) fn new(store: Store, members: u32, policies: &[PolicyUpload]) -> Result<Self> {
        Self::with_settings(store, members, policies, Settings::default())
    }

    /// Like [`BenchCluster::new`], with these settings.
    pub(crate) fn with_settings(
        store: Store,
        members: u32,
        policies: &[PolicyUpload],
        settings: Settings,
    ) -> Result<Self> {
        Self::at_level(store, members, policies, settings, FeatureLevel::NEWEST)
    }

    /// Like [`BenchCluster::with_settings`], at this feature level.
    pub(crate) fn at_level(
        store: Store,
        members: u32,
        policies: &[PolicyUpload],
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
        let mut setup =
            ClusterSetup { level, policies: policies.into(), ..ClusterSetup::new(founder, settings, &[], now_ms) };
        setup.creation.cluster = ClusterId { id: "bench".into(), genesis: Genesis([1; 16]) };
        setup.commands().into_iter().try_for_each(|command| cluster.apply(command))?;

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
        let outcome = self.state.apply_next(&command);
        outcome.reply.map_err(|reject| anyhow!("the kernel rejected a command of the benchmark: {reject:?}"))?;
        self.entries.push(Entry { index: self.state.group.applied, command });
        self.writes.extend(outcome.writes);
        Ok(())
    }

    /// Observes, decides and applies the next round.
    pub(crate) fn settle(&mut self, policies: &DefaultPolicies) -> Result<()> {
        let observed = self.observe()?;
        self.settle_observed(observed, policies)
    }

    pub(crate) fn settle_observed(
        &mut self,
        (report, partials): (Report, Vec<SignedPartialReport>),
        policies: &DefaultPolicies,
    ) -> Result<()> {
        self.now_ms += self.state.settings.active.interval_ms;
        let inputs = DecisionInputs::gather(&self.state, report, partials, self.now_ms);
        let (settle, _) = inputs.run(Some(&policies.ban.policy), Some(&policies.reward.policy), policy::engine_name());
        self.apply(Command::Settle(Box::new(settle)))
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
        let members = state.members.queue.len();
        let open = OpenRound { round: state.rounds.settled.next(), term: state.group.term, base: state.rounds.settled };
        let mut partial = testing::partial_report(&state.group.cluster, open, Seat(0), members);
        partial.readings = ReadingColumns::missing(state.reading_names(), members);
        let mut presence = Vec::with_capacity(members);
        for (at, rtt) in partial.rtt.iter_mut().enumerate() {
            partial.pinged.set(at);
            let is_up = !self.random.next_u64().is_multiple_of(MISSING);
            let us = 200 + u32::try_from(self.random.next_u64() % 90_000)?;
            if is_up {
                partial.answered.set(at);
                *rtt = rtt_code(us);
            } else {
                partial.facts.push(Indexed { index: u32::try_from(at)?, value: fact::ABSENT });
            }
            presence.push(if is_up { Presence::Up } else { Presence::Down });
        }
        for at in (0..members).filter(|at| partial.answered.get(*at)) {
            measure_readings(&mut partial.readings, at, &mut self.random);
        }
        let mut seen = presence.iter().copied();
        let report = Report {
            facts: presence.iter().map(|seen| if *seen == Presence::Up { 0 } else { fact::ABSENT }).collect(),
            seats: vec![SeatReport::flawless(partial.rtt.clone())],
            readings: partial.readings.clone(),
            guard_result: GuardResult { partials: 1, trusted_up: u32::try_from(members)?, ..GuardResult::default() },
            ..testing::report(state, |_| seen.next().unwrap_or_default())
        };
        let payload = minicbor::to_vec(&partial)?;
        let signed = SignedPartialReport { signer: self.signer, payload, signature: Signature([0; 64]) };
        Ok((report, vec![signed]))
    }
}

/// The value of `readings.names` with this number of names.
pub(crate) fn reading_names(count: u8) -> Result<ReadingNames> {
    Ok(ReadingNames::new((0..count).map(|number| format!("sensor{number}")))?)
}

/// Fills in the readings of one pong. They have two decimals, and differ by up to 60 between members, and by up to 0.2
/// between the pongs of one member.
pub(crate) fn measure_readings(readings: &mut ReadingColumns, at: usize, random: &mut Random) {
    let mut of_member = Random::new(at as u64);
    for value in readings.0.iter_mut().filter_map(|column| column.values.get_mut(at)) {
        let hundredths = (of_member.below(6_000) + random.below(21)).cast_signed() - 2_000;
        *value = hundredths * 10_000;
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
    let node = if number < SIGNERS { member_key(number).id() } else { NodeId(Digest::of(&number.to_be_bytes()).0) };
    let (ip, rest) = (Ip::V4([10, high, middle, low]), Some("127.0.0.1:8081".into()));
    Join { ip, rest, ..testing::join(node, &format!("follower-{number}"), now_ms) }
}
