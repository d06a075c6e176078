//! Runs policies without WebAssembly: the same source, linked natively.
#![allow(clippy::unwrap_used, reason = "a test that fails may panic")]
#![forbid(unsafe_code)]

use kernel::model::checks::{CheckOutcome, Reply, Request, Seed, Verdict};
use kernel::model::policies::{Call, Judgement, Members, Reward, RoundInput, Tariff};
use kernel::model::records::{BatchContext, Review, ReviewedRecord};
use pingward_sdk::check::{Check, export as check};
use pingward_sdk::{BanPolicy, RewardPolicy, SigningPolicy, export, types};

/// The round as an SDK type.
pub fn round(round: &RoundInput) -> types::Round {
    types::Round {
        number: round.number,
        now_ms: round.now_ms,
        elapsed_ms: round.elapsed_ms,
        interval_ms: round.interval_ms,
        population: round.population,
        suspect: round.suspect,
        seed: round.seed.0.to_vec(),
    }
}

/// The columns as SDK types.
pub fn members(members: &Members) -> types::Members {
    let extra = members.extra.iter().cloned();
    types::Members {
        presence: members.presence.clone(),
        facts: members.facts.clone(),
        rtt_us: members.rtt_us.clone(),
        observers: members.observers.clone(),
        age: members.age.clone(),
        standing: members.standing.clone(),
        strikes: members.strikes.clone(),
        earned: members.earned.clone(),
        data: members.data.clone(),
        class: members.class.clone(),
        group: members.group.clone(),
        flags: members.flags.clone(),
        extra: extra.map(|column| types::Column { name: column.name, values: column.values }).collect(),
    }
}

/// Calls a ban policy natively.
pub fn judge<P: BanPolicy>(call: &Call<'_>) -> Result<Judgement, String> {
    let judgement = export::judge::<P>(call.config, &round(call.round), &members(call.members), call.memory.to_vec())?;
    Ok(Judgement {
        strikes: judgement.strikes,
        standing: judgement.standing,
        until: judgement.until,
        reasons: judgement.reasons,
        memory: judgement.memory,
    })
}

/// Calls a reward policy natively.
pub fn reward<P: RewardPolicy>(call: &Call<'_>) -> Result<Reward, String> {
    let settlement =
        export::settle::<P>(call.config, &round(call.round), &members(call.members), call.memory.to_vec())?;
    let types::Tariff { overclaim_bp, overclaim_min, record_fee, record_fee_kib } = settlement.tariff;
    Ok(Reward {
        points: settlement.points,
        reasons: settlement.reasons,
        memory: settlement.memory,
        tariff: Tariff { overclaim_bp, overclaim_min, record_fee, record_fee_kib },
    })
}

/// Calls a signing policy natively.
pub fn review<P: SigningPolicy>(review: &Review<'_>) -> Result<Vec<u16>, String> {
    let record = |record: &ReviewedRecord<'_>| types::Record {
        sequence: record.sequence,
        author: record.author.0.to_vec(),
        digest: record.digest.0.to_vec(),
        expires_ms: record.expires_ms,
        body: record.body.to_vec(),
    };

    let BatchContext { batch, round, ordered_ms, set_size } = review.context;
    let context = types::Context { batch, round, ordered_ms, set_size };
    export::review::<P>(review.config, &review.records.iter().map(record).collect::<Vec<_>>(), &context)
}

/// Builds the requests of a check natively.
pub fn prepare_checks<C: Check>(config: &str, now_ms: u64, seeds: &[Seed]) -> Vec<Request> {
    let request = |check::types::Request { method, path, headers, body, reply_bytes, reply_end }| Request {
        method,
        path,
        headers,
        body,
        reply_bytes,
        reply_end,
    };

    let seeds: Vec<Vec<u8>> = seeds.iter().map(Vec::from).collect();
    check::prepare::<C>(config, now_ms, &seeds).unwrap().into_iter().map(request).collect()
}

/// Judges replies natively.
pub fn grade_replies<C: Check>(config: &str, replies: &[Reply]) -> Vec<Verdict> {
    let reply = |Reply { seed, status, headers, body, truncated, sent_us, received_us }| check::types::Reply {
        seed: seed.into(),
        status,
        headers,
        body,
        truncated,
        sent_us,
        received_us,
    };
    let verdict = |check::types::Verdict { outcome, reason, value }| Verdict {
        outcome: CheckOutcome::from_code(outcome).unwrap(),
        reason,
        value,
    };

    check::judge::<C>(config, replies.iter().cloned().map(reply).collect()).unwrap().into_iter().map(verdict).collect()
}
