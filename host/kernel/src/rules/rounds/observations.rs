//! Stores in each member what the supers saw of it. The blame and the guard of later rounds read this.

use super::settle::Settlement;
use crate::base::limits::PONG_ADDRESS_CHARS;
use crate::model::members::{Absence, Hot, is_printable};
use crate::model::rounds::{Condition, ExcuseKind, Presence, Report, fact};
use crate::observe::rounds::blame::legacy::overrules_absence;
use crate::observe::rounds::lone::Lone;
use crate::rules::members::goodbye::SuperOutage;
use crate::{Feature, FeatureLevel, State};

impl Settlement<'_> {
    /// Stores the observations of each member, and adds its presence to the round's record.
    pub(super) fn store_observations(&mut self) {
        let report = &self.settle.report;

        let mut up = 0;
        let mut down = 0;
        let mut unknown = 0;
        for (at, (_, member)) in self.rows.iter_mut().enumerate() {
            let hot = &mut member.hot;
            store_presence(hot, report, at);
            store_contact(hot, report, at, self.outage, self.level);
            match hot.presence {
                Presence::Up => up += 1,
                Presence::Down => down += 1,
                Presence::Unknown => unknown += 1,
            }

            let number = member.profile.summary().number;
            self.record.members.push(number);
            self.record.presence.push(hot.presence.code());
        }
        self.record.counts = (up, down, unknown);

        self.store_reported_addresses();
    }

    fn store_reported_addresses(&mut self) {
        for reported in &self.settle.report.addresses {
            let Some((_, member)) = self.rows.get_mut(reported.index as usize) else { continue };
            let address = if reported.value.is_empty() { None } else { Some(reported.value.clone()) };
            let is_valid = is_printable(&reported.value, PONG_ADDRESS_CHARS);
            if is_valid && member.profile.address != address {
                member.profile.address = address;
            }
        }
    }
}

/// Stores whether the member at a position of the report was up.
fn store_presence(hot: &mut Hot, report: &Report, at: usize) {
    hot.presence = report.presence(at);
    hot.rtt_us = report.rtt_us(at);
    hot.age = hot.age.saturating_add(1);

    // An answer is certain in any round.
    if hot.presence == Presence::Up {
        hot.last_up = report.round;
        hot.data = report.data.get(at).copied().unwrap_or_default();
    }

    // The guard compares each round with `trusted_up`. If a suspect round changed it, the next one would miss nobody.
    let is_trusted = !report.guard_result.is_suspect();
    if is_trusted && hot.presence != Presence::Unknown {
        hot.trusted_up = hot.presence == Presence::Up;
    }
}

/// Stores which supers had a stream to the member, or for how long none had. Call this after [`store_presence`].
fn store_contact(hot: &mut Hot, report: &Report, at: usize, outage: Option<SuperOutage>, level: FeatureLevel) {
    let is_trusted = !report.guard_result.is_suspect();
    let pinged_by = report.pinged.get(at).copied().unwrap_or_default();

    // A grace period excuses only a limited series of absences. A ping ends the series, and a suspect round does not
    // count for it.
    if pinged_by != 0 {
        hot.last_pinged_by = pinged_by;
        hot.absence = Absence::NONE;
    } else if is_trusted && report.has_fact(at, fact::ABSENT) {
        hot.absence = match hot.presence {
            Presence::Down => Absence::Counted,
            Presence::Unknown => hot.absence.extended(),
            Presence::Up => hot.absence,
        };
    }

    // An outage of the supers may have lost the member's goodbye, so it leaves the queue as if it had said one.
    let may_have_said_goodbye = if level.has(Feature::Blame) {
        report.stored_excuse(at).is_some_and(|excuse| excuse.kind == ExcuseKind::Outage)
    } else {
        overrules_absence(report, at, hot)
    };
    if is_trusted && may_have_said_goodbye {
        hot.leave_after_outage();
    }

    // A listed member has no follower, and so no goodbye that could be lost.
    let outage = if report.is_listed(at) { None } else { outage };
    hot.note_outage(outage, pinged_by);
}

impl State {
    /// Trusts the [`Lone`] member as up again if the supers were cut off from it. That evidence can come a round after
    /// its first miss, and only an operator's acceptance may shorten its excuse. Call this before the report's facts are stored.
    pub(crate) fn renew_lone_excuse(&mut self, report: &Report) {
        let Some(Lone { node, at, member, .. }) = Lone::of(self) else { return };

        let was_down = member.hot.last_seen.is_some_and(|seen| seen.facts.condition == Condition::Down);
        if was_down
            && report.is_cut_off(at)
            && let Some(member) = self.members.get_mut(&node)
        {
            member.hot.trusted_up = true;
        }
    }
}
