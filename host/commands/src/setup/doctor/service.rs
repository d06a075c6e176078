//! Checks a follower's service from a super.

use api::checks::CheckView;
use config::{Config, PeerAddress};
use kernel::model::checks::{CheckMode, CheckOutcome, HostReason, Transport};
use net::connect::{LocalEndpoint, resolve};
use net::dial::host_port;
use net::joining::client::{SetupClient, SetupError};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use wire::convert::checks::read_line;
use wire::pb::CheckServiceAnswer;

use super::{Finding, Verdict};

/// Supers send the declared name without resolving it, so a mistyped one can pass every check.
pub(super) async fn check_name(config: &Config) -> Option<Finding> {
    let service = config.service.as_ref().filter(|service| !service.name.is_empty())?;
    let error = resolve(&service.name, service.port).await.err()?;
    let hint = "correct service.name, or its DNS record; a mirror list leaves this node out until the name leads to it";
    Some(Finding::warning("service", format!("service.name {} does not resolve: {error}", service.name), hint))
}

/// Asks one super after the other to check the service, until one has a result that counts. A node without a service
/// gets a finding only if the cluster expects one.
pub(super) async fn ask_supers(
    config: &Config,
    key: &NodeKey,
    known: &KnownPeers,
    supers: &[PeerAddress],
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let from = LocalEndpoint { address: config.connect_from, port: 0 };

    for to in supers {
        let asked = async {
            SetupClient::connect_from(key, known, to, from).await?.check_service(config.service.as_ref()).await
        };
        let address = host_port(to);
        let answer = asked.await;

        let (finding, is_final) = match answer {
            Ok(answer)
                if config.service.is_none() && answer.mode == CheckMode::Off.name() && answer.endpoint.is_empty() =>
            {
                return Vec::new();
            }
            Ok(answer) => assess(&address, answer),
            Err(_) if config.service.is_none() => continue,
            Err(error) => describe_error(&address, &error),
        };

        if is_final {
            // Another super's trouble does not harm a node that this one can check.
            if finding.verdict == Verdict::Ok {
                findings.clear();
            }
            findings.push(finding);
            break;
        }
        findings.push(finding);
    }
    findings
}

/// The finding, and whether other supers would give the same.
fn describe_error(address: &str, error: &SetupError) -> (Finding, bool) {
    match error {
        SetupError::Refused(_) => {
            let detail = "not checked, because supers check only nodes that have joined";
            (Finding::warning("service", detail, "the node joins when it first connects"), true)
        }
        SetupError::Failed(_) | SetupError::Unsupported => {
            (Finding::warning("service", format!("not checked by {address}: {error}"), "retry in a minute"), false)
        }
    }
}

/// The finding, and whether it is about the service and not about the super.
fn assess(address: &str, answer: CheckServiceAnswer) -> (Finding, bool) {
    let line = match answer.result.map(read_line) {
        Some(Ok(line)) => line,
        Some(Err(malformed)) => return describe_error(address, &SetupError::Failed(format!("it sent {malformed}"))),
        None if answer.mode == CheckMode::Off.name() => {
            return (Finding::ok("service", "the cluster does not check services"), true);
        }
        None => {
            let detail = format!("checks.mode is `{}`, but the cluster has no check component", answer.mode);
            return (Finding::warning("service", detail, "tell the operator"), true);
        }
    };

    let target = if answer.endpoint.is_empty() { "this node" } else { &answer.endpoint };
    let detail = format!("{address} checked {target}; {}", CheckView::from(&line).summary());
    let scheme = answer.endpoint.split_once("://").map(|(scheme, _)| scheme);
    let is_http = scheme.and_then(Transport::parse).is_some_and(Transport::is_http);
    let hint = match u16::try_from(answer.reason).ok().and_then(HostReason::from_code) {
        Some(reason) => exchange_advice(reason, answer.is_reached),
        None => reply_advice(line.outcome, is_http),
    };

    match line.outcome {
        CheckOutcome::Passed => (Finding::ok("service", detail), true),
        CheckOutcome::Failed if answer.mode == CheckMode::Enforce.name() => {
            (Finding::problem("service", detail, hint), true)
        }
        CheckOutcome::Failed => {
            (Finding::warning("service", detail, format!("{hint}. The cluster does not enforce checks")), true)
        }
        CheckOutcome::Unknown => (Finding::warning("service", detail, hint), false),
    }
}

/// The advice for a verdict of the component.
const fn reply_advice(outcome: CheckOutcome, is_http: bool) -> &'static str {
    match outcome {
        CheckOutcome::Failed if is_http => {
            "the super reaches the service, but rejects its reply: repair it, or correct service.path, service.name and service.tls"
        }
        CheckOutcome::Failed => "the super reaches the service, but rejects its reply: repair the service",
        CheckOutcome::Passed | CheckOutcome::Unknown => {
            "the check cannot judge the reply; tell the operator if that lasts"
        }
    }
}

/// The advice for a check that the super has ended. Unless the service `is_reached`, a timeout does not tell a firewall
/// from a service that accepts no more connections.
const fn exchange_advice(reason: HostReason, is_reached: bool) -> &'static str {
    match reason {
        HostReason::NoService => "write the port of the service under [service], and restart the node",
        HostReason::PortNotAllowed => "move the service, or ask the operator to add the port to checks.allow_ports",
        HostReason::EndpointTaken => "each node needs a service of its own: change service.port",
        HostReason::Refused => {
            "start the service, let it listen on that address and not only on 127.0.0.1, and check service.port"
        }
        HostReason::Timeout if is_reached => {
            "the port is open, but the service does not answer in time: check whether it hangs or is overloaded, and whether its network is slow"
        }
        HostReason::Timeout => {
            "open or forward that port, and check whether the service hangs or is overloaded; if it has another address, ask the operator to approve it as the endpoint"
        }
        HostReason::Unreachable => {
            "open or forward that port; if the service has another address, ask the operator to approve it as the endpoint"
        }
        HostReason::Tls => {
            "the check or service.tls asks for TLS: serve it, and set service.port to that port, such as 443 for HTTPS"
        }
        HostReason::HandshakeClosed => {
            "check that service.port serves TLS; if a proxy is in front of the service, it must accept a ClientHello of two packets"
        }
        HostReason::Closed | HostReason::NotHttp => {
            "check that service.port is for the protocol that the cluster checks; if it speaks TLS, set service.tls = true"
        }
        HostReason::CertificateExpired => "renew the certificate, and reload the service",
        HostReason::CertificateName => "set service.name to a name in the certificate, and restart the node",
        HostReason::CertificateUntrusted => "use a certificate from a public authority, and serve its whole chain",
        HostReason::CertificateAlgorithm
        | HostReason::CertificatePurpose
        | HostReason::CertificateNoNames
        | HostReason::CertificateSignature
        | HostReason::CertificateInvalid => "replace the certificate, and reload the service",
        HostReason::HeadersTooLong | HostReason::TlsUnsupported => "change the service's config, and reload it",
        HostReason::NoSuchName | HostReason::NoAddress => {
            "restore the name, or ask the operator to approve another endpoint"
        }
        HostReason::AddressNotAllowed => {
            "ask the operator to add this network to checks.allow_networks, or to approve a public endpoint"
        }
        HostReason::NoRoute | HostReason::Unresolved => {
            "ask the operator to check the endpoint and the super's network"
        }
        HostReason::Busy
        | HostReason::Fault
        | HostReason::NotPrepared
        | HostReason::WrongClock
        | HostReason::NoAuthorities
        | HostReason::NoSecret
        | HostReason::Inconclusive
        | HostReason::TimeJumped
        | HostReason::Replaced => "this is the super's trouble and causes no strike; tell the operator if it lasts",
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use config::Role;
    use kernel::model::checks::Service;
    use wire::convert::checks::write_line;
    use wire::message::CheckLine;

    use super::*;

    fn answer(mode: CheckMode, outcome: CheckOutcome, reason: u16, text: &str) -> CheckServiceAnswer {
        let line = CheckLine {
            observer: "super-1".into(),
            outcome,
            reason: 0,
            text: text.into(),
            tried: None,
            duration_us: 0,
        };
        let endpoint = "http://192.0.2.1:80".into();
        let result = Some(write_line(line));
        CheckServiceAnswer { mode: mode.name().into(), endpoint, result, reason: reason.into(), is_reached: false }
    }

    #[test]
    fn only_an_enforced_failure_is_a_problem() {
        let verdict = |mode, outcome| assess("a:1", answer(mode, outcome, 1, "")).0.verdict;
        assert_eq!(verdict(CheckMode::Enforce, CheckOutcome::Failed), Verdict::Problem);
        assert_eq!(verdict(CheckMode::Observe, CheckOutcome::Failed), Verdict::Warning);
        assert_eq!(verdict(CheckMode::Enforce, CheckOutcome::Unknown), Verdict::Warning);
        assert_eq!(verdict(CheckMode::Enforce, CheckOutcome::Passed), Verdict::Ok);
        assert_eq!(describe_error("a:1", &SetupError::Unsupported).0.verdict, Verdict::Warning);
    }

    #[test]
    fn the_advice_follows_the_cause() {
        let failed = |reason, text| assess("a:1", answer(CheckMode::Enforce, CheckOutcome::Failed, reason, text)).0;
        let stale = failed(2, "3 days behind");
        assert_eq!(stale.detail, "a:1 checked http://192.0.2.1:80; failed: 3 days behind");
        assert!(stale.hint.unwrap().contains("correct service.path"));
        let time_server = answer(CheckMode::Enforce, CheckOutcome::Failed, 2, "clock is 5 s off");
        let wrong_clock = assess("a:1", CheckServiceAnswer { endpoint: "udp://192.0.2.1:123".into(), ..time_server }).0;
        assert!(wrong_clock.hint.unwrap().ends_with("repair the service"));
        assert!(failed(HostReason::Refused.code(), "").hint.unwrap().starts_with("start the service"));
    }

    #[test]
    fn the_advice_for_a_timeout_follows_the_last_step_that_succeeded() {
        let hint = |is_reached| {
            let timeout = answer(CheckMode::Enforce, CheckOutcome::Failed, HostReason::Timeout.code(), "");
            assess("a:1", CheckServiceAnswer { is_reached, ..timeout }).0.text()
        };

        assert!(hint(true).contains("overloaded") && !hint(true).contains("forward that port"));
        assert!(hint(false).contains("overloaded") && hint(false).contains("forward that port"));
    }

    #[tokio::test]
    async fn a_name_that_does_not_resolve_is_reported() {
        let mut config = Config::in_memory(Role::Follower, "f", Path::new(""));
        // The system rejects a name of this length without asking a server.
        for (name, is_reported) in [(String::new(), false), ("localhost".into(), false), ("x".repeat(300), true)] {
            config.service = Some(Service { port: 80, name, ..Default::default() });
            let finding = check_name(&config).await;
            assert_eq!(finding.is_some_and(|finding| finding.detail.contains("does not resolve")), is_reported);
        }
    }
}
