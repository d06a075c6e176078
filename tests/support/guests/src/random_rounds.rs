//! Runs a component and a native policy over the same random rounds, and compares their results.

use kernel::Digest;
use kernel::model::policies::interface::{check_judgement, check_reward};
use kernel::model::policies::{Call, Column, Description, LimitSettings, Members, Policy, RoundInput, Slot};
use pingward_sdk::{BanPolicy, RewardPolicy};
use policy::{Admitted, admit};
use proptest::prelude::*;
use proptest::test_runner::TestCaseError;

use crate::engine;

/// What the supers observe of one member in one round.
#[derive(Clone, Debug)]
pub struct Observation {
    pub presence: u8,
    pub facts: u16,
    pub rtt_us: u32,
    pub class: u32,
    pub flags: u32,
    /// The presence that each seat reports, two bits for each.
    pub views: u16,
}

/// One round with random observations.
#[derive(Clone, Debug)]
pub struct RandomRound {
    pub observations: Vec<Observation>,
    pub suspect: bool,
    pub elapsed_ms: u64,
}

fn observation() -> impl Strategy<Value = Observation> {
    let presence = prop_oneof![3 => Just(1_u8), 2 => Just(0_u8), 1 => Just(2_u8)];
    let rtt_us = prop_oneof![Just(0_u32), 1..200_000_u32, any::<u32>()];
    (presence, any::<u16>(), rtt_us, 0..3_u32, 0..8_u32, any::<u16>()).prop_map(
        |(presence, facts, rtt_us, class, flags, views)| Observation { presence, facts, rtt_us, class, flags, views },
    )
}

/// Random rounds with the same members.
pub fn rounds() -> impl Strategy<Value = Vec<RandomRound>> {
    (0..12_usize).prop_flat_map(|members| {
        let elapsed_ms = prop_oneof![6 => Just(10_000_u64), 1 => 0..200_000_u64];
        let round = (prop::collection::vec(observation(), members), prop::bool::weighted(0.1), elapsed_ms);
        let round =
            round.prop_map(|(observations, suspect, elapsed_ms)| RandomRound { observations, suspect, elapsed_ms });
        prop::collection::vec(round, 1..80)
    })
}

pub fn admitted(slot: Slot, component: &[u8], config: &str) -> Admitted {
    let limits = LimitSettings { state_bytes: 4_096, ..crate::limits() };
    admit(engine(), slot, component, config, &limits).unwrap()
}

/// State that continues from round to round.
pub struct Cluster {
    pub now_ms: u64,
    pub number: u64,
    pub standing: Vec<u8>,
    pub strikes: Vec<u16>,
    pub memory: Vec<u8>,
}

impl Cluster {
    pub fn new(members: usize, description: &Description) -> Self {
        Self {
            now_ms: 1_767_225_600_000,
            number: 1,
            standing: vec![0; members],
            strikes: vec![0; members],
            memory: vec![0; members * description.memory_bytes as usize],
        }
    }

    pub fn round(&mut self, random_round: &RandomRound) -> RoundInput {
        self.now_ms += random_round.elapsed_ms;
        self.number += 1;
        RoundInput {
            number: self.number,
            now_ms: self.now_ms,
            elapsed_ms: random_round.elapsed_ms,
            interval_ms: 10_000,
            population: random_round.observations.len() as u32,
            suspect: random_round.suspect,
            seed: Digest::of(b"cookbook"),
        }
    }

    pub fn columns(&self, observations: &[Observation], description: &Description) -> Members {
        let population = observations.len();
        let extra = description.extra.iter().map(|name| {
            let seat: u16 = name.strip_prefix("observer.").map_or(0, |rest| rest[..1].parse().unwrap());
            let view = |member: &Observation| i64::from(member.views >> (2 * seat) & 3).min(2);
            let value = |member: &Observation| match name.as_str() {
                "check.result" => member.presence.into(),
                "check.reason" => member.class.into(),
                // Values that are close to each other, as block heights are.
                "check.value" => 1_000 + i64::from(member.views % 24),
                _ if name.ends_with("presence") => view(member),
                _ => member.rtt_us.into(),
            };
            Column { name: name.to_string(), values: observations.iter().map(value).collect() }
        });

        Members {
            presence: observations.iter().map(|member| member.presence).collect(),
            facts: observations.iter().map(|member| member.facts).collect(),
            rtt_us: observations.iter().map(|member| member.rtt_us).collect(),
            observers: vec![0x0101; population],
            age: vec![self.number as u32; population],
            standing: self.standing.clone(),
            strikes: self.strikes.clone(),
            earned: vec![0; population],
            data: vec![0; population],
            class: observations.iter().map(|member| member.class).collect(),
            group: vec![0; population],
            flags: observations.iter().map(|member| member.flags).collect(),
            extra: extra.collect(),
        }
    }
}

/// Asserts that a ban policy returns the same results as its native build in all rounds.
pub fn check_ban_policy<P: BanPolicy>(
    component: &Admitted,
    config: &str,
    rounds: &[RandomRound],
) -> Result<(), TestCaseError> {
    let members = rounds.first().map_or(0, |random_round| random_round.observations.len());
    let mut cluster = Cluster::new(members, &component.description);
    for random_round in rounds {
        let round = cluster.round(random_round);
        let columns = cluster.columns(&random_round.observations, &component.description);
        let call = Call { config, round: &round, members: &columns, memory: &cluster.memory };
        let judgement = component.policy.judge(&call).result.unwrap();
        check_judgement(&judgement, members, &component.description).unwrap();
        prop_assert_eq!(&judgement, &native::judge::<P>(&call).unwrap());

        (cluster.standing, cluster.strikes, cluster.memory) = (judgement.standing, judgement.strikes, judgement.memory);
        // As in the host, members are on probation after a ban.
        cluster.standing.iter_mut().filter(|standing| **standing == 3).for_each(|standing| *standing = 4);
    }
    Ok(())
}

/// Asserts that a reward policy returns the same results as its native build in all rounds.
pub fn check_reward_policy<P: RewardPolicy>(
    component: &Admitted,
    config: &str,
    rounds: &[RandomRound],
) -> Result<(), TestCaseError> {
    let members = rounds.first().map_or(0, |random_round| random_round.observations.len());
    let mut cluster = Cluster::new(members, &component.description);
    for random_round in rounds {
        let round = cluster.round(random_round);
        // Suspend some members in some rounds.
        cluster.standing =
            random_round.observations.iter().map(|member| if member.flags == 7 { 2 } else { 0 }).collect();
        let columns = cluster.columns(&random_round.observations, &component.description);
        let call = Call { config, round: &round, members: &columns, memory: &cluster.memory };

        let settlement = component.policy.reward(&call).result.unwrap();
        check_reward(&settlement, members, &component.description).unwrap();
        prop_assert_eq!(&settlement, &native::reward::<P>(&call).unwrap());
        cluster.memory = settlement.memory;
    }
    Ok(())
}
