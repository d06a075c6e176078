//! Cookbook policies, first half: component and native build return the same results over random rounds with memory.

use guests::random_rounds::{
    Cluster, Observation, RandomRound, admitted, check_ban_policy, check_reward_policy, rounds,
};
use kernel::model::policies::{Call, Policy, Slot};
use pingward_sdk::{BanPolicy, RewardPolicy};
use proptest::prelude::*;
use proptest::test_runner::TestCaseError;

const NTP_POOL: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/ntp-pool.wasm");
const COSMOS_WINDOW: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/cosmos-window.wasm");
const STORJ_ONLINE: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/storj-online.wasm");
const RIPE_ATLAS: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/ripe-atlas.wasm");

/// Config of `cosmos-window` with the parameters of the Cosmos Hub.
const HUB: &str = r#"{"jail_secs":600,"min_signed_bp":500,"window":10000}"#;

fn check_ban_component<P: BanPolicy>(
    component: &[u8],
    config: &str,
    rounds: &[RandomRound],
) -> Result<(), TestCaseError> {
    check_ban_policy::<P>(&admitted(Slot::Ban, component, config), config, rounds)
}

fn check_reward_component<P: RewardPolicy>(
    component: &[u8],
    config: &str,
    rounds: &[RandomRound],
) -> Result<(), TestCaseError> {
    check_reward_policy::<P>(&admitted(Slot::Reward, component, config), config, rounds)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, ..ProptestConfig::default() })]

    #[test]
    fn ntp_pool_matches_its_native_build(
        rounds in rounds(),
        observers in 0..=8_u8,
        latency in 0..=100_u8,
        start in 0..=20_u8,
        slow in 0..60_u8,
    ) {
        let config = format!(
            r#"{{"latency_percent":{latency},"observers":{observers},"slow_probe_secs":{slow},"start":{start}}}"#
        );
        check_ban_component::<ntp_pool::NtpPool>(NTP_POOL, &config, &rounds)?;
    }

    #[test]
    fn cosmos_window_matches_its_native_build(
        rounds in rounds(),
        window in 1..30_u16,
        min_signed_bp in 0..=10_000_u16,
        jail_secs in 0..60_u8,
    ) {
        let config = format!(r#"{{"jail_secs":{jail_secs},"min_signed_bp":{min_signed_bp},"window":{window}}}"#);
        check_ban_component::<cosmos_window::Window>(COSMOS_WINDOW, &config, &rounds)?;
        check_ban_component::<cosmos_window::Window>(COSMOS_WINDOW, HUB, &rounds)?;
    }

    #[test]
    fn storj_online_matches_its_native_build(
        rounds in rounds(),
        windows in 1..6_u16,
        online_bp in 0..=10_000_u16,
        grace_secs in 0..300_u16,
        disqualify: bool,
    ) {
        let config = format!(
            r#"{{"disqualify":{disqualify},"grace_secs":{grace_secs},"online_bp":{online_bp},"window_secs":60,"windows":{windows}}}"#
        );
        check_ban_component::<storj_online::Online>(STORJ_ONLINE, &config, &rounds)?;
        check_ban_component::<storj_online::Online>(STORJ_ONLINE, "{}", &rounds)?;
    }

    #[test]
    fn ripe_atlas_matches_its_native_build(
        rounds in rounds(),
        per_minute in prop::sample::select(vec![0_u64, 1, 15, 600]),
        post_secs in prop::sample::select(vec![0_u64, 10, 60, 300]),
    ) {
        let config = format!(r#"{{"credits_per_minute":{per_minute},"post_secs":{post_secs}}}"#);
        check_reward_component::<ripe_atlas::Credits>(RIPE_ATLAS, &config, &rounds)?;
    }
}

/// Fuel for one member that missed every second round, with one round per minute. Measured as the difference between
/// two populations of such members.
fn fuel_each(slot: Slot, component: &[u8], config: &str, rounds: u64) -> u64 {
    let component = admitted(slot, component, config);
    let run_round = |cluster: &mut Cluster, presence: u8, population: usize| {
        let observation = Observation { presence, facts: 0, rtt_us: 9_000, class: 1, flags: 0, views: presence.into() };
        let random_round =
            RandomRound { observations: vec![observation; population], suspect: false, elapsed_ms: 60_000 };
        let round = cluster.round(&random_round);
        let columns = cluster.columns(&random_round.observations, &component.description);
        let call = Call { config, round: &round, members: &columns, memory: &cluster.memory };

        match slot {
            Slot::Reward => {
                let run = component.policy.reward(&call);
                cluster.memory = run.result.unwrap().memory;
                run.fuel
            }
            Slot::Ban => {
                let run = component.policy.judge(&call);
                let judgement = run.result.unwrap();
                (cluster.standing, cluster.strikes, cluster.memory) =
                    (judgement.standing, judgement.strikes, judgement.memory);
                run.fuel
            }
            Slot::Signing | Slot::Check => panic!("this slot has no rounds"),
        }
    };

    let mut one = Cluster::new(1, &component.description);
    for round in 0..rounds {
        run_round(&mut one, (round % 2) as u8, 1);
    }

    let fuel = |population: usize| {
        let mut many = Cluster::new(population, &component.description);
        (many.now_ms, many.number) = (one.now_ms, one.number);
        (many.standing, many.memory) = (one.standing.repeat(population), one.memory.repeat(population));
        run_round(&mut many, 0, population)
    };
    (fuel(1_500) - fuel(500)) / 1_000
}

#[test]
fn fuel_per_member_is_far_below_the_limit_of_20000() {
    // Name, component, config, number of previous rounds, and maximum fuel per member.
    let ban: [(&str, &[u8], &str, u64, u64); 6] = [
        ("ntp-pool", NTP_POOL, "{}", 30, 4_000),
        ("ntp-pool, 8 observers", NTP_POOL, r#"{"observers":8}"#, 30, 8_000),
        ("cosmos-window", COSMOS_WINDOW, "{}", 120, 2_000),
        ("cosmos-window, hub", COSMOS_WINDOW, HUB, 120, 2_000),
        ("storj-online", STORJ_ONLINE, r#"{"window_secs":60}"#, 62, 4_000),
        ("storj-online, most windows", STORJ_ONLINE, r#"{"window_secs":60,"windows":360}"#, 362, 20_000),
    ];

    for (name, component, config, rounds, max_fuel) in ban {
        let each = fuel_each(Slot::Ban, component, config, rounds);
        assert!((1..max_fuel).contains(&each), "{name}: {each} per member");
    }

    let each = fuel_each(Slot::Reward, RIPE_ATLAS, "{}", 5);
    assert!((1..1_000).contains(&each), "ripe-atlas: {each} per member");
}
