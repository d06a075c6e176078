//! Selects the lines and faults of a signing policy for the validator's log. Authors decide how often the policy runs,
//! so the rate is limited.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kernel::Digest;
use kernel::model::policies::LogLine;
use kernel::model::records::EvaluatedBatch;
use kernel::model::records::review::POLICY_FAULT_REASON;

const PERIOD: Duration = Duration::from_secs(60);
/// Lines of one [`Kind`] in a period.
const MAX_LINES: usize = 100;
const WARNING: u8 = 3;

/// Each kind has its own limit, so that a talkative policy hides neither its errors nor its faults.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Line { level: u8 },
    BatchFault,
    RecordFault,
}

#[derive(Default)]
pub(super) struct LogLimiter {
    /// The policy and the start of the current period. Another policy starts a new one.
    period: Option<(Digest, Instant)>,
    counts: BTreeMap<Kind, usize>,
}

impl LogLimiter {
    /// The lines to log for a batch.
    pub(super) fn select(&mut self, policy: Digest, evaluated: &EvaluatedBatch, now: Instant) -> Vec<LogLine> {
        if self.period.is_none_or(|(known, start)| known != policy || now.duration_since(start) >= PERIOD) {
            self.period = Some((policy, now));
            self.counts.clear();
        }

        let mut lines = Vec::new();
        for line in &evaluated.log {
            lines.extend(self.admit(Kind::Line { level: line.level }, &line.message));
        }
        if evaluated.codes.is_err() {
            return lines;
        }

        for fault in &evaluated.record_faults {
            let message = format!("the policy failed; refusing with `{POLICY_FAULT_REASON}` the {fault}");
            lines.extend(self.admit(Kind::RecordFault, &message));
        }
        if let Some(fault) = &evaluated.batch_fault
            && evaluated.record_faults.is_empty()
        {
            let message = format!("the policy failed on a batch, and has judged each record alone: {fault}");
            lines.extend(self.admit(Kind::BatchFault, &message));
        }
        lines
    }

    fn admit(&mut self, kind: Kind, message: &str) -> Option<LogLine> {
        let count = self.counts.entry(kind).or_default();
        let message = match *count {
            0..MAX_LINES => message.to_owned(),
            MAX_LINES => format!("over {MAX_LINES} such lines; omitting further ones for up to {} s", PERIOD.as_secs()),
            _ => return None,
        };
        *count += 1;

        let level = match kind {
            Kind::Line { level } => level,
            Kind::BatchFault | Kind::RecordFault => WARNING,
        };
        Some(LogLine { level, message })
    }
}

#[cfg(test)]
mod tests {
    use kernel::model::policies::{Fault, FaultKind};
    use kernel::model::records::RecordFault;
    use kernel::model::records::review::POLICY_FAULT;

    use super::*;

    #[test]
    fn many_lines_are_cut_and_hide_no_fault() {
        let [policy, other] = [b"a", b"b"].map(|name| Digest::of(name));
        let fault = Fault::new(FaultKind::Trap, "no currency");
        let evaluated = EvaluatedBatch {
            codes: Ok(vec![POLICY_FAULT]),
            batch_fault: Some(fault.clone()),
            record_faults: vec![RecordFault { index: 0, digest: other, fault }],
            fuel: 0,
            log: vec![LogLine { level: WARNING, message: "hello".into() }; 500],
        };
        let start = Instant::now();
        let mut limiter = LogLimiter::default();

        let first = limiter.select(policy, &evaluated, start);
        assert!(first[MAX_LINES].message.contains("omitting"));
        assert!(first[MAX_LINES + 1].message.ends_with("trap: no currency"));
        assert_eq!(limiter.select(policy, &evaluated, start), first[MAX_LINES + 1..]);
        assert_eq!(limiter.select(policy, &evaluated, start + PERIOD), first);
        assert_eq!(limiter.select(other, &evaluated, start + PERIOD), first);
    }
}
