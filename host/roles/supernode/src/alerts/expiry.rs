//! Alerts about a certificate or a token that expires soon. Each lasts beyond the end, until an operator has acted.

use kernel::base::validity::Validity;
use kernel::model::access::NamedOperator;
use net::listen::certificate::ServedCertificate;

#[derive(Clone, Debug)]
pub struct ExpiringCertificate {
    /// The sentence that nodes of the other roles log.
    pub(super) warning: String,
    pub(super) has_expired: bool,
}

pub(super) fn certificate(certificate: &ServedCertificate) -> Option<ExpiringCertificate> {
    Some(ExpiringCertificate { warning: certificate.expiry_warning()?, has_expired: certificate.has_expired() })
}

/// Alerts are public and the names of operators are not, so only the time identifies the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpiringToken {
    pub(super) until_ms: u64,
    pub(super) has_expired: bool,
}

pub(super) fn token(operator: &NamedOperator, now_ms: u64) -> Option<ExpiringToken> {
    let validity = Validity { from_ms: operator.added_ms, until_ms: operator.expires_ms? };
    let token = ExpiringToken { until_ms: validity.until_ms, has_expired: validity.has_ended(now_ms) };
    validity.needs_renewal(now_ms).then_some(token)
}

#[cfg(test)]
mod tests {
    use api::status::AlertCode;
    use kernel::Digest;
    use kernel::model::access::OperatorRole;

    use super::*;
    use crate::alerts::tracker::tests::{TestSuper, samples};
    use crate::alerts::{Leader, Wording as _};

    #[test]
    fn a_token_raises_an_alert_before_and_after_its_end() {
        let name = "dana".into();
        let role = OperatorRole::Auditor;
        let digest = Digest([1; 32]);
        let operator = NamedOperator { name, role, digest, added_ms: 0, expires_ms: Some(4_000), creator: None };
        assert_eq!(token(&operator, 2_000), None);

        let [before, after] = [3_500, 5_000].map(|now_ms| token(&operator, now_ms).unwrap().alert().about(4_000));
        assert!(before.summary.contains("expires at") && after.summary.contains("expired at"));
        assert_eq!(token(&NamedOperator { expires_ms: None, ..operator }, u64::MAX), None);

        let mut leader = TestSuper::new(Leader::This);
        for (alert, validity) in [(before, "expiring"), (after, "expired")] {
            let problem = [alert];
            let (begun, ended): (Vec<_>, Vec<_>) = (0..10).map(|_| leader.check(&problem)).unzip();
            assert_eq!((begun.concat(), ended.concat()), (problem.to_vec(), vec![]));

            let sample = format!(r#",validity="{validity}",about="4000"}} 1"#);
            assert_eq!(samples(&leader.tracker, AlertCode::TokenExpiring), [sample.as_str(), "} 0"]);
        }
    }
}
