//! A ban policy's reason for a member that answers, and is down by its check.
//!
//! Policies see such a member as down, and the released ones call that a miss. Their digests and the stored reasons must
//! not change, so their phrases are replaced when a reason is shown. No decision depends on the result.

use alloc::string::String;

use crate::members::Member;

/// The phrases of `ban-strikes` and of the templates, each with its replacement.
const PHRASES: [(&str, &str); 4] = [
    ("misses in a row", "failed checks in a row"),
    ("the next answer ends it", "the next passed check ends it"),
    ("missed a round", "failed a check"),
    ("missed under", "failed a check under"),
];

/// A policy's reason as it applies to failed checks.
pub fn for_failed_checks(reason: &str) -> String {
    PHRASES.into_iter().fold(reason.into(), |reason: String, (missed, failed)| reason.replace(missed, failed))
}

impl Member {
    /// Whether it answered in its last round in the queue, and an enforced check kept it from being up.
    pub fn lacks_service(&self) -> bool {
        self.profile.without_service_since.is_some()
    }

    /// Why it has its standing, for people. An operator's words stay as they are.
    pub fn shown_reason(&self) -> String {
        let reason = &self.profile.reason;
        if self.lacks_service() && self.profile.decided_by.is_some() {
            for_failed_checks(reason)
        } else {
            reason.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_released_phrases_are_replaced() {
        assert_eq!(
            for_failed_checks("suspended after 3 misses in a row; the next answer ends it"),
            "suspended after 3 failed checks in a row; the next passed check ends it"
        );
        assert_eq!(for_failed_checks("dismissed: its score is below 10"), "dismissed: its score is below 10");
    }
}
