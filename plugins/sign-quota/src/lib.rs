//! Limits the records and bytes of each author in a day. `README.md` describes the config.

use pingward_sdk::authors::{AuthorFacts, AuthorPolicy};
use pingward_sdk::{About, Config, Context, Policy, Record, Records, Review, Standing, reasons};

/// The value of a limit that the config does not set.
const UNLIMITED: u64 = u64::MAX;
/// The largest whole number that every reader of JSON represents exactly.
const MAX_LIMIT: u64 = (1 << 53) - 1;

/// The policy with its config.
#[derive(Clone, Copy, Debug)]
pub struct Quota {
    records_per_day: u64,
    bytes_per_day: u64,
    members_only: bool,
}

reasons! {
    /// Why a record is refused.
    enum Why of rule: &Quota {
        Stranger: "only members and their owners may submit records: sign with a node's key or its owner key",
        Banned: "the author's node is banned: submit a new record when the node has returned",
        Records: format!("the author has used up its {}: submit a new record after midnight UTC", quota(rule.records_per_day, "record")),
        Bytes: format!("the record exceeds the rest of the author's {}: submit a new record after midnight UTC", quota(rule.bytes_per_day, "byte")),
        TooLong: format!("the body alone exceeds the {}: submit a shorter one after midnight UTC", quota(rule.bytes_per_day, "byte")),
    }
}

fn quota(limit: u64, unit: &str) -> String {
    match limit {
        UNLIMITED => format!("quota of {unit}s"),
        1 => format!("quota of 1 {unit} a day"),
        _ => format!("quota of {limit} {unit}s a day"),
    }
}

impl Quota {
    fn review_one(&self, record: &Record<'_>, author: &AuthorFacts) -> Result<(), Why> {
        let bytes = record.body.len() as u64;

        if self.members_only && !author.is_member && !author.is_owner {
            return Err(Why::Stranger);
        }
        if self.members_only && author.standing == Some(Standing::Banned) {
            return Err(Why::Banned);
        }
        if bytes > self.bytes_per_day {
            return Err(Why::TooLong);
        }
        if author.records_today >= self.records_per_day {
            return Err(Why::Records);
        }
        if author.bytes_today.saturating_add(bytes) > self.bytes_per_day {
            return Err(Why::Bytes);
        }

        Ok(())
    }
}

impl Policy for Quota {
    fn configure(config: &mut Config) -> Result<Self, String> {
        Ok(Self {
            records_per_day: config.integer("records_per_day", UNLIMITED, 1..=MAX_LIMIT)?,
            bytes_per_day: config.integer("bytes_per_day", UNLIMITED, 1..=MAX_LIMIT)?,
            members_only: config.boolean("members_only", false)?,
        })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self))
    }
}

impl AuthorPolicy for Quota {
    fn review(&self, _context: &Context, records: &Records<'_>, authors: &[AuthorFacts]) -> Result<Review, String> {
        Ok(Review::each_with_author(records, authors, |record, author| self.review_one(record, author)))
    }
}

pingward_sdk::export_author_policy!(Quota);

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test that fails may panic")]
mod tests {
    use pingward_sdk::testing::{Batch, describe};

    use super::*;

    #[test]
    fn a_refusal_names_the_quota_and_its_end() {
        let reviewed = Batch::of(["a", "b"]).review_by::<Quota>(r#"{"records_per_day":1}"#, AuthorFacts::default());
        let refusal = "the author has used up its quota of 1 record a day: submit a new record after midnight UTC";
        assert_eq!(reviewed.unwrap(), ["", refusal]);
    }

    #[test]
    fn a_limit_of_zero_is_refused() {
        let refused = describe::<Quota>(r#"{"bytes_per_day":0}"#).unwrap_err();
        assert_eq!(refused, "`bytes_per_day` is 0; it may be 1 to 9007199254740991");
    }
}
