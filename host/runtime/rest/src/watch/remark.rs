//! What a stream says about the records that it does not send.

use api::events::RecordsLaggedEvent;
use api::records::RecordRange;
use kernel::base::format::pluralize;
use kernel::model::records::RecordSet;

use super::RecordPosition;

/// Maximum number of ranges in the text of an event, and in its list.
const NAMED_RANGES: usize = 10;
const LISTED_RANGES: usize = 1_000;

/// The subject of an event `lagged`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remark {
    /// The client's position is beyond this last one.
    BeyondEnd(RecordPosition),
    /// Some seals after the client's position are not stored.
    Gap,
    /// The incarnation of the client's position is uncertain, so the stream starts at the earliest possible one.
    UncertainStart,
    Deleted(RecordSet),
    GivenUp(RecordSet),
    Missing(RecordSet),
    /// No other node has told this one which records are sealed.
    Unconfirmed,
    StoresNone,
    /// The node stores no new records at the moment, for this reason.
    NotStoring(String),
    /// A super has dropped some of the records.
    Expired,
    /// The stream ends early for this reason.
    Failed(String),
}

impl Remark {
    /// Whether an export with this remark is not known to be whole.
    pub(super) const fn fails_export(&self) -> bool {
        !matches!(self, Self::Gap | Self::UncertainStart | Self::Deleted(_) | Self::GivenUp(_))
    }

    pub(super) fn text(&self) -> String {
        match self {
            Self::BeyondEnd(end) => format!("the position is beyond this node's last record, at {end}"),
            Self::Gap => {
                "this node no longer stores some of the records after your position; other nodes may have them".into()
            }
            Self::UncertainStart => {
                "your position may be from before a restore, so some records that you have may come again".into()
            }
            Self::Deleted(records) => format!(
                "storage limits have deleted {}; a validator with higher limits may have them",
                describe(records)
            ),
            Self::GivenUp(records) => format!("the cluster has given up {}", describe(records)),
            Self::Missing(records) => format!("this node lacks {}", describe(records)),
            Self::Unconfirmed => {
                "this node cannot tell whether it lacks records: it reaches too few supers and validators".into()
            }
            Self::StoresNone => "this node stores no records, because its records.keep is \"none\"".into(),
            Self::NotStoring(why) => format!("this node stores no new records: {why}; another node may have them"),
            Self::Expired => "this node is a super, which lacks expired records and those from before a restore".into(),
            Self::Failed(why) => format!("this node cannot read its records: {why}"),
        }
    }

    pub(super) fn event(&self) -> RecordsLaggedEvent {
        let (cause, records) = match self {
            Self::BeyondEnd(end) => {
                return RecordsLaggedEvent { ends_at: Some(end.to_string()), ..RecordsLaggedEvent::default() };
            }
            Self::Gap => return RecordsLaggedEvent { hint: Some(self.text()), ..RecordsLaggedEvent::default() },
            Self::UncertainStart => ("uncertain_start", None),
            Self::Deleted(records) => ("deleted", Some(records)),
            Self::GivenUp(records) => ("given_up", Some(records)),
            Self::Missing(records) => ("missing", Some(records)),
            Self::Unconfirmed => ("unconfirmed", None),
            Self::StoresNone => ("stores_none", None),
            Self::NotStoring(_) => ("not_storing", None),
            Self::Expired => ("expired", None),
            Self::Failed(_) => ("failed", None),
        };

        RecordsLaggedEvent {
            ends_at: None,
            hint: Some(self.text()),
            cause: Some(cause.into()),
            records: records.into_iter().flat_map(RecordRange::all_of).take(LISTED_RANGES).collect(),
            incomplete: self.fails_export(),
        }
    }
}

fn describe(records: &RecordSet) -> String {
    let mut names = Vec::new();
    for (genesis, range) in records.ranges().take(NAMED_RANGES) {
        let (first, last) = range.into_inner();
        let sequences =
            if first == last { format!("sequence {first}") } else { format!("sequences {first} to {last}") };
        names.push(format!("{sequences} of incarnation {genesis}"));
    }
    if records.ranges().len() > NAMED_RANGES {
        names.push("and more".into());
    }

    format!("{}: {}", pluralize(&records.len(), "record", "records"), names.join(", "))
}
