//! Compiles the policies that re-execution needs.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use kernel::policies::decide::{LimitSettings, Policy};
use kernel::policies::upload::is_large;
use kernel::replay::audit::Policies;
use kernel::{Digest, State};
use policy::{Engine, Findings, PreparedPolicy};

/// Time limit of a call, ms. The cluster's limit does not apply, because this machine may be slower than the leader.
const DEADLINE_MS: u64 = 60_000;

/// A call gets this multiple of the cluster's fuel, because another version of the engine may count differently.
const FUEL_FACTOR: u64 = 4;

/// Why a policy of the history cannot run on this machine.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("its component and config do not have the digest {0}")]
    DigestMismatch(Digest),
    #[error("history does not contain its component {0}")]
    MissingComponent(Digest),
    #[error(transparent)]
    Rejected(#[from] Findings),
}

/// Compiles each policy at its first call.
pub struct ReplayPolicies {
    engine: Engine,
    /// Components whose bytes the state lacks, because it came from a keyframe.
    components: BTreeMap<Digest, Arc<[u8]>>,
    compiled: BTreeMap<Digest, Result<PreparedPolicy, ReplayError>>,
    missing: Option<Digest>,
    keeps_components: bool,
}

impl ReplayPolicies {
    pub const fn new(engine: Engine) -> Self {
        Self { engine, components: BTreeMap::new(), compiled: BTreeMap::new(), missing: None, keeps_components: false }
    }

    /// Keeps large components in the engine's cache and finds them there, for a node that would download them again.
    #[must_use]
    pub const fn keeping_components(mut self) -> Self {
        self.keeps_components = true;
        self
    }

    /// Adds a component. Returns its digest.
    pub fn add_component(&mut self, bytes: Arc<[u8]>) -> Digest {
        let digest = Digest::of(&bytes);
        self.components.insert(digest, bytes);
        digest
    }

    /// A component that a call needed and did not find.
    pub const fn take_missing(&mut self) -> Option<Digest> {
        self.missing.take()
    }

    fn compile(&mut self, state: &State, digest: Digest) -> Result<PreparedPolicy, ReplayError> {
        let row = state.policies.get(&digest);
        let row = row.filter(|row| Digest::of_policy(row.component, Digest::of(row.config.as_bytes())) == digest);
        let row = row.ok_or(ReplayError::DigestMismatch(digest))?;

        let uploaded = state.components.get(&row.component).filter(|bytes| !bytes.is_empty());
        let received = uploaded.or_else(|| self.components.get(&row.component)).map(AsRef::as_ref);
        let stored = self.keeps_components.then(|| self.engine.stored_component(row.component)).flatten();
        let Some(bytes) = stored.as_deref().or(received) else {
            self.missing = Some(row.component);
            return Err(ReplayError::MissingComponent(row.component));
        };
        if self.keeps_components && stored.is_none() && is_large(bytes.len()) {
            self.engine.store_component(bytes);
        }

        let prepared = policy::prepare(&self.engine, row.slot, bytes, &row.config, &LimitSettings::default());
        let prepared = prepared.map_err(ReplayError::Rejected);
        self.compiled.retain(|known, _| state.policies.contains_key(known));
        self.compiled.insert(digest, prepared.clone());
        prepared
    }
}

impl Policies for ReplayPolicies {
    fn get(&mut self, state: &State, policy: Digest) -> Result<Box<dyn Policy>, Box<dyn Error>> {
        let prepared = self.compiled.get(&policy).cloned().unwrap_or_else(|| self.compile(state, policy))?;
        let prepared = prepared.with_wasi_answers(state.wasi_answers(&policy));

        let limits = state.meta.settings.policy_limits();
        Ok(Box::new(prepared.with_limits(LimitSettings {
            deadline_ms: limits.deadline_ms.max(DEADLINE_MS),
            fuel_base: limits.fuel_base.saturating_mul(FUEL_FACTOR),
            fuel_member: limits.fuel_member.saturating_mul(FUEL_FACTOR),
            ..limits
        })))
    }
}
