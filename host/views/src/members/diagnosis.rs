//! The diagnosis of a member: its state, the cause, the beginning, and what to do.
//!
//! [`fault`] finds what has failed, [`cure`] says what helps, and [`summary`] puts the state into words.
//!
//! Invariant: only this module decides on these. Explanations, rows, outages, notifications, the follower's status and
//! the console print its result.

mod cure;
mod fault;
mod summary;

use api::action::Action;
use api::checks::MemberChecks;
use api::members::{Cause, Fault, NodeState};
use kernel::model::members::{Member, Outage};
use kernel::model::standing::Grounds;
use kernel::{NodeId, State};
use wire::bulletin::Refusal;

use super::NodeObservation;
use crate::node_state;

pub(crate) use cure::is_catching_up;
pub use cure::shares_silence;
pub(crate) use fault::cause_of_return;

/// What a super knows of a member besides the cluster's state. Each part only makes a diagnosis more exact.
#[derive(Clone, Copy, Debug, Default)]
pub struct Evidence<'a> {
    /// Its latest checks.
    pub checks: Option<&'a MemberChecks>,
    /// Why a super refuses it.
    pub refusal: Option<&'a Refusal>,
    /// Its part of the round that banned it, or else of the last settled one. Only history has that.
    pub grounds: Option<&'a Grounds>,
    /// See [`State::namesake_in_place_of`]. The search can be long, so only an explanation has it.
    pub namesake: Option<NodeId>,
}

impl<'a> Evidence<'a> {
    /// Only the latest checks.
    pub fn of_checks(checks: Option<&'a MemberChecks>) -> Self {
        Self { checks, ..Self::default() }
    }
}

impl<'a> From<&'a NodeObservation> for Evidence<'a> {
    fn from(observation: &'a NodeObservation) -> Self {
        Self { checks: observation.checks.as_ref(), refusal: observation.refusal.as_ref(), ..Self::default() }
    }
}

/// How a member is doing, why, since when, and what its owner can do.
#[derive(Clone, Debug)]
pub struct Diagnosis {
    /// The state to show to people.
    pub state: NodeState,
    /// Why it has that state, as it follows the node's name; `None` if it is up.
    pub summary: Option<String>,
    /// When that state began, ms since 1970.
    pub since_ms: Option<u64>,
    /// Why it does not serve at present. While no super looks at it, as during a ban, this is the last known cause.
    /// `None` if it serves, or if a decision of its owner or an operator keeps it out.
    pub cause: Option<Cause>,
    /// A failed check that is not the cause, because checks are only observed or the member is also silent.
    pub failed_check: Option<Cause>,
    /// What the owner can do first, in whole sentences.
    pub cure: Option<String>,
    /// The command that tests the cure.
    pub action: Option<Action>,
    /// Whether the cure names another node that is up in the place of this absent one.
    pub has_namesake: bool,
}

impl Diagnosis {
    /// Diagnoses a member. This reads no history.
    pub fn of(node: &NodeId, member: &Member, evidence: Evidence<'_>, cluster: &State) -> Self {
        let subject = Subject { node, member, evidence, cluster };
        let state = node_state(node, member, cluster);
        let since_ms = subject.since_ms(state);
        let is_expected_to_serve = subject.is_expected_to_serve();

        let cause = if is_expected_to_serve { subject.cause() } else { None };
        let is_check_named = cause.as_ref().is_some_and(Cause::is_failed_check);
        let checks = evidence.checks.filter(|_| is_expected_to_serve && !is_check_named);
        let failed_check = checks.and_then(Fault::of_checks).map(|fault| subject.describe(&fault));

        let first = cause.as_ref().or(failed_check.as_ref());
        let refusal_cure = subject.refusal_cure().filter(|_| is_expected_to_serve);
        let cure = refusal_cure.or_else(|| first.map(|cause| cause.cure.clone()));
        let action = if cure.is_some() { subject.action() } else { None };

        let summary = subject.summary(state, cause.as_ref());
        let has_namesake = cause.as_ref().is_some_and(|cause| subject.namesake(cause.kind).is_some());
        Self { state, summary, since_ms, cause, failed_check, cure, action, has_namesake }
    }

    /// The command that tests a member as the supers do; `None` for a listed member while the network has no check.
    pub fn test_of(member: &Member, cluster: &State) -> Option<Action> {
        cure::test_of(member, cluster)
    }

    /// The present cause of a lasting outage, if another step fails now than at its beginning.
    pub(super) fn changed_cause(&self, outage: &Outage) -> Option<&Cause> {
        let cause = self.cause.as_ref().filter(|_| outage.until_ms.is_none())?;
        let first_step = Fault::of_outage(&outage.cause).kind.failed_step();
        (Some(cause.kind.failed_step()?) != first_step).then_some(cause)
    }
}

/// The member that is diagnosed.
#[derive(Clone, Copy)]
struct Subject<'a> {
    node: &'a NodeId,
    member: &'a Member,
    evidence: Evidence<'a>,
    cluster: &'a State,
}

impl Subject<'_> {
    /// Whether the member should serve, so that its absence is a fault. It should not if its owner or an operator has
    /// taken it out. Only such a decision removes a listed member from the queue.
    fn is_expected_to_serve(&self) -> bool {
        let Self { node, member, cluster, .. } = *self;
        cluster.may_return(node, member)
            && (!member.is_listed() || member.hot.queue_state.is_queued() || cluster.spot_facts(member).is_some())
    }

    fn cause(&self) -> Option<Cause> {
        cause_of_return(self.member, self.cluster).or_else(|| self.fault().map(|fault| self.describe(&fault)))
    }

    fn describe(&self, fault: &Fault) -> Cause {
        Cause { cure: self.refusal_cure().unwrap_or_else(|| self.cure(fault)), ..fault.cause() }
    }
}
