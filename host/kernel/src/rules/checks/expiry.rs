//! The warning about a certificate that will soon expire. It changes no pay, strike or place in the pool.
//!
//! The state has what each super saw last, and a super reports only a difference from that. So a warning that lasts adds
//! nothing to the history, even if the supers reach different servers. A super that reaches them in turn keeps to the
//! older certificate for a while.

use crate::model::checks::Expiry;
use crate::model::members::{Member, Warning};
use crate::{NodeId, State};

impl State {
    /// The certificate that a member is warned about. `None` if no check will see its renewal.
    pub fn certificate_expiry(&self, node: &NodeId, member: &Member) -> Option<Expiry> {
        let expiry = member.expiring_certificate()?.expiry;
        if self.running_check().is_some() && self.may_return(node, member) { Some(expiry) } else { None }
    }

    pub(crate) fn certificate_warning(&self, node: &NodeId, member: &Member) -> Option<Warning> {
        let expiry = self.certificate_expiry(node, member)?;
        Some(Warning::about_certificate(expiry.until_ms, expiry.text(self.rounds.settled_ms)))
    }
}

#[cfg(test)]
mod tests;
