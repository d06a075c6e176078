//! The latest records that this node has accepted. The node stores a record only once it is sealed, so it needs these to
//! tell a record that is waiting from one that never existed.

use std::collections::VecDeque;

use api::action::ActionKind;
use api::hint;
use api::problem::{Code, Problem};
use kernel::{Digest, NodeId};
use parking_lot::Mutex;

use crate::record_keys::OrderedRecord;

/// Maximum number of remembered records. They take 1.2 MB.
const LATEST: usize = 16_384;

/// The oldest record is first. Only a failed search reads them, so they have no index.
#[derive(Debug, Default)]
pub struct AcceptedRecords(Mutex<VecDeque<Accepted>>);

#[derive(Clone, Copy, Debug)]
struct Accepted {
    digest: Digest,
    author: NodeId,
    sequence: u64,
}

impl AcceptedRecords {
    pub(crate) fn add(&self, OrderedRecord { record, sequence, .. }: &OrderedRecord) {
        let accepted = Accepted { digest: record.digest(), author: record.author, sequence: *sequence };
        let mut latest = self.0.lock();
        if latest.len() == LATEST {
            latest.pop_front();
        }
        latest.push_back(accepted);
    }

    pub(crate) fn has(&self, sequence: u64) -> bool {
        self.0.lock().iter().any(|accepted| accepted.sequence == sequence)
    }

    /// Improves the answer that no sealed record with such a digest was found, if this node has accepted one.
    pub(crate) fn explain(&self, problem: Problem, is_wanted: impl Fn(&Digest) -> bool) -> Problem {
        let found = self.0.lock().iter().rev().find(|accepted| is_wanted(&accepted.digest)).copied();
        let Some(Accepted { author, sequence, .. }) = found else { return problem };

        let problem = match problem.code {
            Code::UnknownRecord => {
                let detail = format!("record {sequence} is accepted, and is waiting for the validators to seal it");
                Problem::new(Code::UnknownRecord, detail)
                    .hint(hint!["read it again later, or repeat its submission as ", ActionKind::SubmitUntilSealed])
                    .with("state", "ordered")
                    .with("author", author.to_string())
            }
            Code::NotReady => {
                let detail = format!("record {sequence} is accepted, and may still be waiting: {}", problem.detail);
                Problem { detail, ..problem }
            }
            _ => return problem,
        };
        problem.with("sequence", sequence)
    }
}
