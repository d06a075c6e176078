//! The URL of a service. It has a name or a path only if the check sends that.

use kernel::model::checks::{Host, Service, Transport};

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

/// Whether the URL would have a name that no operator has approved.
pub fn has_unchecked_name(scheme: Transport, host: &Host, service: &Service) -> bool {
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

/// The URL of a service. Its path ends with a slash, unless it `is_as_written`.
pub fn whole_url(scheme: Transport, host: &Host, service: &Service, is_as_written: bool) -> String {
    let path = match scheme.is_http() {
        true if is_as_written => service.written_path(),
        true => format!("{}/", service.path),
        false => String::new(),
    };
    format!("{scheme}://{}{path}", authority(scheme, host, service))
}
