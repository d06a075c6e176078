//! The URL that names a service.

use commands::failure::Failure;
use kernel::model::checks::{Endpoint, ServiceError, Transport};

use crate::members::list_file::ascii_host_hint;

pub const HTTP_CHECK: &str = "builtin:check-http";
pub const TCP_CHECK: &str = "builtin:check-tcp";
const NTP_CHECK: &str = "builtin:check-ntp";

const FORM: &str =
    "write SCHEME://HOST[:PORT][/PREFIX] with http, https, tcp, tls, udp or ntp, and an IPv6 address in brackets";
const OWN_PATH: &str =
    "the URL has only the prefix; put the rest into the check's config, such as {\"path\":\"/a?b=1\"}";

#[derive(Debug)]
pub struct ServiceUrl {
    pub transport: Transport,
    pub endpoint: Endpoint,
}

impl ServiceUrl {
    /// `name` is the one for `Host` and TLS, and may be empty.
    pub fn parse(text: &str, name: &str) -> Result<Self, Failure> {
        let endpoint = Endpoint::parse_url(text, name).map_err(|error| explain(error, text))?;
        let transport = own_transport(&endpoint);
        if !transport.is_http() && !endpoint.service.path.is_empty() {
            return Err(Failure::usage(
                format!("a check over {transport} has no path"),
                "remove the path from the URL",
            ));
        }

        Ok(Self { transport, endpoint })
    }

    /// The scheme decides only whether a check uses TLS. For another protocol, a result would mean nothing.
    pub fn require_transport(&self, of_check: Transport) -> Result<(), Failure> {
        if self.endpoint.fits(of_check) {
            return Ok(());
        }

        let wanted = of_check.name();
        let named = self.transport.name();
        Err(Failure::usage(
            format!("the check uses {wanted} with this config, but the URL is for {named}"),
            format!("begin the URL with {wanted}://, or change --component or --policy-config"),
        ))
    }
}

/// Names the part of a URL that is wrong.
fn explain(error: ServiceError, url: &str) -> Failure {
    let Some((scheme, rest)) = url.split_once("://") else { return Failure::usage("the URL has no scheme", FORM) };
    match error {
        ServiceError::Scheme => Failure::usage(format!("no check uses the scheme `{scheme}`"), FORM),
        ServiceError::Url if rest.contains(['?', '#']) => Failure::usage("the URL has a query or a fragment", OWN_PATH),
        ServiceError::Url if rest.contains('@') => {
            let hint = "set a header in the check's config instead, such as {\"headers\":{\"authorization\":\"Basic {secret}\"}}, \
                        and add --secret-file";
            Failure::usage("the URL has a user name", hint)
        }
        ServiceError::Url | ServiceError::Endpoint | ServiceError::Host => {
            let hint = ascii_host_hint(url).unwrap_or_else(|| FORM.into());
            Failure::usage("the URL's host is neither a DNS name nor an IP address", hint)
        }
        ServiceError::Port if !rest.contains(':') => {
            Failure::usage("the URL has no port", format!("write {scheme}://HOST:PORT"))
        }
        ServiceError::Port => Failure::usage(error.to_string(), FORM),
        ServiceError::Path | ServiceError::PathNeedsUpgrade => Failure::usage(error.to_string(), OWN_PATH),
        ServiceError::Name => Failure::usage(error.to_string(), "correct --name, or leave it out"),
    }
}

/// The scheme of an endpoint that was read from a URL, and so has one.
pub fn own_transport(endpoint: &Endpoint) -> Transport {
    endpoint.service.scheme.unwrap_or(Transport::Http)
}

pub const fn default_component(transport: Transport) -> &'static str {
    match transport {
        Transport::Http | Transport::Https => HTTP_CHECK,
        Transport::Tcp | Transport::Tls => TCP_CHECK,
        Transport::Udp => NTP_CHECK,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scheme_gives_the_transport_the_port_and_the_check() {
        for (text, full, component) in [
            ("http://a.example", "http://a.example:80", HTTP_CHECK),
            ("HTTPS://A.example/debian/", "https://a.example:443/debian", HTTP_CHECK),
            ("http://[::1]/", "http://[::1]:80", HTTP_CHECK),
            ("tcp://[::1]:22", "tcp://[::1]:22", TCP_CHECK),
            ("tls://192.0.2.1:853/", "tls://192.0.2.1:853", TCP_CHECK),
            ("ntp://a.example", "udp://a.example:123", NTP_CHECK),
            ("udp://a.example:1123", "udp://a.example:1123", NTP_CHECK),
        ] {
            let url = ServiceUrl::parse(text, "").unwrap();
            let found = format!("{}://{}{}", url.transport, url.endpoint.address(), url.endpoint.service.path);
            assert_eq!((found.as_str(), default_component(url.transport)), (full, component));
        }
    }

    #[test]
    fn a_wrong_url_is_a_usage_error_that_names_the_part() {
        for (text, name, part) in [
            ("a.example:80", "", "no scheme"),
            ("ftp://a.example", "", "`ftp`"),
            ("tcp://a.example", "", "no port"),
            ("tcp://a.example:1/b", "", "no path"),
            ("http://a.example:0", "", "port must"),
            ("http://a.example/b?c", "", "query"),
            ("http://a.example/../b", "", "path must"),
            ("http://user:secret@a.example", "", "user name"),
            ("http://::1", "", "host"),
            ("http://", "", "host"),
            ("http://a.example", "a b", "name must"),
        ] {
            let failure = ServiceUrl::parse(text, name).unwrap_err();
            assert!(failure.is_usage_error && failure.message.contains(part), "{text}: {failure}");
        }
    }

    #[test]
    fn a_check_with_another_transport_is_refused() {
        let url = ServiceUrl::parse("http://a.example", "").unwrap();
        assert_eq!(url.require_transport(Transport::Http), Ok(()));
        assert_eq!(url.require_transport(Transport::Https), Ok(()));
        assert!(url.require_transport(Transport::Tcp).unwrap_err().hint.unwrap().contains("tcp://"));
    }
}
