//! Why members earned nothing in a round, whatever the reward policy answered.

use std::collections::{BTreeMap, BTreeSet};

use api::problem::Problem;
use kernel::model::members::Member;
use kernel::model::rounds::{Exception, Presence};
use kernel::{MemberNumber, NodeId, RoundRecord, State};

use crate::App;
use crate::response::Freshness;

/// The exceptions that can leave a member without points in a round.
const WITHOUT_PAY: [Exception; 6] = [
    Exception::Outdated,
    Exception::Retired,
    Exception::Away,
    Exception::Outage,
    Exception::PointsWithheld,
    Exception::PointsLimited,
];

/// The listed members without an owner. History does not record them, so they come from the present state.
#[derive(Debug, Default)]
pub(super) struct Ownerless(BTreeSet<MemberNumber>);

impl Ownerless {
    pub(super) async fn read(app: &App, freshness: Freshness) -> Result<Self, Problem> {
        Ok(app.fold_members(freshness, Self::default(), Self::add, |all, _| all).await?.body)
    }

    fn add(&mut self, _: &NodeId, member: &Member, _: &State) {
        if member.is_unclaimed() {
            self.0.insert(member.profile.number);
        }
    }
}

/// The value of `Decision::withheld` for each member of a round, in the order of `record.members`.
pub(super) fn causes(record: &RoundRecord, ownerless: &Ownerless) -> Vec<Option<&'static str>> {
    let mut exceptions = BTreeMap::new();
    for (member, exception) in record.exceptions.iter().flatten() {
        if WITHOUT_PAY.contains(exception) {
            exceptions.insert(*member, exception.name());
        }
    }

    let mut causes = Vec::with_capacity(record.members.len());
    for (member, presence) in record.members.iter().zip(&record.presence) {
        let cause = if ownerless.0.contains(member) {
            Some("no_owner")
        } else if let Some(name) = exceptions.get(member) {
            Some(*name)
        } else if record.guard_result.is_suspect() && *presence != Presence::Up.code() {
            Some("suspect_round")
        } else {
            None
        };
        causes.push(cause);
    }
    causes
}
