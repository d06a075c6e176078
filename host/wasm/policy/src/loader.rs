//! Loads policies that passed admission before, and keeps them compiled.
//!
//! Supers, validators, audits and backtests each have one [`Loader`]. A command that runs a single policy calls
//! [`prepare`]. Both take a [`Purpose`] and an [`Environment`], which determine the limits and the answers of WASI.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use kernel::Digest;
use kernel::model::policies::Slot;
use parking_lot::RwLock;

use crate::admit::{Admitted, compile_admitted};
use crate::engine::Engine;
use crate::finding::Findings;
use crate::prepared::PreparedPolicy;
use crate::purpose::{Environment, Purpose};

/// Loads one policy that passed [`admit`](crate::admit()) before. Skips the self-test and the checks against the
/// cluster's limits. If the policy exceeds a limit, its calls fail.
///
/// # Errors
/// The findings of the first check that fails, for example because this release does not run the contract version.
pub fn prepare(
    engine: &Engine,
    slot: Slot,
    bytes: &[u8],
    config: &str,
    purpose: Purpose,
    environment: Environment,
) -> Result<PreparedPolicy, Findings> {
    Ok(compile_admitted(engine, slot, bytes, config)?.for_purpose(purpose, environment))
}

/// Why a policy cannot run on this machine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    #[error("digest mismatch: expected {expected}, got {actual}")]
    DigestMismatch { expected: Digest, actual: Digest },
    #[error(transparent)]
    Rejected(#[from] Findings),
    #[error("compiling ended without a result")]
    Panicked,
}

/// How far a [`Loader`] has come with a policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadStatus {
    Compiling,
    Failed(LoadError),
    Ready,
}

/// The compiled policies of a node or a command, by digest. Clones share them.
#[derive(Clone)]
pub struct Loader {
    engine: Engine,
    policies: Arc<RwLock<BTreeMap<Digest, Entry>>>,
}

enum Entry {
    Compiling,
    Failed(LoadError),
    Ready { policy: Box<PreparedPolicy>, component: Digest },
}

impl Loader {
    pub fn new(engine: Engine) -> Self {
        Self { engine, policies: Arc::default() }
    }

    pub const fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Compiles a policy as [`prepare`] does, unless it is ready. This can block the thread for minutes.
    ///
    /// # Errors
    /// The component and the config do not have this digest, or the policy cannot run here. Only the latter becomes the
    /// policy's status: other bytes may still match the digest.
    pub fn load(&self, digest: Digest, slot: Slot, bytes: &[u8], config: &str) -> Result<(), LoadError> {
        let component = Digest::of(bytes);
        let actual = Digest::of_policy(component, Digest::of(config.as_bytes()));
        if actual != digest {
            return Err(LoadError::DigestMismatch { expected: digest, actual });
        }
        if self.is_ready(&digest) {
            return Ok(());
        }

        // A panic must not leave the status at `Compiling`.
        self.update(digest, Entry::Compiling);
        let compiled = catch_unwind(AssertUnwindSafe(|| compile_admitted(&self.engine, slot, bytes, config)));

        let error = match compiled {
            Ok(Ok(policy)) => {
                self.update(digest, Entry::Ready { policy: Box::new(policy), component });
                return Ok(());
            }
            Ok(Err(findings)) => LoadError::Rejected(findings),
            Err(_) => LoadError::Panicked,
        };
        self.update(digest, Entry::Failed(error.clone()));
        Err(error)
    }

    /// Keeps a policy that admission has just compiled.
    pub fn insert(&self, admitted: &Admitted) {
        let policy = Box::new(admitted.policy.clone());
        self.update(admitted.digest, Entry::Ready { policy, component: admitted.component });
    }

    /// A ready policy stays ready, even if another thread fails to compile it at the same time.
    fn update(&self, digest: Digest, entry: Entry) {
        let mut policies = self.policies.write();
        if !matches!(policies.get(&digest), Some(Entry::Ready { .. })) {
            policies.insert(digest, entry);
        }
    }

    /// The policy with its limits and its answers of WASI; `None` unless it is ready.
    pub fn get(&self, digest: &Digest, purpose: Purpose, environment: Environment) -> Option<PreparedPolicy> {
        match self.policies.read().get(digest)? {
            Entry::Ready { policy, .. } => Some(policy.for_purpose(purpose, environment)),
            Entry::Compiling | Entry::Failed(_) => None,
        }
    }

    /// `None` if the policy was never loaded, or was removed.
    pub fn status(&self, digest: &Digest) -> Option<LoadStatus> {
        Some(match self.policies.read().get(digest)? {
            Entry::Compiling => LoadStatus::Compiling,
            Entry::Failed(error) => LoadStatus::Failed(error.clone()),
            Entry::Ready { .. } => LoadStatus::Ready,
        })
    }

    pub fn is_ready(&self, digest: &Digest) -> bool {
        self.status(digest) == Some(LoadStatus::Ready)
    }

    /// The number of policies whose last compilation failed.
    pub fn failed_count(&self) -> usize {
        self.policies.read().values().filter(|entry| matches!(entry, Entry::Failed(_))).count()
    }

    /// The components of the ready policies.
    pub fn components(&self) -> Vec<Digest> {
        let component = |entry: &Entry| match entry {
            Entry::Ready { component, .. } => Some(*component),
            Entry::Compiling | Entry::Failed(_) => None,
        };
        self.policies.read().values().filter_map(component).collect()
    }

    /// Removes the policies that are not needed.
    pub fn retain(&self, is_needed: impl Fn(&Digest) -> bool) {
        self.policies.write().retain(|digest, _| is_needed(digest));
    }
}
