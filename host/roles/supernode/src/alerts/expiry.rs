//! Alerts about a certificate or a token that expires soon. Each lasts beyond the end, until an operator has acted.

use api::text::format_utc;
use api::view::{Alert, AlertCode};
use kernel::base::validity::Validity;
use kernel::operator::names::NamedOperator;
use net::listen::certificate::ServedCertificate;

pub(super) fn certificate_alert(certificate: &ServedCertificate) -> Option<Alert> {
    let has_expired = certificate.has_expired();
    let alert = AlertCode::CertificateExpiring.alert(certificate.expiry_warning()?, ServedCertificate::RENEW_HINT);
    Some(graded(alert, has_expired))
}

/// Alerts are public and the names of operators are not, so only the time identifies the token.
pub(super) fn token_alert(operator: &NamedOperator, now_ms: u64) -> Option<Alert> {
    let validity = Validity { from_ms: operator.added_ms, until_ms: operator.expires_ms? };
    validity.needs_renewal(now_ms).then(|| {
        let has_expired = validity.has_ended(now_ms);
        let verb = if has_expired { "expired" } else { "expires" };
        let summary = format!("the token of a named operator {verb} at {}", format_utc(validity.until_ms));
        let hint = "`pingward operators list` shows whose it is. An admin renews their own token with `pingward operators \
                    add NAME --role admin`; for another operator, revoke the name, and add it again if it is still needed";
        graded(AlertCode::TokenExpiring.alert(summary, hint).about(validity.until_ms), has_expired)
    })
}

fn graded(alert: Alert, has_expired: bool) -> Alert {
    if has_expired { alert.graded(1, "validity", "expired") } else { alert.graded(0, "validity", "expiring") }
}

#[cfg(test)]
mod tests {
    use kernel::Digest;
    use kernel::operator::names::OperatorRole;

    use super::*;
    use crate::alerts::Leader;
    use crate::alerts::tracker::tests::{TestSuper, samples};

    #[test]
    fn a_token_raises_an_alert_before_and_after_its_end() {
        let name = "dana".into();
        let role = OperatorRole::Auditor;
        let digest = Digest([1; 32]);
        let operator = NamedOperator { name, role, digest, added_ms: 0, expires_ms: Some(4_000), creator: None };
        assert_eq!(token_alert(&operator, 2_000), None);

        let [before, after] = [3_500, 5_000].map(|now_ms| token_alert(&operator, now_ms).unwrap());
        assert!(before.summary.contains("expires at") && after.summary.contains("expired at"));
        assert_eq!(token_alert(&NamedOperator { expires_ms: None, ..operator }, u64::MAX), None);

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
