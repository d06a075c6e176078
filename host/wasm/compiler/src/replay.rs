//! Finds the components that re-execution needs, and gives them to the loader.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use kernel::model::policies::Policy;
use kernel::replay::audit::Policies;
use kernel::rules::policies::upload::is_large;
use kernel::{Digest, State};
use policy::{Engine, Environment, LoadError, LoadStatus, Loader, Purpose};

/// Why a policy of the history cannot run on this machine.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("its component and config do not have the digest {0}")]
    DigestMismatch(Digest),
    #[error("history does not contain its component {0}")]
    MissingComponent(Digest),
    #[error(transparent)]
    Load(#[from] LoadError),
}

/// Compiles each policy at its first call.
pub struct ReplayPolicies {
    loader: Loader,
    /// Components whose bytes the state lacks, because it came from a keyframe.
    components: BTreeMap<Digest, Arc<[u8]>>,
    missing: Option<Digest>,
    keeps_components: bool,
}

impl ReplayPolicies {
    pub fn new(engine: Engine) -> Self {
        Self { loader: Loader::new(engine), components: BTreeMap::new(), missing: None, keeps_components: false }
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

    fn load(&mut self, state: &State, digest: Digest) -> Result<(), ReplayError> {
        match self.loader.status(&digest) {
            Some(LoadStatus::Ready) => return Ok(()),
            // Otherwise each round of the policy would wait for the compiler again.
            Some(LoadStatus::Failed(error)) => return Err(error.into()),
            Some(LoadStatus::Compiling) | None => {}
        }

        let row = state.policies.get(&digest);
        let row = row.filter(|row| Digest::of_policy(row.component, Digest::of(row.config.as_bytes())) == digest);
        let row = row.ok_or(ReplayError::DigestMismatch(digest))?;

        let uploaded = state.policies.components.get(&row.component).filter(|bytes| !bytes.is_empty());
        let received = uploaded.or_else(|| self.components.get(&row.component)).map(AsRef::as_ref);
        let stored = self.keeps_components.then(|| self.loader.engine().stored_component(row.component)).flatten();
        let Some(bytes) = stored.as_deref().or(received) else {
            self.missing = Some(row.component);
            return Err(ReplayError::MissingComponent(row.component));
        };
        if self.keeps_components && stored.is_none() && is_large(bytes.len()) {
            self.loader.engine().store_component(bytes);
        }

        self.loader.retain(|known| state.policies.contains_key(known));
        Ok(self.loader.load(digest, row.slot, bytes, &row.config)?)
    }
}

impl Policies for ReplayPolicies {
    fn get(&mut self, state: &State, policy: Digest) -> Result<Box<dyn Policy>, Box<dyn Error>> {
        self.load(state, policy)?;
        let prepared = self.loader.get(&policy, Purpose::Replay, Environment::of(state, &policy));
        Ok(Box::new(prepared.expect("nothing else uses this loader, so the policy is still loaded")))
    }
}
