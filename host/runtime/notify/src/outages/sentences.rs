//! The notifications about the beginning and the end of an outage.

use api::members::{Cause, NodeState, OutageView};
use api::text::format_utc;
use kernel::base::format::format_duration;

use super::Tracked;
use crate::{Kind, Notification, Summary};

impl Tracked {
    pub(super) fn down(&self, time_ms: u64) -> Notification {
        let Cause { text: cause, cure, .. } = self.outage.present_cause.as_ref().unwrap_or(&self.outage.cause);
        let from = format_utc(self.outage.from_ms);
        let (predicate, history) = if self.outage.never_served {
            (Some("have never served".into()), "It has never served".into())
        } else if self.proof_ms > 0 {
            let proof = format_duration(self.proof_ms);
            let plural = "keep failing, so the next message comes when they serve steadily";
            (Some(plural.into()), format!("It keeps failing, so the next message comes when it has served for {proof}"))
        } else {
            (None, format!("The outage began at {from}"))
        };

        // While checks are not enforced, a follower that fails them is up.
        let text = match self.reading.state.unwrap_or(NodeState::Unknown) {
            NodeState::Up => format!("{cause}. {history}. {cure}"),
            state => format!("is {state}: it {cause}. {history}. {cure}"),
        };

        let summary = Summary {
            predicate,
            detail: cause.clone(),
            timed_reason: self.reading.timed_reason,
            until_ms: None,
            detail_without_end: None,
            advice: cure.clone(),
        };
        Notification { summary: Some(summary), ..self.notification(Kind::Down, &text, self.outage.clone(), time_ms) }
    }

    pub(super) fn up(&self, since_ms: u64, time_ms: u64) -> Notification {
        let outage = self.outage_until(since_ms);
        let (mut text, plural) = if outage.never_served {
            ("serves for the first time".into(), "serve for the first time")
        } else if self.proof_ms > 0 {
            (format!("is back, and has served since {}", format_utc(since_ms)), "are back")
        } else {
            (format!("is back after {}", format_duration(outage.duration_ms)), "are back")
        };

        // No further text follows when a ban or a suspension ends, so this one says how long it lasts.
        let until = self.reading.until_ms.map(|ms| format!(" until about {}", format_utc(ms)));
        let (detail, end) = match self.reading.state.unwrap_or(NodeState::Unknown) {
            state @ (NodeState::Banned | NodeState::Suspended) => {
                let until = until.unwrap_or_else(|| " until the ban policy ends that".into());
                let detail = format!("{state}, without traffic or pay");
                text += &format!(", but {detail}{until}");
                (detail, until)
            }
            state => {
                let detail = format!("{state}{}", if self.reading.is_warned { ", but still warned" } else { "" });
                text += &format!(" (state: {detail})");
                (detail, String::new())
            }
        };

        self.notification(Kind::Up, &text, outage, time_ms)
            .in_plural(plural, &format!("{detail}{end}"))
            .lasting_until(self.reading.until_ms, detail)
    }

    pub(super) fn gone(&self, time_ms: u64) -> Notification {
        let state = self.reading.state.map_or_else(|| "no longer in the network".into(), |state| state.to_string());
        let text = format!("is {state}, which ends its outage");
        self.notification(Kind::Gone, &text, self.outage_until(time_ms), time_ms)
            .in_plural("have left, which ends their outages", &state)
    }

    fn outage_until(&self, until_ms: u64) -> OutageView {
        let duration_ms = until_ms.saturating_sub(self.outage.from_ms);
        OutageView { until_ms: Some(until_ms), duration_ms, present_cause: None, ..self.outage.clone() }
    }

    fn notification(&self, kind: Kind, predicate: &str, outage: OutageView, time_ms: u64) -> Notification {
        let reading = &self.reading;
        Notification {
            list: reading.list.clone(),
            url: reading.url.clone(),
            state: reading.state,
            outage: Some(Box::new(outage)),
            ..reading.subject(time_ms).notification(kind, predicate, None)
        }
    }
}
