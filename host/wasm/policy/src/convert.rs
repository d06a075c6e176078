//! Converts between the types of the contract (WIT) and of the kernel; no other module uses both. The conversion copies
//! no columns: inputs are slices of the kernel's own data, and results move into the kernel's types.

use kernel::model::checks::{CheckOutcome, Reply, Request, Transport, Verdict};
use kernel::model::policies::{Description, Fault, FaultKind, Judgement, Members, Reward, RoundInput, Tariff};
use kernel::model::records::{BatchContext, Review, ReviewedRecord};

/// The worlds of the folder `wit`.
#[allow(missing_docs, clippy::all, clippy::unwrap_used, unsafe_code, unused_qualifications, reason = "generated code")]
pub(crate) mod worlds {
    pub(crate) mod reward {
        wasmtime::component::bindgen!({
            path: "wit",
            world: "reward-policy",
            ownership: Borrowing { duplicate_if_necessary: true },
        });
    }
    pub(crate) mod ban {
        wasmtime::component::bindgen!({
            path: "wit",
            world: "ban-policy",
            ownership: Borrowing { duplicate_if_necessary: true },
            with: { "pingward:policy/types": super::reward::pingward::policy::types },
        });
    }
    pub(crate) mod signing {
        wasmtime::component::bindgen!({
            path: "wit",
            world: "signing-policy",
            ownership: Borrowing { duplicate_if_necessary: true },
            with: { "pingward:policy/types": super::reward::pingward::policy::types },
        });
    }
    pub(crate) mod authors {
        wasmtime::component::bindgen!({
            path: "wit/authors",
            world: "pingward:authors/author-policy",
            ownership: Borrowing { duplicate_if_necessary: true },
            with: { "pingward:policy/types": super::reward::pingward::policy::types },
        });
    }
    pub(crate) mod check {
        wasmtime::component::bindgen!({
            path: "wit/check",
            world: "pingward:check/check-policy",
            ownership: Borrowing { duplicate_if_necessary: true },
        });
    }
}

use worlds::authors::exports::pingward::authors::signing as authors;
use worlds::ban::exports::pingward::policy::ban;
use worlds::check::exports::pingward::check::check;
use worlds::reward::exports::pingward::policy::reward;
use worlds::reward::pingward::policy::types;
use worlds::signing::exports::pingward::policy::signing;

/// The round as a WIT type.
pub(crate) fn round(round: &RoundInput) -> types::Round<'_> {
    types::Round {
        number: round.number,
        now_ms: round.now_ms,
        elapsed_ms: round.elapsed_ms,
        interval_ms: round.interval_ms,
        population: round.population,
        suspect: round.suspect,
        seed: &round.seed.0,
    }
}

/// The extra columns as WIT types. [`members`] borrows them.
pub(crate) fn extra(members: &Members) -> Vec<types::Column<'_>> {
    members.extra.iter().map(|column| types::Column { name: &column.name, values: &column.values }).collect()
}

/// The members' columns as WIT types.
pub(crate) fn members<'a>(members: &'a Members, extra: &'a [types::Column<'a>]) -> types::Members<'a> {
    types::Members {
        presence: &members.presence,
        facts: &members.facts,
        rtt_us: &members.rtt_us,
        observers: &members.observers,
        age: &members.age,
        standing: &members.standing,
        strikes: &members.strikes,
        earned: &members.earned,
        data: &members.data,
        class: &members.class,
        group: &members.group,
        flags: &members.flags,
        extra,
    }
}

/// The result of `describe`. Admission checks it.
pub(crate) fn description(description: types::Description) -> Description {
    Description {
        name: description.name,
        version: description.version,
        memory_bytes: description.memory_bytes,
        memory_schema: description.memory_schema,
        reasons: description.reasons,
        extra: description.extra,
        transport: None,
        reads_authors: false,
        answers_wasi: false,
        answers_clock: false,
        answers_seed: false,
    }
}

/// The result of a reward policy. The kernel checks it.
pub(crate) fn reward(answer: reward::Settlement) -> Reward {
    let reward::Tariff { overclaim_bp, overclaim_min, record_fee, record_fee_kib } = answer.tariff;
    Reward {
        points: answer.points,
        reasons: answer.reasons,
        memory: answer.memory,
        tariff: Tariff { overclaim_bp, overclaim_min, record_fee, record_fee_kib },
    }
}

/// The result of a ban policy. The kernel checks it.
pub(crate) fn judgement(judgement: ban::Judgement) -> Judgement {
    Judgement {
        strikes: judgement.strikes,
        standing: judgement.standing,
        until: judgement.until,
        reasons: judgement.reasons,
        memory: judgement.memory,
    }
}

/// The records of a batch, with borrowed bodies.
pub(crate) fn records<'a>(records: &'a [ReviewedRecord<'a>]) -> Vec<signing::Record<'a>> {
    let record = |record: &'a ReviewedRecord<'a>| signing::Record {
        sequence: record.sequence,
        author: &record.author.0,
        digest: &record.digest.0,
        expires_ms: record.expires_ms,
        body: record.body,
    };
    records.iter().map(record).collect()
}

/// The properties of a batch.
pub(crate) const fn context(context: BatchContext) -> signing::Context {
    let BatchContext { batch, round, ordered_ms, set_size } = context;
    signing::Context { batch, round, ordered_ms, set_size }
}

/// The inputs of a policy that reads the facts about authors; `None` if a record lacks them.
pub(crate) fn batch_with_authors<'a>(review: &Review<'a>) -> Option<(Vec<authors::Record<'a>>, authors::Context)> {
    let record = |record: &'a ReviewedRecord<'a>| {
        let facts = record.facts?;
        Some(authors::Record {
            sequence: record.sequence,
            author: &record.author.0,
            digest: &record.digest.0,
            expires_ms: record.expires_ms,
            body: record.body,
            facts: authors::AuthorFacts {
                is_member: facts.is_member,
                is_owner: facts.is_owner,
                standing: facts.standing.map(|standing| standing.code()),
                records_today: facts.today.records,
                bytes_today: facts.today.bytes,
            },
        })
    };

    let BatchContext { batch, round, ordered_ms, set_size } = review.context;
    let records = review.records.iter().map(record).collect::<Option<_>>()?;
    Some((records, authors::Context { batch, round, ordered_ms, set_size }))
}

/// The result of a check's `describe`. Admission checks its texts.
pub(crate) fn check_description(description: check::Description) -> Result<Description, Fault> {
    let check::Description { name, version, transport: code, reasons } = description;
    let transport = Transport::ALL.get(usize::from(code)).ok_or_else(|| {
        let message = format!("the transport is {code}; it must be 0 HTTP, 1 HTTPS, 2 TCP, 3 TLS or 4 UDP");
        Fault::new(FaultKind::Code, &message)
    })?;
    Ok(Description { name, version, reasons, transport: Some(*transport), ..Description::default() })
}

/// A request of a check. The kernel checks it.
pub(crate) fn request(request: check::Request) -> Request {
    let check::Request { method, path, headers, body, reply_bytes, reply_end } = request;
    Request { method, path, headers, body, reply_bytes, reply_end }
}

/// The headers of each reply. [`replies`] borrows them.
pub(crate) fn headers(replies: &[Reply]) -> Vec<Vec<(&str, &str)>> {
    fn borrowed((name, value): &(String, String)) -> (&str, &str) {
        (name, value)
    }
    replies.iter().map(|reply| reply.headers.iter().map(borrowed).collect()).collect()
}

/// The replies of a batch, with borrowed bodies.
pub(crate) fn replies<'a>(replies: &'a [Reply], headers: &'a [Vec<(&'a str, &'a str)>]) -> Vec<check::Reply<'a>> {
    let reply = |(reply, headers): (&'a Reply, &'a Vec<(&'a str, &'a str)>)| check::Reply {
        seed: &reply.seed,
        status: reply.status,
        headers,
        body: &reply.body,
        truncated: reply.truncated,
        sent_us: reply.sent_us,
        received_us: reply.received_us,
    };
    replies.iter().zip(headers).map(reply).collect()
}

/// A verdict of a check. The kernel checks its reason.
pub(crate) fn verdict(verdict: check::Verdict) -> Result<Verdict, Fault> {
    let check::Verdict { outcome: code, reason, value } = verdict;
    let outcome = CheckOutcome::from_code(code).ok_or_else(|| {
        let message = format!("a verdict has the outcome {code}; it must be 0 failed, 1 passed or 2 unknown");
        Fault::new(FaultKind::Code, &message)
    })?;
    Ok(Verdict { outcome, reason, value })
}
