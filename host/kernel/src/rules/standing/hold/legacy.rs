//! Below feature level 13, no member is marked as held. The held members are those whose requests were held last.

use crate::model::members::Member;
use crate::model::policies::Slot;
use crate::{Feature, FeatureLevel, State};

impl State {
    /// Tells whether a member's request was among those that were held last.
    pub(crate) fn held_last(&self) -> impl Fn(&Member) -> bool + use<> {
        let mut latest = None;
        if self.slot(Slot::Ban).row.has_held_moves {
            latest = self.members.values().map(|member| member.hot.held_at).max();
        }
        move |member: &Member| member.hot.held_by.is_some() && Some(member.hot.held_at) == latest
    }

    /// Marks the held members when the feature level has risen from `from`, so that their hold survives the upgrade.
    pub(crate) fn upgrade_hold(&mut self, from: FeatureLevel) {
        if from.has(Feature::LastingHolds) || !self.has(Feature::LastingHolds) {
            return;
        }

        let was_held_last = self.held_last();
        for member in self.members.values_mut().filter(|member| was_held_last(member)) {
            member.hot.is_held = true;
        }
    }
}
