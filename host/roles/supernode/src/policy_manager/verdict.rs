//! The verdict on a candidate: what speaks against activating it now. Staging, previews, activations and config files
//! all get it from here. See `policy-runtime.md#the-verdict`.

mod rehearsal;

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::kinds::ConcernKind;
use api::policies::{PolicyConcern, PolicyVerdict, Rehearsed};
use config::builtin;
use futures_util::future::BoxFuture;
use kernel::model::policies::{PolicyRow, Slot};
use kernel::rules::policies::Switch;
use kernel::{Digest, State};
use policy::PreparedPolicy;
use tokio::task::spawn_blocking;

use self::rehearsal::Material;
use super::{GroupError, PolicyError, PolicyManager};

/// How long a verdict waits for this super's compiler. Another super may have staged the policy a moment ago.
const COMPILER_WAIT: Duration = Duration::from_secs(5);
const COMPILER_POLL: Duration = Duration::from_millis(50);

/// A policy that may become active. It need not be staged.
pub struct Candidate {
    pub digest: Digest,
    pub row: PolicyRow,
    pub component: Arc<[u8]>,
    /// `None` if this super cannot run it yet.
    pub policy: Option<PreparedPolicy>,
}

impl Candidate {
    /// Its own digest, and those of the stored policies that are another build of it. Each build in JavaScript or Python
    /// gives another component, and so may each release for a built-in policy.
    fn builds(&self, state: &State) -> Vec<Digest> {
        let name = &self.row.description.name;
        let revision = policy::revision_of(&self.component);
        let is_builtin = builtin::is_any_version(name, &self.row.component);

        let mut builds = vec![self.digest];
        for (digest, other) in state.policies.iter().filter(|(_, other)| other.config == self.row.config) {
            let other_revision =
                state.policies.components.get(&other.component).and_then(|bytes| policy::revision_of(bytes));
            if revision.is_some() && revision == other_revision
                || is_builtin && builtin::is_any_version(name, &other.component)
            {
                builds.push(*digest);
            }
        }
        builds
    }
}

/// A verdict, and what the policy was tried on.
#[derive(Clone, Debug, Default)]
pub struct Assessment {
    pub verdict: PolicyVerdict,
    pub rehearsed: Option<Rehearsed>,
}

/// Tries a candidate for the check slot on a few members.
pub(crate) trait CheckTrial: Send + Sync {
    /// What speaks against the check; `None` if the super has stopped.
    fn concern(&self, check: PreparedPolicy, config: String) -> Option<BoxFuture<'static, Option<PolicyConcern>>>;
}

impl PolicyManager {
    /// A stored policy as a candidate; `None` if the state lacks it.
    pub async fn candidate(&self, digest: Digest) -> Option<Box<Candidate>> {
        let began = Instant::now();
        let is_stored = self.inner.group.read(|state| state.policies.contains_key(&digest));
        while is_stored && self.is_compiling(&digest) && began.elapsed() < COMPILER_WAIT {
            tokio::time::sleep(COMPILER_POLL).await;
        }

        self.inner.group.read(|state| {
            let row = state.policies.get(&digest)?.clone();
            let component = Arc::clone(state.policies.components.get(&row.component)?);
            Some(Box::new(Candidate { digest, row, component, policy: self.prepared_for_trial(state, &digest) }))
        })
    }

    /// Lets this checker try the candidates for the check slot.
    pub(crate) fn set_checker(&self, checker: Arc<dyn CheckTrial>) {
        *self.inner.checker.lock() = Some(checker);
    }

    /// What speaks against activating a policy now.
    pub async fn assess(&self, candidate: &Candidate) -> Result<Assessment, PolicyError> {
        let _permit = self.inner.assessing.acquire().await.map_err(|_| PolicyError::Compiler)?;
        let mut assessment = self.rehearse(candidate).await?;
        assessment.verdict.concerns.extend(self.inner.group.read(|state| concerns_of_slot(state, candidate)));
        Ok(assessment)
    }

    async fn rehearse(&self, candidate: &Candidate) -> Result<Assessment, PolicyError> {
        let Some(policy) = candidate.policy.clone() else {
            let text = "the policy was not rehearsed, because this super has not compiled it yet. Try again later";
            let concerns = vec![PolicyConcern::new(ConcernKind::NoResult, text)];
            return Ok(Assessment { verdict: PolicyVerdict { concerns }, rehearsed: None });
        };
        // Supers store no replies of services, so a check is tried on a few members.
        if candidate.row.slot == Slot::Check {
            let checker = self.inner.checker.lock().clone();
            let trial = checker.and_then(|checker| checker.concern(policy, candidate.row.config.clone()));
            let concerns = Vec::from_iter(trial.ok_or(PolicyError::Group(GroupError::Stopped))?.await);
            return Ok(Assessment { verdict: PolicyVerdict { concerns }, rehearsed: None });
        }

        // The run can take seconds. It has its own task, so that it does not keep the store of a stopped super open.
        let group = self.inner.group.clone();
        let store = Arc::clone(&self.inner.store);
        let digest = candidate.digest;
        let row = Box::new(candidate.row.clone());
        let gathered = spawn_blocking(move || Material::gather(&group, &store, digest, &row)).await;
        let material = gathered.map_err(|_| PolicyError::Compiler)??;

        let config = candidate.row.config.clone();
        spawn_blocking(move || material.run(&policy, &config)).await.map_err(|_| PolicyError::Compiler)
    }
}

/// The concerns that need no call of the policy.
fn concerns_of_slot(state: &State, candidate: &Candidate) -> Vec<PolicyConcern> {
    let digest = candidate.digest;
    let slot = candidate.row.slot;
    let row = &state.slot(slot).row;
    let mut concerns = Vec::new();

    let handover = state.handover_to(slot, digest, candidate.row.schema(), Switch::Activation);
    concerns.extend(handover.warnings().into_iter().map(|text| PolicyConcern::new(ConcernKind::Other, text)));

    if slot == Slot::Reward && state.may_pay_credit_again(digest, &candidate.row.schema()) {
        let text = "the policy would return with an old memory, which lacks the rounds of later policies, so it could \
                    pay stored credit again. Correct the active policy instead, unless this one stores no credit";
        concerns.push(PolicyConcern::new(ConcernKind::PaysAgain, text));
    }

    let unkept = state.unkept_readings(&candidate.row.description);
    if !unkept.is_empty() {
        let kept = state.latest_settings().reading_names;
        let all: Vec<&str> = kept.iter().chain(unkept.iter().map(String::as_str)).collect();
        let text = format!(
            "the policy reads {}, which readings.names lacks, so no node would have that reading. Correct the name, or \
             run `pingward cluster set readings.names {}`",
            unkept.join(" and "),
            all.join(",")
        );
        concerns.push(PolicyConcern::new(ConcernKind::Other, text));
    }

    // If the active policy has the same sources, an operator has overruled the rollbacks of their other builds.
    let mut builds = candidate.builds(state);
    if row.active.is_some_and(|active| builds.contains(&active) && !row.was_rolled_back(active)) {
        builds = vec![digest];
    }
    if let Some(build) = builds.iter().find(|build| row.was_rolled_back(**build)) {
        let other_build = if *build == digest { String::new() } else { format!(" as its other build {build}") };
        let text = format!(
            "an operator has rolled this policy back{other_build}, and `pingward changes` has the reason. Correct the \
             policy, or revert the file that names it. If the rollback was the mistake, accept this concern"
        );
        concerns.push(PolicyConcern::new(ConcernKind::RolledBack, text));
    }
    if let Some(failure) =
        row.failures().iter().rfind(|failure| builds.contains(&failure.policy) && failure.caused_rollback)
    {
        let text = format!(
            "the policy failed in round {}, and was replaced automatically. Correct the cause before you activate it again",
            failure.round.0
        );
        concerns.push(PolicyConcern::new(ConcernKind::ReplacedAfterFaults, text));
    }

    // Nobody has announced an automatic return, and a second activation of the active policy changes no rule.
    if let Some(scheduled) = row.scheduled
        && !scheduled.is_rollback
        && ![Some(digest), row.active].contains(&scheduled.policy)
    {
        let sequel = if row.active == Some(digest) {
            "It is the active policy, and would stay active"
        } else {
            "To keep that change, wait for its round, or include it in this policy"
        };
        let target = match scheduled.policy.and_then(|digest| state.policies.get_key_value(&digest)) {
            Some((digest, policy)) => {
                format!("{} ({:.8})", policy.description.name, digest.to_string().trim_start_matches("sha256:"))
            }
            None => "no policy".into(),
        };
        let round = scheduled.round.0;
        let text =
            format!("the policy would cancel the change to {target} that is scheduled for round {round}. {sequel}");
        concerns.push(PolicyConcern::new(ConcernKind::ReplacesScheduled, text));
    }
    concerns
}
