//! Measures the wall time and fuel of policy calls, for a given population or batch size.

use std::time::{Duration, Instant};

use kernel::model::checks::exchange::{self, BATCH_BYTES};
use kernel::model::checks::{Reply, Seed};
use kernel::model::policies::{Call, Column, Description, Fault, FaultKind, Members, Policy, RoundInput, Slot};
use kernel::model::records::review::check_verdicts;
use kernel::model::records::{AuthorFacts, BatchContext, Review, ReviewedRecord};
use kernel::replay::rehearsal::{PAY_DAY_MS, PAY_DAY_ROUND};
use kernel::rules::rounds::calls::Inputs;
use kernel::{Digest, NodeId, Settings};
use policy::PreparedPolicy;
use policy::samples::{self, NOW_MS};

use crate::minimize::FailedCall;

/// Fewest calls for a useful median.
const MIN_CALLS: usize = 5;
const MAX_CALLS: usize = 1_000;
/// Length of a round, ms.
const INTERVAL_MS: u64 = 10_000;

/// The cost of a call for one population, or for one batch size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Measurement {
    /// Number of members, records or replies.
    pub population: u32,
    /// Median wall time of a call, including the creation of the instance.
    pub call: Duration,
    /// Fuel of the most expensive call. The limit applies to each call, so a median would hide a failure.
    pub fuel: u64,
    /// Number of measured calls.
    pub calls: usize,
    /// Records that a signing policy refused in the last call. They may have skipped most of its work.
    pub refused: usize,
}

impl Measurement {
    /// Wall time per member or record, ns.
    pub fn ns_per_member(&self) -> u64 {
        u64::try_from(self.call.as_nanos()).unwrap_or(u64::MAX) / u64::from(self.population.max(1))
    }

    /// Fuel per member or record.
    pub fn fuel_per_member(&self) -> u64 {
        self.fuel / u64::from(self.population.max(1))
    }
}

/// Calls a ban or reward policy for about `time`, and then in the rounds around a pay day, which count only for the fuel.
/// Each round gets the memory that the previous one returned.
///
/// # Errors
/// The failed call. Its `settings` are the defaults, although the call ran with the limits of `policy`.
pub fn measure(
    policy: &PreparedPolicy,
    slot: Slot,
    config: &str,
    population: u32,
    time: Duration,
) -> Result<Measurement, Box<FailedCall>> {
    let description = policy.description();
    let caller = RoundCaller { policy, slot, config, members: members(population, description) };
    let empty_memory = vec![0; population as usize * description.memory_bytes as usize];

    let mut times = Times::begin();
    let mut memory = empty_memory.clone();
    while times.should_continue(time) {
        let number = times.calls.len() as u64 + 1;
        let now_ms = NOW_MS + number * INTERVAL_MS;
        let cost = caller.decide(round(number, now_ms, population), &mut memory)?;
        times.add(cost.elapsed, cost.fuel);
    }

    // The memory starts again, because a jump of the clock would be an input that no cluster gives.
    let mut memory = empty_memory;
    for step in 0..3 {
        let number = PAY_DAY_ROUND - 1 + step;
        let now_ms = PAY_DAY_MS - INTERVAL_MS + step * INTERVAL_MS;
        let cost = caller.decide(round(number, now_ms, population), &mut memory)?;
        times.fuel = times.fuel.max(cost.fuel);
    }

    Ok(times.finish(population))
}

/// Calls a ban or reward policy with the same members in every round.
struct RoundCaller<'a> {
    policy: &'a PreparedPolicy,
    slot: Slot,
    config: &'a str,
    members: Members,
}

struct CallCost {
    elapsed: Duration,
    fuel: u64,
}

impl RoundCaller<'_> {
    /// Calls the policy for one round, and replaces `memory` with the one that the policy returns.
    fn decide(&self, round: RoundInput, memory: &mut Vec<u8>) -> Result<CallCost, Box<FailedCall>> {
        let call = Call { config: self.config, round: &round, members: &self.members, memory: memory.as_slice() };
        let began = Instant::now();
        let (after, fuel) = call_policy(self.policy, self.slot, &call);
        let elapsed = began.elapsed();

        *memory = after.map_err(|fault| self.failed_call(round, memory.as_slice(), fault))?;
        Ok(CallCost { elapsed, fuel })
    }

    fn failed_call(&self, round: RoundInput, memory: &[u8], fault: Fault) -> Box<FailedCall> {
        let inputs = Inputs {
            slot: self.slot,
            config: self.config.into(),
            round,
            members: self.members.clone(),
            memory: memory.to_vec(),
            settings: Settings::default(),
        };
        Box::new(FailedCall { inputs, names: Vec::new(), fault })
    }
}

/// Returns the memory after a round, and the fuel that the call used.
fn call_policy(policy: &PreparedPolicy, slot: Slot, call: &Call<'_>) -> (Result<Vec<u8>, Fault>, u64) {
    match slot {
        Slot::Ban => {
            let run = policy.judge(call);
            (run.result.map(|judgement| judgement.memory), run.fuel)
        }
        Slot::Reward => {
            let run = policy.reward(call);
            (run.result.map(|reward| reward.memory), run.fuel)
        }
        Slot::Signing | Slot::Check => {
            (Err(Fault::new(FaultKind::NotPrepared, &format!("a {slot} policy decides no rounds"))), 0)
        }
    }
}

/// Calls a signing policy for about `time`, each time with a batch of `records` records whose JSON bodies have `bytes`
/// bytes.
pub fn measure_review(
    policy: &PreparedPolicy,
    config: &str,
    (records, bytes): (u32, usize),
    time: Duration,
) -> Result<Measurement, Fault> {
    let body = json_body(bytes);
    let ordered_ms = NOW_MS;
    let records: Vec<ReviewedRecord<'_>> = (0..records).map(|at| sample_record(at, ordered_ms, &body)).collect();

    let mut times = Times::begin();
    let mut refused = 0;
    while times.should_continue(time) {
        let batch = times.calls.len() as u64 + 1;
        let context = BatchContext { batch, round: batch, ordered_ms, set_size: 4 };
        let began = Instant::now();
        let run = policy.review(&Review { config, context, records: &records });
        times.add(began.elapsed(), run.fuel);

        let codes = run.result?;
        check_verdicts(&codes, records.len(), policy.description())?;
        refused = codes.iter().filter(|code| **code != 0).count();
    }
    Ok(Measurement { refused, ..times.finish(records.len() as u32) })
}

/// Valid JSON of this length.
fn json_body(bytes: usize) -> Vec<u8> {
    let empty_body = r#"{"measured":""}"#;
    match bytes.checked_sub(empty_body.len()) {
        Some(padding) => empty_body.replace("\"\"", &format!("\"{}\"", "x".repeat(padding))).into_bytes(),
        // Too short for an object: a number is valid JSON of any length.
        None => vec![b'7'; bytes],
    }
}

/// The record at a position of a batch.
fn sample_record(at: u32, ordered_ms: u64, body: &[u8]) -> ReviewedRecord<'_> {
    ReviewedRecord {
        sequence: u64::from(at) + 1,
        author: NodeId(Digest::of(&(at % 16).to_le_bytes()).0),
        digest: Digest::of(&at.to_le_bytes()),
        expires_ms: ordered_ms + 60_000,
        body,
        facts: Some(AuthorFacts::sample(at.into())),
    }
}

/// Calls a check for about `time`. One measured call prepares `checks` requests and grades as many replies, each with
/// `body` as far as the request reads it.
pub fn measure_check(
    check: &dyn Policy,
    config: &str,
    (checks, body): (u32, &[u8]),
    time: Duration,
) -> Result<Measurement, Fault> {
    let seeds: Vec<Seed> = (0..checks).map(|at| Digest::of(&at.to_le_bytes()).0).collect();
    let requests = exchange::prepare(check, config, NOW_MS, &seeds).result?;

    let mut replies = Vec::new();
    for (seed, request) in seeds.iter().zip(&requests) {
        replies.push(samples::reply(samples::transport(check), *seed, request, body.to_vec()));
    }
    let largest = replies.iter().map(Reply::bytes).max().unwrap_or_default();

    let mut times = Times::begin();
    while times.should_continue(time) {
        let began = Instant::now();
        let prepared = exchange::prepare(check, config, NOW_MS, &seeds);
        prepared.result?;
        let mut fuel = prepared.fuel;
        for batch in replies.chunks((BATCH_BYTES / largest.max(1)).max(1)) {
            let graded = exchange::grade(check, config, batch);
            graded.result?;
            fuel += graded.fuel;
        }
        times.add(began.elapsed(), fuel);
    }

    Ok(times.finish(checks))
}

/// Wall times of the calls so far.
struct Times {
    began: Instant,
    calls: Vec<Duration>,
    /// Fuel of the most expensive call.
    fuel: u64,
}

impl Times {
    fn begin() -> Self {
        Self { began: Instant::now(), calls: Vec::new(), fuel: 0 }
    }

    fn should_continue(&self, time: Duration) -> bool {
        self.calls.len() < MIN_CALLS || self.began.elapsed() < time && self.calls.len() < MAX_CALLS
    }

    fn add(&mut self, call: Duration, fuel: u64) {
        self.calls.push(call);
        self.fuel = self.fuel.max(fuel);
    }

    fn finish(mut self, population: u32) -> Measurement {
        self.calls.sort_unstable();
        let call = self.calls.get(self.calls.len() / 2).copied().unwrap_or_default();
        Measurement { population, call, fuel: self.fuel, calls: self.calls.len(), refused: 0 }
    }
}

fn round(number: u64, now_ms: u64, population: u32) -> RoundInput {
    RoundInput {
        number,
        now_ms,
        elapsed_ms: INTERVAL_MS,
        interval_ms: INTERVAL_MS,
        population,
        suspect: false,
        seed: Digest::of(b"measure"),
    }
}

/// A realistic population: almost all members are up, with different round-trip times.
fn members(population: u32, description: &Description) -> Members {
    Members {
        presence: (0..population).map(|i| u8::from(!is_down(i))).collect(),
        facts: (0..population).map(|i| u16::from(is_down(i))).collect(),
        rtt_us: (0..population).map(rtt_us).collect(),
        observers: vec![0x0101; population as usize],
        age: (0..population).map(|i| i.wrapping_mul(7) % 100_000).collect(),
        standing: vec![0; population as usize],
        strikes: vec![0; population as usize],
        earned: (0..population).map(|i| u64::from(i) * 13).collect(),
        data: (0..population).map(u64::from).collect(),
        class: (0..population).map(|i| i % 4).collect(),
        group: (0..population).map(|i| i / 3).collect(),
        flags: vec![0; population as usize],
        extra: description
            .extra
            .iter()
            .map(|name| Column { name: name.clone(), values: (0..population).map(|i| i64::from(i % 2)).collect() })
            .collect(),
    }
}

const fn is_down(member: u32) -> bool {
    member.is_multiple_of(97)
}

const fn rtt_us(member: u32) -> u32 {
    if is_down(member) { 0 } else { 200 + member.wrapping_mul(2_654_435_761) % 90_000 }
}
