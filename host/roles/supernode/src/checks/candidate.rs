//! Tries a candidate check on a few members, to find one that would fail every node and so stop all pay.

use std::time::Duration;

use api::kinds::ConcernKind;
use api::policies::PolicyConcern;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use kernel::base::format::pluralize;
use kernel::model::checks::{CheckMode, CheckOutcome, HostReason, Verdict};
use kernel::model::policies::Policy as _;
use kernel::model::rounds::Presence;
use kernel::{NodeId, State};
use policy::PreparedPolicy;
use tokio::time::{Instant, timeout_at};

use super::Checker;
use crate::policy_manager::CheckTrial;

const TRIED_MEMBERS: usize = 16;
/// The request that asks for the verdict must not time out.
const TRIAL_TIME: Duration = Duration::from_secs(10);

/// The policy manager's handle of the checker, which itself holds that manager.
pub(super) struct WeakChecker(pub(super) std::sync::Weak<super::Inner>);

impl CheckTrial for WeakChecker {
    fn concern(&self, check: PreparedPolicy, config: String) -> Option<BoxFuture<'static, Option<PolicyConcern>>> {
        let checker = Checker { inner: self.0.upgrade()? };
        Some(Box::pin(async move { checker.concern(&check, &config).await }))
    }
}

impl Checker {
    /// What speaks against a check on this super.
    async fn concern(&self, check: &PreparedPolicy, config: &str) -> Option<PolicyConcern> {
        let members = self.inner.context.group.read(members_to_try);

        // Without the secret, no trial would count.
        if let Some(warning) = self.secret_warning(check.clone(), config).await {
            let kind = if members.is_empty() { ConcernKind::Other } else { ConcernKind::NoResult };
            return Some(PolicyConcern::new(kind, warning));
        }

        let tried = members.len();
        let mut trials = FuturesUnordered::new();
        for node in members {
            trials.push(self.try_candidate(node, check, config));
        }

        let deadline = Instant::now() + TRIAL_TIME;
        let mut verdicts = Vec::new();
        while let Ok(Some(trial)) = timeout_at(deadline, trials.next()).await {
            // A member may have left meanwhile.
            let Some(trial) = trial else { continue };
            if trial.result.verdict.outcome == CheckOutcome::Passed {
                return None;
            }
            verdicts.push(trial.result.verdict);
        }
        (tried > 0).then(|| concern_without_pass(&verdicts, tried, &check.description().reasons))
    }
}

/// Members with a service, first those that are up. Only an enforced check can harm them, so no other is tried.
fn members_to_try(state: &State) -> Vec<NodeId> {
    if state.latest_settings().check_mode() != CheckMode::Enforce {
        return Vec::new();
    }

    let with_service = state.queued().filter(|(_, member)| member.profile.endpoint().is_some());
    let mut members: Vec<_> = with_service.map(|(node, member)| (member.hot.presence != Presence::Up, *node)).collect();
    members.sort_unstable();
    members.into_iter().take(TRIED_MEMBERS).map(|(_, node)| node).collect()
}

/// `verdicts` are those of the trials that have ended in time.
fn concern_without_pass(verdicts: &[Verdict], tried: usize, reasons: &[String]) -> PolicyConcern {
    let nodes = pluralize(&tried, "node", "nodes");
    if let Some(failed) = verdicts.iter().find(|verdict| verdict.outcome == CheckOutcome::Failed) {
        let text = format!(
            "the check would fail every node: it was tried on {nodes}, and none passed ({}). While checks are enforced, \
             such nodes get neither traffic nor pay",
            failed.text(reasons)
        );
        return PolicyConcern::new(ConcernKind::FailsEveryNode, text);
    }

    if verdicts.contains(&HostReason::Fault.into()) {
        let text = format!("the check had a fault in a trial on {nodes}. Correct it before you activate it");
        return PolicyConcern::new(ConcernKind::Faults, text);
    }

    let why = verdicts.first().map_or_else(|| "no trial ended in time".into(), |verdict| verdict.text(reasons));
    PolicyConcern::new(ConcernKind::NoResult, format!("the check was tried on {nodes}, without a result ({why})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trials_without_a_pass_are_a_failure_a_fault_or_no_result() {
        let concern = |verdicts: &[Verdict]| concern_without_pass(verdicts, 2, &["too old".into()]);
        let failed = Verdict { outcome: CheckOutcome::Failed, reason: 1, value: 0 };
        let busy = Verdict::from(HostReason::Busy);

        assert_eq!(concern(&[busy, failed]).kind, ConcernKind::FailsEveryNode);
        assert!(concern(&[failed]).text.contains("tried on 2 nodes, and none passed (too old)"));
        assert_eq!(concern(&[busy, HostReason::Fault.into()]).kind, ConcernKind::Faults);
        assert_eq!(concern(&[busy]).kind, ConcernKind::NoResult);
        assert_eq!(concern(&[]).kind, ConcernKind::NoResult);
    }
}
