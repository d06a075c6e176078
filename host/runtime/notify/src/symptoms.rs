//! One failure causes a warning, several standings and a lost contact. Programs get all these symptoms. People read only
//! the text about the failure.
//!
//! Invariant: if people have read of a problem, they read of its end, or of the end of the failure. One outage gives
//! them at most three texts: its beginning, a ban, and its end.

use serde::{Deserialize, Serialize};

use crate::{Kind, Notification};

/// Whether a node has a failure that gets texts of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// It serves, or the cluster records no outages.
    None,
    /// It has failed, but not for long enough to tell people.
    Unconfirmed,
    /// People have read of it or soon will, and the text about its end is still to come.
    Reported,
}

/// The lasting problems of one node that people have not read of. They need not read of their ends either.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Symptoms {
    has_warning: bool,
    has_standing: bool,
    is_offline: bool,
}

impl Symptoms {
    /// Decides whether a notification about the node is only a symptom.
    pub fn classify(&mut self, notification: &mut Notification, failure: Failure) {
        let has_failed = failure != Failure::None;
        let is_reported = failure == Failure::Reported;
        let begin = |lasting: &mut bool, is_symptom: bool| {
            *lasting = is_symptom;
            is_symptom
        };

        notification.is_symptom = match notification.kind {
            Kind::Warning => begin(&mut self.has_warning, has_failed && notification.warns_of_failure),
            Kind::Cleared => std::mem::take(&mut self.has_warning) && !notification.clears_certificate,
            Kind::Warned => begin(&mut self.has_standing, has_failed),
            // Scattered misses can add up to a suspension, which no other text would mention.
            Kind::Suspended => begin(&mut self.has_standing, is_reported),
            // The text about the outage's end says how long the ban still lasts.
            Kind::Banned => {
                self.has_standing = is_reported;
                false
            }
            // The end of probation changes nothing that people would act on.
            Kind::Recovered => std::mem::replace(&mut self.has_standing, notification.begins_probation) || is_reported,
            Kind::Offline => begin(&mut self.is_offline, has_failed),
            Kind::Online => std::mem::take(&mut self.is_offline),
            _ => false,
        };
    }
}
