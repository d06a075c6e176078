//! What a follower has reported about its own outages. No super tells it of them in time, so it finds them itself.

use api::members::{Cause, NodeState, OutageView};
use kernel::Standing;
use serde::{Deserialize, Serialize};

use crate::condition::Condition;
use crate::outages::{ReportedOutages, Round};
use crate::reading::{Key, Reading};
use crate::{Notification, Subject};

/// How the follower is doing, as far as it can tell.
#[derive(Clone, Debug)]
pub enum Service {
    Works,
    Fails {
        cause: Cause,
        /// Whether the failure has lasted so long that no second round must confirm it.
        is_lasting: bool,
        /// `Down`, unless the failure is in maintenance, or in a check that is not enforced.
        state: NodeState,
    },
    /// There is no result, for example during a ban. That neither begins nor ends an outage.
    Unknown,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct OwnOutages {
    reported: ReportedOutages,
    outage: Option<OutageView>,
    is_confirmed: bool,
}

impl OwnOutages {
    /// Whether further rounds can cause a notification, although nothing changes.
    pub fn is_waiting(&self) -> bool {
        self.reported.is_waiting() || self.outage.is_some() && !self.is_confirmed
    }

    /// Returns what to send of the `changes`, and about outages. `round_ms` is the length of a round that has just ended.
    pub fn update(
        &mut self,
        changes: Vec<Notification>,
        (service, condition): (Service, &Condition),
        round_ms: Option<u64>,
        subject: Subject<'_>,
    ) -> Vec<Notification> {
        let number = self.reported.last_round().number.saturating_add(1);
        let reading = self.read(service, condition, round_ms.map(|_| number), subject);
        let mut all: Vec<_> =
            changes.into_iter().filter_map(|change| self.reported.annotate(change, &reading)).collect();
        if let Some(interval_ms) = round_ms {
            all.extend(self.reported.update(&[reading], Round { number, time_ms: subject.time_ms, interval_ms }));
        }
        all
    }

    /// `ended` is the number of a round that has just ended.
    fn read(&mut self, service: Service, condition: &Condition, ended: Option<u64>, subject: Subject<'_>) -> Reading {
        let state = match service {
            Service::Works => {
                self.outage = None;
                self.is_confirmed = false;
                if condition.standing == Standing::Suspended { NodeState::Suspended } else { NodeState::Up }
            }
            Service::Fails { cause, is_lasting, state } => {
                let round = self.reported.last_round().number.saturating_add(1);
                let outage = self.outage.get_or_insert(OutageView {
                    round,
                    from_ms: subject.time_ms,
                    until_ms: None,
                    duration_ms: 0,
                    cause,
                    present_cause: None,
                    doubtful: false,
                    maintenance: false,
                    never_served: false,
                    count: 1,
                });
                self.is_confirmed |= is_lasting || ended.is_some_and(|ended| ended > outage.round);
                state
            }
            Service::Unknown if condition.standing == Standing::Banned => NodeState::Banned,
            Service::Unknown => NodeState::Unknown,
        };

        let reading = Reading {
            key: Key(subject.node),
            name: subject.name.map(Into::into),
            list: None,
            url: None,
            state: Some(state),
            is_warned: condition.standing == Standing::Warned,
            until_ms: condition.until_ms,
            outage: self.outage.clone(),
            is_confirmed: self.is_confirmed,
            timed_reason: None,
            ended_ms: None,
            has_left_long_ago: false,
        };
        reading.refined(None, false)
    }
}
