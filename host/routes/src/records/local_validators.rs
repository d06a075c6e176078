//! The validators that run in the process of a super, as in the demo.
//!
//! A super drops the content of a record at its seal, and a browser needs that content to check the whole proof.
//! Validators store the content, so the super asks those in its process.

use std::sync::{Arc, Weak};

use api::problem::Code;
use api::records::RecordView;
use kernel::Digest;
use parking_lot::Mutex;
use rest::Context;

/// Clones share one list. It is empty for a super with a process of its own.
#[derive(Clone, Debug, Default)]
pub struct LocalValidators(Arc<Mutex<Vec<Weak<Context>>>>);

impl LocalValidators {
    /// Adds a validator. The reference is weak, so the list does not keep a stopped validator alive.
    pub fn add(&self, validator: &Arc<Context>) {
        let mut validators = self.0.lock();
        validators.retain(|known| known.strong_count() > 0);
        validators.push(Arc::downgrade(validator));
    }

    /// Reads a sealed record with its content from a validator. On `None`, the super answers from its own state.
    pub(super) async fn find(&self, digest: Digest) -> Option<RecordView> {
        let validators = self.0.lock().clone();

        for validator in validators {
            let Some(context) = validator.upgrade() else { continue };
            let Ok(records) = context.part.records() else { continue };

            match records.get(digest).await {
                Ok(record) => return Some(record),
                Err(problem) if problem.code == Code::UnknownRecord => return None,
                Err(problem) => tracing::debug!(reason = %problem.detail, "local validator cannot read the record"),
            }
        }
        None
    }
}
