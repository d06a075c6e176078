//! Compares the policies of a file with those of the cluster.
//!
//! Equal digests are not enough for a second run to change nothing. Each release has its own build of a built-in
//! policy, and any of these counts. Each build in JavaScript or Python gives another component, so these compare by a label.

use std::cmp::Reverse;
use std::path::Path;

use api::op;
use api::policies::{FailureView, PoliciesView, PolicyConcern, PolicyView};
use api::typed::Typed;
use commands::client::ApiClient;
use commands::failure::Failure;
use config::{Component, PolicySource};
use kernel::Digest;
use kernel::model::policies::Slot;

use super::preview::Preview;
use crate::policies::author::component::read_component;
use crate::policies::status::policies_of_slot;
use crate::policies::upload::download_component;

/// A section of the file, with the bytes of its component.
pub struct FilePolicy {
    pub slot: Slot,
    pub source: PolicySource,
    pub component: Vec<u8>,
}

impl FilePolicy {
    /// Reads the component, or builds it if it is a project.
    pub fn build(slot: Slot, source: PolicySource) -> Result<Self, Failure> {
        let component = match &source.component {
            Component::File(path) => read_component(path)?,
            builtin @ Component::Builtin(_) => read_component(Path::new(&builtin.to_string()))?,
        };
        Ok(Self { slot, source, component })
    }

    pub fn project(&self) -> Option<&Path> {
        match &self.source.component {
            Component::File(path) if path.is_dir() => Some(path),
            Component::File(_) | Component::Builtin(_) => None,
        }
    }
}

/// How a slot of the cluster relates to its section in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotState {
    /// The file's policy is active, and no other one is scheduled.
    Unchanged,
    /// The file's policy is scheduled for this round.
    Scheduled(u64),
    Differs,
}

/// What makes a stored component with other bytes count as that of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Equivalence {
    /// Another release has shipped it as the same built-in policy.
    Release,
    /// It has the same label `revision`: the digest of the sources, which a build writes into the component.
    Revision,
}

/// A scheduled change of a slot, which the file's policy would replace.
pub struct ReplacedChange {
    pub round: u64,
    /// Whether the file has the active policy, so that nothing else is scheduled instead.
    pub is_cancelled: bool,
    /// All slots that are to change in that round.
    pub slots: Vec<Slot>,
}

/// What the command knows about a slot that the file names.
pub struct SlotPlan {
    /// If the slot is to change, its component is the one to activate, which may be an earlier build.
    pub policy: FilePolicy,
    pub state: SlotState,
    /// The digest of the policy that is active or scheduled, or that is to be activated.
    pub digest: Typed<Digest>,
    /// `None` if the digest is that of the file's own component.
    pub equivalence: Option<Equivalence>,
    pub replaced_change: Option<ReplacedChange>,
    /// The latest fault of the active policy, if the file keeps that policy.
    pub failure: Option<FailureView>,
    /// `None` until the cases have run, and unless the policy is a project.
    pub passed_cases: Option<usize>,
    /// `None` until the super has tried the policy, and unless the slot differs.
    pub preview: Option<Preview>,
}

impl SlotPlan {
    /// What the super had against the policy in its preview.
    pub fn concerns(&self) -> &[PolicyConcern] {
        let verdict = self.preview.as_ref().and_then(|preview| preview.view.verdict.as_ref());
        verdict.map_or(&[], |verdict| &verdict.concerns)
    }
}

/// A policy of the cluster that counts as the file's.
struct Match<'a> {
    stored: &'a PolicyView,
    equivalence: Option<Equivalence>,
}

pub async fn compare(api: &ApiClient, policies: Vec<FilePolicy>) -> Result<Vec<SlotPlan>, Failure> {
    let cluster: PoliciesView = api.read(op::Policies).await?;
    let mut plans = Vec::new();
    for policy in policies {
        plans.push(compare_slot(api, &cluster, policy).await?);
    }
    Ok(plans)
}

async fn compare_slot(api: &ApiClient, cluster: &PoliciesView, mut policy: FilePolicy) -> Result<SlotPlan, Failure> {
    let config_digest = Digest::of(policy.source.config.as_bytes());
    let own_digest = Digest::of_policy(Digest::of(&policy.component), config_digest);
    let mut matches = Vec::new();
    for stored in policies_of_slot(cluster, policy.slot) {
        if stored.digest == own_digest {
            matches.push(Match { stored, equivalence: None });
        } else if stored.config_digest == config_digest
            && let Some(equivalence) = find_equivalence(api, &policy, stored).await?
        {
            matches.push(Match { stored, equivalence: Some(equivalence) });
        }
    }

    let row = cluster.slots.get(policy.slot);
    let find = |stored: Option<&PolicyView>| {
        let stored = stored?;
        matches.iter().find(|found| found.stored.digest == stored.digest)
    };
    let active = find(row.active.as_ref());
    let scheduled = find(row.scheduled.as_ref().and_then(|next| next.policy.as_ref()));
    let (state, chosen) = match &row.scheduled {
        None if active.is_some() => (SlotState::Unchanged, active),
        Some(_) if active.is_some() && scheduled.is_some() => (SlotState::Unchanged, active),
        Some(next) if scheduled.is_some() => (SlotState::Scheduled(next.round), scheduled),
        // Activating the active policy again cancels a scheduled change.
        None | Some(_) => (SlotState::Differs, active.or_else(|| most_approved(&matches))),
    };

    let replaced_round = round_of_change(cluster, policy.slot).filter(|_| state == SlotState::Differs);
    let replaced_change = replaced_round.map(|round| ReplacedChange {
        round,
        is_cancelled: active.is_some(),
        slots: Slot::ALL.into_iter().filter(|slot| round_of_change(cluster, *slot) == Some(round)).collect(),
    });

    let equivalence = chosen.and_then(|found| found.equivalence);
    if let Some(found) = chosen
        && equivalence.is_some()
        && state != SlotState::Unchanged
    {
        policy.component = download_component(api, &found.stored.component).await?;
    }
    let digest = chosen.map_or_else(|| own_digest.into(), |found| found.stored.digest.clone());
    let failure = row.failures.iter().rfind(|failure| failure.digest == digest && failure.is_deterministic());
    let failure = failure.filter(|_| state == SlotState::Unchanged).cloned();
    Ok(SlotPlan { policy, state, digest, equivalence, replaced_change, failure, passed_cases: None, preview: None })
}

/// The round from which the slot has another policy than the active one.
fn round_of_change(cluster: &PoliciesView, slot: Slot) -> Option<u64> {
    let row = cluster.slots.get(slot);
    let next = row.scheduled.as_ref()?;
    (next.digest.as_ref() != row.active.as_ref().map(|active| &active.digest)).then_some(next.round)
}

async fn find_equivalence(
    api: &ApiClient,
    policy: &FilePolicy,
    stored: &PolicyView,
) -> Result<Option<Equivalence>, Failure> {
    if let Component::Builtin(name) = &policy.source.component {
        return Ok(stored.is_builtin(name).then_some(Equivalence::Release));
    }

    let Some(revision) = policy::revision_of(&policy.component) else { return Ok(None) };
    let component = download_component(api, &stored.component).await?;
    Ok((policy::revision_of(&component) == Some(revision)).then_some(Equivalence::Revision))
}

/// Approvers sign one build, so a new one would never have their signatures. A build without any is kept too, because
/// an earlier run has asked them to sign it. `None` if the cluster has no approvers.
fn most_approved<'a, 'b>(matches: &'a [Match<'b>]) -> Option<&'a Match<'b>> {
    let signed = matches.iter().filter_map(|found| Some((found.stored.approvals.as_ref()?.signed.len(), found)));
    signed.min_by_key(|(count, found)| (Reverse(*count), found.equivalence.is_some())).map(|(_, found)| found)
}
