//! A member's latest outages, and their sentences.

use api::members::OutageView;
use api::members::explanation::{Explanation, OutageSum};
use api::period::Period;
use kernel::base::format::{format_duration, pluralize};
use kernel::model::members::OutageKind;
use store::{Store, StoreError};
use supernode::outages::OutageReader;
use views::Diagnosis;

use super::spans::Sentence;

const WEEK_MS: u64 = 7 * 24 * 3_600_000;
/// Limit of the page that is summed. No member can have this many outages in a week.
const MAX_IN_WEEK: usize = 1_000;

pub(super) struct Outages {
    /// The latest outages, newest first.
    pub latest: Vec<OutageView>,
    pub last_week: OutageSum,
}

/// The latest outages and the sum of the last week. Blocks the thread.
pub(super) fn read(reader: &OutageReader, diagnosis: &Diagnosis, store: &Store) -> Result<Outages, StoreError> {
    let now_ms = reader.now_ms;
    let week = Period { from_ms: now_ms.saturating_sub(WEEK_MS), ..Period::ALL };

    let mut sum = OutageSum::default();
    for row in reader.page(store, week, None, MAX_IN_WEEK)?.items {
        if row.outage.kind != OutageKind::Maintenance {
            let in_week_ms = row.outage.until_ms.unwrap_or(now_ms).saturating_sub(week.from_ms);
            sum.count += u64::from(row.outage.count);
            sum.duration_ms += row.outage.duration_ms(now_ms).min(in_week_ms);
        }
    }

    let latest =
        reader.latest(store)?.iter().map(|outage| views::diagnosed_outage(outage, diagnosis, now_ms)).collect();
    Ok(Outages { latest, last_week: sum })
}

pub(super) fn sentences(explanation: &Explanation) -> Vec<Sentence> {
    if explanation.outages.is_empty() {
        return Vec::new();
    }

    let sum = match explanation.outages_7d {
        OutageSum { count: 0, .. } => "It had no unplanned outage in the last 7 days.".into(),
        OutageSum { count, duration_ms } => format!(
            "It had {} in the last 7 days, and did not serve for {}.",
            pluralize(&count, "outage", "outages"),
            format_duration(duration_ms)
        ),
    };

    let mut text = vec![Sentence::from(sum)];
    for outage in &explanation.outages {
        text.push(Sentence::from("From ").time(outage.from_ms).text(format!(" {}.", outage.course())));
    }
    text
}
