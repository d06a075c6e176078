//! Runs a check natively, and gives a simulated cluster the results of checks.

use super::results::{COLUMNS, RESULT, VALUE};
use super::{Check, Outcome, Reply, Request, Seed, export};
use crate::Column;
use crate::testing::Cluster;

/// The time of requests and replies in tests: 1 January 2026.
const NOW_MS: u64 = 1_767_225_600_000;

/// A check with a config. The [module `check`](crate::check) has an example.
#[derive(Clone, Debug)]
pub struct Trial<C> {
    /// The configured check.
    pub check: C,
    reasons: Vec<String>,
}

impl<C: Check> Trial<C> {
    /// Configures the check as the host does.
    ///
    /// # Errors
    /// The check rejects the config.
    pub fn new(config: &str) -> Result<Self, String> {
        let reasons = export::describe::<C>(config)?.reasons;
        Ok(Self { check: crate::export::configured(config)?, reasons })
    }

    /// The texts of all reasons.
    #[must_use]
    pub fn reasons(&self) -> &[String] {
        &self.reasons
    }

    /// The request that [`Reply::http`] and [`Reply::bytes`] answer: it has their seed and their time.
    #[must_use]
    pub fn request(&self) -> Request {
        self.check.prepare(&Seed::default(), NOW_MS)
    }

    /// Judges a reply. Returns the outcome, the reason's text with its placeholders, and the value.
    ///
    /// # Panics
    /// The verdict has a reason that `about` does not list, which is a fault on a host.
    #[must_use]
    #[allow(clippy::indexing_slicing, reason = "a test that fails may panic")]
    pub fn judge(&self, reply: &Reply) -> (Outcome, &str, i64) {
        let verdict = self.check.judge(reply);
        let text = usize::from(verdict.reason.code()).checked_sub(1).map_or("", |at| &self.reasons[at]);
        (verdict.outcome, text, verdict.value)
    }
}

impl Reply {
    /// For tests: an HTTP reply without headers, otherwise like [`Reply::bytes`].
    #[must_use]
    pub fn http(status: u16, body: impl AsRef<[u8]>) -> Self {
        Self { status, ..Self::bytes(body) }
    }

    /// For tests: a reply with a seed of zeros, which arrives 1 ms after the start of 2026 (Unix time 1767225600).
    #[must_use]
    pub fn bytes(body: impl AsRef<[u8]>) -> Self {
        let sent_us = NOW_MS * 1_000;
        Self { body: body.as_ref().to_vec(), sent_us, received_us: sent_us + 1_000, ..Self::default() }
    }
}

impl Cluster {
    /// Sets the columns of [`Members::checks`](crate::Members::checks) for the following rounds: an outcome and a value
    /// for each member. Presence stays independent of them, as with `checks.mode = "observe"`.
    pub fn set_checks(&mut self, results: &[(Outcome, i64)]) {
        self.members.extra.retain(|column| !COLUMNS.contains(&column.name.as_str()));
        for name in COLUMNS {
            let values = results.iter().map(|(outcome, value)| match name {
                RESULT => *outcome as i64,
                VALUE => *value,
                _ => 0,
            });
            self.members.extra.push(Column { name: name.into(), values: values.collect() });
        }
    }
}
