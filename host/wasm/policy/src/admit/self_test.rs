//! The last check of admission: calls the policy with sample inputs, and validates its answers.

use kernel::Digest;
use kernel::model::checks::{Reply, Request, Seed, Transport, exchange};
use kernel::model::policies::interface::{check_judgement, check_reward, presence, sample};
use kernel::model::policies::{Call, Column, Description, Evaluation, Fault, Members, Policy, RoundInput, Slot};
use kernel::model::records::{Review, review};

use crate::attempts;
use crate::finding::Findings;
use crate::samples::{self, NOW_MS};

const FAULT_HINT: &str = "fix the policy: it would fail in the same way in a cluster";
const REPLY_HINT: &str = "fix `judge_reply` (in JavaScript `judgeReply`): members choose their replies, so it must \
                          return a verdict for every reply";

/// The named calls of the self-test, for the slots `ban` and `reward`.
pub fn round_calls(description: &Description) -> [(&'static str, RoundInput, Members, Vec<u8>); 3] {
    let (round, members, memory) = sample(description);
    let no_members = Members {
        extra: members.extra.iter().map(|column| Column { values: Vec::new(), ..column.clone() }).collect(),
        ..Members::default()
    };

    // In a suspect round, policies get every member that did not answer as unknown.
    let mut unknown_members = members.clone();
    for code in unknown_members.presence.iter_mut().filter(|code| **code != presence::UP) {
        *code = presence::UNKNOWN;
    }

    let suspect = RoundInput { suspect: true, ..round.clone() };
    let empty = RoundInput { population: 0, ..round.clone() };
    [
        ("a population of 15", round, members, memory.clone()),
        ("a suspect round", suspect, unknown_members, memory),
        ("an empty population", empty, no_members, Vec::new()),
    ]
}

pub(super) fn run(slot: Slot, policy: &dyn Policy, config: &str) -> Result<(), Findings> {
    match slot {
        Slot::Reward => test_rounds(policy, config, |call| policy.reward(call), check_reward),
        Slot::Ban => test_rounds(policy, config, |call| policy.judge(call), check_judgement),
        Slot::Signing => test_signing(policy, config),
        Slot::Check => test_check(policy, config),
    }
}

fn test_rounds<T: PartialEq>(
    policy: &dyn Policy,
    config: &str,
    decide: impl Fn(&Call<'_>) -> Evaluation<T>,
    validate: impl Fn(&T, usize, &Description) -> Result<(), Fault>,
) -> Result<(), Findings> {
    for (name, round, members, memory) in &round_calls(policy.description()) {
        call_twice(name, FAULT_HINT, || {
            let answer = attempts::repeat(|| decide(&Call { config, round, members, memory })).result?;
            validate(&answer, members.len(), policy.description()).map(|()| answer)
        })?;
    }
    Ok(())
}

fn test_signing(policy: &dyn Policy, config: &str) -> Result<(), Findings> {
    let (context, records) = review::sample();
    call_twice(&format!("a batch of {} records", records.len()), FAULT_HINT, || {
        let codes = attempts::repeat(|| policy.review(&Review { config, context, records: &records })).result?;
        review::check_verdicts(&codes, records.len(), policy.description()).map(|_| codes)
    })?;
    Ok(())
}

fn test_check(check: &dyn Policy, config: &str) -> Result<(), Findings> {
    let seeds = [Digest::of(b"self-test").0, [0; 32], [0xff; 32]];
    let prepare = || attempts::repeat(|| exchange::prepare(check, config, NOW_MS, &seeds)).result;
    let requests = call_twice(&format!("{} seeds", seeds.len()), FAULT_HINT, prepare)?;

    let transport = samples::transport(check);
    let mut batch = Vec::new();
    for (seed, request) in seeds.into_iter().zip(&requests) {
        batch.push(samples::reply(transport, seed, request, b"hello".to_vec()));
    }
    let grade = |replies: &[Reply]| attempts::repeat(|| exchange::grade(check, config, replies)).result;
    call_twice(&format!("{} replies", batch.len()), REPLY_HINT, || grade(&batch))?;

    // One call for each reply, so that the finding can name it.
    for (seed, request) in seeds.into_iter().zip(&requests).take(1) {
        for (name, reply) in nonsense(transport, seed, request) {
            grade(&[reply]).map_err(|fault| finding(name, &fault.to_string(), REPLY_HINT))?;
        }
    }
    Ok(())
}

/// Named replies that a member could send to the request, and that careless parsers fail on.
fn nonsense(transport: Transport, seed: Seed, request: &Request) -> Vec<(&'static str, Reply)> {
    let reply = |body: &[u8]| samples::reply(transport, seed, request, body.to_vec());
    let too_long = |byte: u8| reply(&vec![byte; request.reply_bytes as usize + 1]);
    let mut replies = vec![
        ("an empty reply", reply(b"")),
        ("a reply of one zero byte", reply(&[0])),
        ("a reply that repeats the request", reply(&request.body)),
        ("a reply with a number of 40 digits", reply(&[b'9'; 40])),
        ("a reply with the number 9223372036854775807", reply(i64::MAX.to_string().as_bytes())),
        ("a reply with the number -9223372036854775808", reply(i64::MIN.to_string().as_bytes())),
        ("a reply that is too long and consists of the byte 0xff", too_long(0xff)),
        ("a reply that is too long and consists of `[`", too_long(b'[')),
    ];

    if transport.is_http() {
        let headers = ["content-type", "content-length", "date", "last-modified"].map(|name| (name.into(), "ü".into()));
        replies.push(("a reply with the status 999", Reply { status: 999, ..reply(b"") }));
        replies.push(("a reply whose headers have the value `ü`", Reply { headers: headers.into(), ..reply(b"1") }));
    }
    replies
}

/// Makes the same call twice, and returns its answer if both are equal.
fn call_twice<T: PartialEq>(input: &str, hint: &str, call: impl Fn() -> Result<T, Fault>) -> Result<T, Findings> {
    let call = || call().map_err(|fault| finding(input, &fault.to_string(), hint));
    let first = call()?;
    if first == call()? {
        return Ok(first);
    }
    let hint = "don't depend on memory addresses, hash map order or inexact floats";
    Err(finding(input, "the same call gave two different answers", hint))
}

fn finding(input: &str, message: &str, hint: &str) -> Findings {
    Findings::one("self-test", format!("with {input}: {message}"), hint)
}
