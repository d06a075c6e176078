//! A follower's service, and the results of its checks.

use std::net::IpAddr;

use kernel::model::checks::service::{NAME_BYTES as DNS_NAME_BYTES, PATH_BYTES};
use kernel::model::checks::{CheckOutcome, Service, Transport};

use super::{NAME_BYTES, read_port};
use crate::message::{CheckLine, Malformed, OwnChecks, SUPERS};
use crate::pb;
use crate::text::Alphabet::{Plain, Printable};

/// Maximum length of a result's text, in bytes. The results of all supers must fit into one frame.
const TEXT_BYTES: usize = 256;

/// Reads a service. Only its size is checked here; [`Service::check`] names the remedy for other mistakes.
pub fn read_service(service: pb::Service) -> Result<Service, Malformed> {
    Ok(Service {
        spelling: None,
        port: read_port(service.port)?,
        scheme: service.tls.then_some(Transport::Https),
        path: Printable.check(service.path, 2 * PATH_BYTES, "a service's path that is too long or not printable")?,
        name: Printable.check(
            service.name,
            2 * DNS_NAME_BYTES,
            "a service's name that is too long or not printable",
        )?,
    })
}

pub fn write_service(service: Service) -> pb::Service {
    pb::Service { port: service.port.into(), path: service.path, name: service.name, tls: service.scheme.is_some() }
}

/// Reads the result of one super's check.
pub fn read_line(line: pb::CheckLine) -> Result<CheckLine, Malformed> {
    let outcome = match line.outcome() {
        pb::CheckOutcome::Unknown => CheckOutcome::Unknown,
        pb::CheckOutcome::Passed => CheckOutcome::Passed,
        pb::CheckOutcome::Failed => CheckOutcome::Failed,
    };
    let tried = line.tried.map(|text| text.parse::<IpAddr>()).transpose();

    Ok(CheckLine {
        tried: tried.map_err(|_| Malformed("a checked address that is no IP address"))?.map(Into::into),
        observer: Plain.check(line.observer, NAME_BYTES, "a super's name that is too long or not printable")?,
        outcome,
        reason: line.reason.try_into().map_err(|_| Malformed("a code of a reason that is too large"))?,
        text: Plain.check(line.text, TEXT_BYTES, "a check's text that is too long or not printable")?,
        duration_us: line.duration_us,
    })
}

pub fn write_line(line: CheckLine) -> pb::CheckLine {
    let outcome = match line.outcome {
        CheckOutcome::Unknown => pb::CheckOutcome::Unknown,
        CheckOutcome::Passed => pb::CheckOutcome::Passed,
        CheckOutcome::Failed => pb::CheckOutcome::Failed,
    };
    pb::CheckLine {
        observer: Plain.sanitize(&line.observer, NAME_BYTES),
        outcome: outcome.into(),
        reason: line.reason.into(),
        text: Plain.sanitize(&line.text, TEXT_BYTES),
        tried: line.tried.map(|ip| IpAddr::from(ip).to_string()),
        duration_us: line.duration_us,
    }
}

pub(super) fn read_own(checks: pb::OwnChecks) -> Result<OwnChecks, Malformed> {
    if checks.lines.len() > SUPERS {
        return Err(Malformed("more checks than a group has supers"));
    }
    let lines = checks.lines.into_iter().map(read_line).collect::<Result<_, _>>()?;
    Ok(OwnChecks { is_enforced: checks.is_enforced, lines })
}

pub(super) fn write_own(checks: OwnChecks) -> pb::OwnChecks {
    let lines = checks.lines.into_iter().take(SUPERS).map(write_line).collect();
    pb::OwnChecks { is_enforced: checks.is_enforced, lines }
}
