//! Functions for `export_check!`. They convert between the WIT types and those of checks.

use super::{Check, Reply, Request, Seed, Verdict};
pub use crate::bindings::check::exports::pingward::check::check as types;
use crate::export::{catch_panics, configured};

/// Implements `describe` of the contract.
///
/// # Errors
/// The check rejects the config, or requests what only policies have.
pub fn describe<C: Check>(config: &str) -> Result<types::Description, String> {
    catch_panics();
    let check: C = configured(config)?;
    let about = check.about();
    if about.memory_bytes != 0 || !about.extra.is_empty() {
        return Err("a check has no memory and no extra columns: remove them from `about`".into());
    }

    let transport = check.transport() as u8;
    Ok(types::Description { name: about.name, version: about.version, transport, reasons: about.reasons })
}

/// Implements `prepare` of the contract.
///
/// # Errors
/// The check rejects the config, or a seed has a wrong length.
pub fn prepare<C: Check>(config: &str, now_ms: u64, seeds: &[Vec<u8>]) -> Result<Vec<types::Request>, String> {
    catch_panics();
    let check: C = configured(config)?;

    let mut requests = Vec::with_capacity(seeds.len());
    for seed in seeds {
        let Request { method, path, headers, body, reply_bytes, reply_end } = check.prepare(&read_seed(seed)?, now_ms);
        requests.push(types::Request { method, path, headers, body, reply_bytes, reply_end });
    }

    Ok(requests)
}

/// Implements `judge` of the contract.
///
/// # Errors
/// The check rejects the config, or a seed has a wrong length.
pub fn judge<C: Check>(config: &str, replies: Vec<types::Reply>) -> Result<Vec<types::Verdict>, String> {
    catch_panics();
    let check: C = configured(config)?;

    let mut verdicts = Vec::with_capacity(replies.len());
    for types::Reply { seed, status, headers, body, truncated, sent_us, received_us } in replies {
        let reply = Reply { seed: read_seed(&seed)?, status, headers, body, truncated, sent_us, received_us };
        let Verdict { outcome, reason, value } = check.judge(&reply);
        verdicts.push(types::Verdict { outcome: outcome as u8, reason: reason.code(), value });
    }

    Ok(verdicts)
}

#[inline]
fn read_seed(bytes: &[u8]) -> Result<Seed, String> {
    bytes.try_into().map(Seed).map_err(|_| "a seed must have 32 bytes".into())
}
