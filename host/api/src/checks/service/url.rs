//! The URL of a service. It has a name or a path only if the check sends that.

use kernel::State;
use kernel::model::checks::{Host, Service, Transport};
use kernel::model::members::Member;
use kernel::model::policies::Slot;

/// The URL of a member's service; `None` without a service or a scheme, or if the URL would have an unchecked name.
pub fn url_of(member: &Member, cluster: &State) -> Option<String> {
    let endpoint = member.profile.endpoint()?;
    let scheme = match active_transport(cluster) {
        Some(check) => endpoint.transport(check),
        None => endpoint.service.scheme?,
    };
    if has_unchecked_name(scheme, &endpoint.host, &endpoint.service) {
        return None;
    }

    let is_as_written = endpoint.service.spelling.is_some() && checks_url_itself(cluster);
    Some(whole(scheme, &endpoint.host, &endpoint.service, is_as_written))
}

/// Whether the active check requests each URL itself. Otherwise URLs are folders, to which clients append a path.
///
/// A component's description cannot say so. The config is canonical JSON, and too long to parse for each member.
fn checks_url_itself(cluster: &State) -> bool {
    let Some((_, check)) = cluster.active(Slot::Check) else { return false };
    let always_appends = ["0.1.", "0.2.", "0.3."].iter().any(|early| check.description.version.starts_with(early));
    let has_paths = [r#""files":"#, r#""path":"#].iter().any(|key| check.config.contains(key));
    check.description.name == "check-http" && !always_appends && !has_paths
}

/// The transport of the active check; `None` if there is no check.
pub fn active_transport(cluster: &State) -> Option<Transport> {
    cluster.active(Slot::Check).and_then(|(_, row)| row.description.transport)
}

/// Whether a check with this transport sends a name, as `Host` or in TLS.
pub const fn sends_name(transport: Transport) -> bool {
    transport.is_http() || transport.has_tls()
}

pub(super) fn sent_name(scheme: Transport, service: &Service) -> Option<&str> {
    Some(service.name.as_str()).filter(|name| sends_name(scheme) && !name.is_empty())
}

pub(super) fn has_approved_name(host: &Host, service: &Service) -> bool {
    matches!(host, Host::Name(approved) if *approved == service.name)
}

pub(super) fn has_unchecked_name(scheme: Transport, host: &Host, service: &Service) -> bool {
    sent_name(scheme, service).is_some() && !has_approved_name(host, service)
}

/// The name or address by which clients call the service. An IPv6 address has brackets.
pub(super) fn public_host(scheme: Transport, host: &Host, service: &Service) -> String {
    sent_name(scheme, service).map_or_else(|| host.to_string(), Into::into)
}

pub(super) fn authority(scheme: Transport, host: &Host, service: &Service) -> String {
    let host = public_host(scheme, host, service);
    match (scheme, service.port) {
        (Transport::Http, 80) | (Transport::Https, 443) => host,
        (_, port) => format!("{host}:{port}"),
    }
}

pub(super) fn whole(scheme: Transport, host: &Host, service: &Service, is_as_written: bool) -> String {
    let path = match scheme.is_http() {
        true if is_as_written => service.written_path(),
        true => format!("{}/", service.path),
        false => String::new(),
    };
    format!("{scheme}://{}{path}", authority(scheme, host, service))
}
