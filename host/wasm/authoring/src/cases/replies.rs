//! Cases with replies: compares a check's requests and verdicts with the expected ones. The check is called as on a
//! super: if it fails with all replies together, it grades each reply alone.

use std::collections::BTreeMap;

use kernel::base::format::hex;
use kernel::model::checks::exchange::{self, BATCH_BYTES, BATCH_CHECKS, REPLY_BYTES};
use kernel::model::checks::{CheckOutcome, Reply, Request, Seed, Transport, Verdict};
use kernel::model::policies::{Fault, LogLine, Policy};
use policy::samples::{self, NOW_MS, ROUND_TRIP_US};
use serde::Deserialize;

use super::file::{self, Expect, body_bytes, unhex};
use super::invalid::InvalidValue;
use super::{Case, CaseError, CaseResult, messages, row_label};

const OUTCOMES: [CheckOutcome; 3] = [CheckOutcome::Passed, CheckOutcome::Failed, CheckOutcome::Unknown];

/// What a service sends.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ReplyRow {
    /// Appears in messages; the check does not get it.
    name: String,
    /// Default: 200 for HTTP and HTTPS.
    status: Option<u16>,
    headers: BTreeMap<String, String>,
    /// The body, as text.
    body: Option<String>,
    /// The body in hex, instead of `body`.
    hex: Option<String>,
    /// How often the body is repeated. Default: 1.
    times: Option<u32>,
    /// 64 hex digits. Default: the bytes 0 to 31.
    seed: Option<String>,
    /// Default: `now_ms`.
    sent_us: Option<u64>,
    /// Default: 1 ms after `sent_us`.
    received_us: Option<u64>,
}

/// The expected request. Only the keys that a case names are compared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RequestKeys {
    method: Option<String>,
    path: Option<String>,
    headers: Option<BTreeMap<String, String>>,
    body: Option<String>,
    hex: Option<String>,
    reply_bytes: Option<u32>,
    reply_end: Option<String>,
}

impl ReplyRow {
    fn seed(&self) -> Result<Seed, InvalidValue> {
        let Some(text) = &self.seed else { return Ok(std::array::from_fn(|at| at as u8)) };
        let seed = unhex(text).and_then(|bytes| bytes.try_into().ok());
        seed.ok_or_else(|| InvalidValue::NotDigest { key: "seed", text: text.clone() })
    }

    /// A service may send more than the host reads, so that a case can show a truncated reply.
    fn body(&self) -> Result<Vec<u8>, InvalidValue> {
        body_bytes(self.body.as_deref(), self.hex.as_deref(), self.times, 2 * REPLY_BYTES as usize)
    }

    fn reply(&self, transport: Transport, request: &Request, now_ms: u64) -> Result<Reply, InvalidValue> {
        if !transport.is_http() && (self.status.is_some() || !self.headers.is_empty()) {
            return Err(InvalidValue::NotHttp(transport.name()));
        }

        let reply = samples::reply(transport, self.seed()?, request, self.body()?);
        let sent_us = self.sent_us.unwrap_or(now_ms.saturating_mul(1_000));
        Ok(Reply {
            status: self.status.unwrap_or(reply.status),
            headers: in_lower_case(&self.headers),
            sent_us,
            received_us: self.received_us.unwrap_or(sent_us.saturating_add(ROUND_TRIP_US)),
            ..reply
        })
    }
}

/// Headers with their names in lower case, sorted.
fn in_lower_case<'a>(headers: impl IntoIterator<Item = (&'a String, &'a String)>) -> Vec<(String, String)> {
    let mut all: Vec<_> = headers.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value.clone())).collect();
    all.sort();
    all
}

impl RequestKeys {
    /// Each key that the case names, with its expected and its actual value as text.
    fn values(&self, request: &Request) -> impl Iterator<Item = (&'static str, String, String)> {
        let quoted = |bytes: &[u8]| format!("\"{}\"", bytes.escape_ascii());
        let text = |key, expected: &Option<String>, actual: &[u8]| {
            expected.as_ref().map(|expected| (key, quoted(expected.as_bytes()), quoted(actual)))
        };
        let listed = |headers: Vec<(String, String)>| format!("{headers:?}");
        let headers = in_lower_case(request.headers.iter().map(|(name, value)| (name, value)));

        [
            text("method", &self.method, request.method.as_bytes()),
            text("path", &self.path, request.path.as_bytes()),
            self.headers.as_ref().map(|expected| ("headers", listed(in_lower_case(expected)), listed(headers))),
            text("body", &self.body, &request.body),
            self.hex.as_ref().map(|expected| ("hex", expected.to_ascii_lowercase(), hex(&request.body).to_string())),
            self.reply_bytes.map(|expected| ("reply_bytes", expected.to_string(), request.reply_bytes.to_string())),
            text("reply_end", &self.reply_end, &request.reply_end),
        ]
        .into_iter()
        .flatten()
    }
}

/// What a check returned in a case.
#[derive(Default)]
struct Run {
    requests: Vec<Request>,
    verdicts: Vec<Verdict>,
    /// Each fault with its input.
    faults: Vec<(String, Fault)>,
    log: Vec<LogLine>,
}

impl Case {
    pub(super) fn check_replies(&self) -> Result<(), CaseError> {
        let keys = &self.keys;
        if !(1..=BATCH_CHECKS).contains(&self.replies().len()) {
            return Err(self.error(format!("`replies` must have 1 to {BATCH_CHECKS} rows, one for each reply")));
        }
        if keys.slot.as_deref().is_some_and(|slot| slot != "check") {
            return Err(self.error("`replies` are only for the slot check"));
        }
        if self.is_call() || self.is_batch() || !keys.rounds.is_empty() {
            return Err(self.error("a case has only one of `replies`, `records`, `rounds` and `members`"));
        }
        let has_round = keys.start != file::Start::default() || keys.interval_ms.is_some() || keys.round.is_some();
        if has_round || keys.batch.is_some() {
            return Err(self.error("`start`, `interval_ms`, `round` and `batch` are not for `replies`; use `now_ms`"));
        }

        for row in self.replies() {
            let checked = row.get_ref().seed().and_then(|_| row.get_ref().body());
            checked.map_err(|invalid| self.error_at(row.span().start, invalid.to_string()))?;
        }
        Ok(())
    }

    pub(super) fn check_replies_expect(&self) -> Result<(), CaseError> {
        let expect = &self.keys.expect;
        let others = Expect { outcome: None, reason: None, value: None, request: None, fault: None, ..expect.clone() };
        if others != Expect::default() {
            return Err(self.error("`expect`: for replies use only outcome, reason, value, request and fault"));
        }

        if let Some(request) = &expect.request {
            if *request == RequestKeys::default() {
                return Err(self.error("`expect.request` is empty: add a key, such as `path`"));
            }
            body_bytes(request.body.as_deref(), request.hex.as_deref(), None, exchange::REQUEST_BYTES)
                .map_err(|invalid| self.error(format!("`expect.request`: {invalid}")))?;
        }

        let names = OUTCOMES.map(CheckOutcome::name);
        match expect.outcome.iter().flatten().find(|outcome| !names.contains(&outcome.as_str())) {
            Some(other) => Err(self.error(file::unknown_word_text(other, "outcome", &names))),
            None => Ok(()),
        }
    }

    pub(super) fn run_replies(&self, config: &str, check: &dyn Policy) -> Result<CaseResult, CaseError> {
        let run = self.call_check(config, check)?;
        let mut differences = self.batch_fault_differences(&run.faults);
        differences.extend(self.reply_differences(&run, &check.description().reasons));

        Ok(CaseResult {
            name: self.name().into(),
            differences,
            faults: run.faults.iter().map(|(input, fault)| format!("{input}: {fault}")).collect(),
            log: messages(run.log),
            omitted_log_lines: 0,
            fuel: None,
            failed_call: None,
        })
    }

    fn call_check(&self, config: &str, check: &dyn Policy) -> Result<Run, CaseError> {
        let now_ms = self.keys.now_ms.unwrap_or(NOW_MS);
        let seeds: Vec<Seed> = self.replies().iter().map(|row| row.get_ref().seed().unwrap_or_default()).collect();
        let prepared = exchange::prepare(check, config, now_ms, &seeds);
        let mut run = Run { log: prepared.log, ..Run::default() };
        match prepared.result {
            Ok(requests) => run.requests = requests,
            Err(fault) => return Ok(Run { faults: vec![("the seeds".into(), fault)], ..run }),
        }

        let mut replies = Vec::new();
        for (row, request) in self.replies().iter().zip(&run.requests) {
            let reply = row.get_ref().reply(samples::transport(check), request, now_ms);
            replies.push(reply.map_err(|invalid| self.error_at(row.span().start, invalid.to_string()))?);
        }
        if replies.iter().map(Reply::bytes).sum::<usize>() > BATCH_BYTES {
            return Err(self.error(format!("the replies have more than {BATCH_BYTES} bytes together: split the case")));
        }

        if let Err(fault) = exchange::grade(check, config, &replies).result {
            let alone = replies.chunks(1).enumerate().filter_map(|(at, reply)| {
                Some((self.reply_label(at), exchange::grade(check, config, reply).result.err()?))
            });
            run.faults.extend(alone);
            if run.faults.is_empty() {
                run.faults.push(("all replies together".into(), fault));
            }
        }

        let graded = exchange::grade_each(check, config, &replies, || true);
        run.log.extend(graded.log);
        Ok(Run { verdicts: graded.verdicts, ..run })
    }

    fn reply_label(&self, at: usize) -> String {
        row_label("reply", at, self.replies().get(at).map_or("", |row| &row.get_ref().name))
    }

    fn reply_differences(&self, run: &Run, reasons: &[String]) -> Vec<String> {
        let expect = &self.keys.expect;
        let mut out = Vec::new();
        for (at, (request, verdict)) in run.requests.iter().zip(&run.verdicts).enumerate() {
            let mut differ = |text: String| out.push(format!("{}: {text}", self.reply_label(at)));
            // Equal requests would repeat the same differences.
            if !run.requests.iter().take(at).any(|earlier| earlier == request) {
                let values = expect.request.iter().flat_map(|keys| keys.values(request));
                for (key, expected, actual) in values.filter(|(_, expected, actual)| expected != actual) {
                    differ(format!("the request's {key} should be {expected}, but is {actual}"));
                }
            }

            let outcome = verdict.outcome.name();
            let reason = verdict.text(reasons);
            let value = verdict.value;
            if let Some(expected) = expect.outcome.as_ref().and_then(|all| all.get(at)).filter(|it| *it != outcome) {
                let why = if reason.is_empty() { String::new() } else { format!(": \"{reason}\"") };
                differ(format!("outcome should be {expected}, but is {outcome}{why}"));
            }
            if let Some(expected) = expect.reason.as_ref().and_then(|all| all.get(at)).filter(|it| **it != reason) {
                differ(format!("reason should be \"{expected}\", but is \"{reason}\""));
            }
            if let Some(expected) = expect.value.as_ref().and_then(|all| all.get(at)).filter(|it| **it != value) {
                differ(format!("value should be {expected}, but is {value}"));
            }
        }
        out
    }
}
