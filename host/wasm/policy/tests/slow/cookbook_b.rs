//! Cookbook policies, second half: component and native build return the same results over random rounds with memory.

use guests::admitted;
use kernel::Digest;
use kernel::model::policies::interface::{check_judgement, check_reward};
use kernel::model::policies::{Call, Column, Description, Judgement, Members, Policy, Reward, RoundInput, Slot};
use proptest::prelude::*;

const LIDO_CSM: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/lido-csm.wasm");
const NETWORK_SHARE: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/network-share.wasm");
const OXEN_CREDIT: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/oxen-credit.wasm");
const SOLANA_TVC: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/solana-tvc.wasm");
const TOR_FLAGS: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/tor-flags.wasm");

const MINUTE_MS: u64 = 60_000;

/// A member in one round: presence, round-trip time, and whether the host applies the policy's decision.
type Observation = (u8, u32, bool);

/// One round: minutes since the previous one, whether it is suspect, and the members.
type Step = (u64, bool, Vec<Observation>);

/// Properties of a member: age, class, network group, flags.
type MemberProperties = (u32, u32, u32, u32);

#[derive(Clone, Debug)]
struct History {
    members: Vec<MemberProperties>,
    /// These bytes are repeated to fill the initial memory. In a cluster, new members start with zeros.
    initial_memory: Vec<u8>,
    steps: Vec<Step>,
}

fn history() -> impl Strategy<Value = History> {
    (1..24_usize).prop_flat_map(|population| {
        let observation = (
            prop_oneof![5 => Just(1_u8), 4 => Just(0), 1 => Just(2)],
            prop_oneof![Just(0), 1..2_000_000_u32, any::<u32>()],
            prop_oneof![3 => Just(true), 1 => Just(false)],
        );
        let step = (
            prop_oneof![9 => Just(10_u64), 1 => 1..3_000_u64],
            prop_oneof![9 => Just(false), 1 => Just(true)],
            prop::collection::vec(observation, population),
        );
        let members = prop::collection::vec((0..4_u32, 0..3_u32, 0..4_u32, 0..8_u32), population);
        let memory = prop_oneof![3 => Just(vec![0]), 1 => prop::collection::vec(any::<u8>(), 1..97)];

        (members, memory, prop::collection::vec(step, 1..40)).prop_map(|(members, memory, steps)| History {
            members,
            initial_memory: memory,
            steps,
        })
    })
}

/// State of the cluster between rounds.
struct Cluster {
    round: RoundInput,
    members: Members,
    memory: Vec<u8>,
}

impl Cluster {
    fn new(history: &History, description: &Description) -> Self {
        let population = history.members.len();
        Self {
            round: RoundInput {
                number: 1,
                now_ms: 1_767_225_600_000,
                elapsed_ms: 10 * MINUTE_MS,
                interval_ms: 10 * MINUTE_MS,
                population: population as u32,
                suspect: false,
                seed: Digest::of(b"cookbook"),
            },
            members: Members {
                presence: vec![1; population],
                facts: vec![0; population],
                rtt_us: vec![0; population],
                observers: vec![0x0101; population],
                age: history.members.iter().map(|member| member.0).collect(),
                standing: vec![0; population],
                strikes: vec![0; population],
                earned: vec![0; population],
                data: vec![0; population],
                class: history.members.iter().map(|member| member.1).collect(),
                group: history.members.iter().map(|member| member.2).collect(),
                flags: history.members.iter().map(|member| member.3).collect(),
                extra: description
                    .extra
                    .iter()
                    .map(|name| Column { name: name.clone(), values: vec![0; population] })
                    .collect(),
            },
            memory: history
                .initial_memory
                .iter()
                .copied()
                .cycle()
                .take(population * description.memory_bytes as usize)
                .collect(),
        }
    }

    fn next(&mut self, step: &Step) {
        self.round.number += 1;
        self.round.elapsed_ms = step.0 * MINUTE_MS;
        self.round.now_ms += self.round.elapsed_ms;
        self.round.suspect = step.1;

        self.members.presence = step.2.iter().map(|observation| observation.0).collect();
        self.members.rtt_us = step.2.iter().map(|observation| observation.1).collect();
        for column in self.members.extra.iter_mut().filter(|column| column.name == "member.response-us") {
            column.values = step.2.iter().map(|observation| observation.1.into()).collect();
        }
        self.members.age.iter_mut().for_each(|age| *age += 1);
    }

    fn call<'a>(&'a self, config: &'a str) -> Call<'a> {
        Call { config, round: &self.round, members: &self.members, memory: &self.memory }
    }

    /// Applies the policy's decision. Where the host does not apply a ban, it is deferred, and the member is suspended.
    /// An applied ban ends at once, and the member is on probation.
    fn apply_judgement(&mut self, judgement: Judgement, step: &Step) {
        for ((now, wanted), observation) in self.members.standing.iter_mut().zip(&judgement.standing).zip(&step.2) {
            *now = match (*wanted, observation.2) {
                (3, true) => 4,
                (3, false) => 2,
                (0 | 1, _) if *now == 4 && observation.2 => 4,
                (wanted, _) => wanted,
            };
        }

        self.members.strikes = judgement.strikes;
        self.memory = judgement.memory;
    }
}

fn check_ban_policy(
    component: &[u8],
    config: &str,
    history: &History,
    native: fn(&Call<'_>) -> Result<Judgement, String>,
) -> Result<(), TestCaseError> {
    let component = admitted(Slot::Ban, component, config);
    let mut cluster = Cluster::new(history, &component.description);
    for step in &history.steps {
        cluster.next(step);
        let call = cluster.call(config);
        let judgement = component.policy.judge(&call).result.unwrap();
        check_judgement(&judgement, history.members.len(), &component.description).unwrap();
        prop_assert_eq!(&judgement, &native(&call).unwrap());
        cluster.apply_judgement(judgement, step);
    }
    Ok(())
}

fn check_reward_policy(
    component: &[u8],
    config: &str,
    history: &History,
    native: fn(&Call<'_>) -> Result<Reward, String>,
) -> Result<(), TestCaseError> {
    let component = admitted(Slot::Reward, component, config);
    let mut cluster = Cluster::new(history, &component.description);
    for step in &history.steps {
        cluster.next(step);
        // Suspend some members, so that they are not paid.
        cluster.members.standing = step.2.iter().map(|observation| if observation.2 { 0 } else { 2 }).collect();
        let call = cluster.call(config);
        let settlement = component.policy.reward(&call).result.unwrap();
        check_reward(&settlement, history.members.len(), &component.description).unwrap();
        prop_assert_eq!(&settlement, &native(&call).unwrap());
        cluster.memory = settlement.memory;
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, ..ProptestConfig::default() })]

    #[test]
    fn lido_csm_matches_its_native_build(
        history in history(),
        (frame, leeway, strikes, class) in (20..200_u32, 0..3_000_u32, 1..4_u32, 0..3_u32),
    ) {
        let config = format!(
            r#"{{"frame_minutes":{frame},"identified_class":{class},"leeway_bp":{leeway},"strikes":{strikes}}}"#
        );
        check_ban_policy(LIDO_CSM, &config, &history, native::judge::<lido_csm::FrameStrikes>)?;
    }

    #[test]
    fn oxen_credit_matches_its_native_build(
        history in history(),
        (start, least, proof) in (0..300_u32, 0..200_u32, 0..60_u32),
    ) {
        let config = format!(
            r#"{{"credit_minutes_per_day":700,"least_minutes":{least},"proof_minutes":{proof},"start_minutes":{start}}}"#
        );
        check_ban_policy(OXEN_CREDIT, &config, &history, native::judge::<oxen_credit::DowntimeCredit>)?;
    }

    #[test]
    fn solana_tvc_matches_its_native_build(
        history in history(),
        (grace, most, unit) in (1..9_u32, 1..30_u32, 1..200_000_u32),
    ) {
        let config = format!(r#"{{"grace":{grace},"most":{most},"unit_us":{unit}}}"#);
        check_reward_policy(SOLANA_TVC, &config, &history, native::reward::<solana_tvc::TimelyCredits>)?;
    }

    #[test]
    fn network_share_matches_its_native_build(history in history(), (full, points) in (1..4_u32, 1..2_000_u32)) {
        let config = format!(r#"{{"full_shares":{full},"points_per_round":{points}}}"#);
        check_reward_policy(NETWORK_SHARE, &config, &history, native::reward::<network_share::NetworkShare>)?;
    }

    #[test]
    fn tor_flags_matches_its_native_build(
        history in history(),
        (running, step, stable, group) in (0..60_u32, 30..900_u32, 0..3_000_u32, 0..6_u32),
    ) {
        let config = format!(
            r#"{{"per_group":{group},"running_minutes":{running},"stable_minutes":{stable},"step_minutes":{step}}}"#
        );
        check_reward_policy(TOR_FLAGS, &config, &history, native::reward::<tor_flags::Flags>)?;
    }
}

/// With a history for all members, the fuel must stay far below the limit of a new cluster.
#[test]
fn fuel_per_member_is_far_below_the_limit() {
    let steps = |population: usize| {
        let observation =
            |i: usize, round: usize| (u8::from(!(i * 7 + round).is_multiple_of(5)), 90_000 + i as u32, true);
        (0..6).map(|round| (3_000, false, (0..population).map(|i| observation(i, round)).collect())).collect()
    };

    let fuel = |slot, component: &[u8], population: usize| {
        let members = (0..population as u32).map(|i| (i, i % 3, i / 2, 0)).collect();
        let history = History { members, initial_memory: vec![0], steps: steps(population) };
        let component = admitted(slot, component, "{}");
        let mut cluster = Cluster::new(&history, &component.description);

        let mut last = 0;
        for step in &history.steps {
            cluster.next(step);
            let call = cluster.call("{}");
            (last, cluster.memory) = match slot {
                Slot::Ban => {
                    let run = component.policy.judge(&call);
                    (run.fuel, run.result.unwrap().memory)
                }
                Slot::Reward => {
                    let run = component.policy.reward(&call);
                    (run.fuel, run.result.unwrap().memory)
                }
                Slot::Signing | Slot::Check => panic!("this slot has no rounds"),
            };
        }
        last
    };

    let policies = [
        ("lido-csm", Slot::Ban, LIDO_CSM),
        ("network-share", Slot::Reward, NETWORK_SHARE),
        ("oxen-credit", Slot::Ban, OXEN_CREDIT),
        ("solana-tvc", Slot::Reward, SOLANA_TVC),
        ("tor-flags", Slot::Reward, TOR_FLAGS),
    ];
    for (name, slot, component) in policies {
        let each = (fuel(slot, component, 1_500) - fuel(slot, component, 500)) / 1_000;
        println!("{name}: {each} fuel per member");
        assert!(each < 5_000, "{name}: {each} per member");
    }
}
