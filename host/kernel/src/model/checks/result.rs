//! The result of one check, and its text for people.

use core::net::SocketAddr;

use minicbor::{Decode, Encode};

use super::expiry::Expiry;
use crate::Ip;
use crate::model::policies::interface::presence;
use crate::model::rounds::Presence;

crate::named_enum! {
    /// Whether a service passed a check. Unknown must never be treated as failed.
    #[derive(Default, Encode, Decode)]
    #[cbor(index_only)]
    pub enum CheckOutcome {
        #[n(0)]
        Failed = "failed",
        #[n(1)]
        Passed = "passed",
        /// The check is void, or the component could not grade the reply.
        #[default]
        #[n(2)]
        Unknown = "unknown",
    }
}

impl CheckOutcome {
    /// The code in the WIT and in columns: the same as that of the matching presence.
    pub const fn code(self) -> u8 {
        match self {
            Self::Failed => presence::DOWN,
            Self::Passed => presence::UP,
            Self::Unknown => presence::UNKNOWN,
        }
    }

    pub const fn from_code(code: u8) -> Option<Self> {
        match code {
            presence::DOWN => Some(Self::Failed),
            presence::UP => Some(Self::Passed),
            presence::UNKNOWN => Some(Self::Unknown),
            _ => None,
        }
    }

    /// The outcome for a member from those of the supers that checked it.
    pub fn merge(outcomes: impl IntoIterator<Item = Self>) -> Self {
        let priority = |outcome: &Self| match outcome {
            Self::Unknown => 0,
            Self::Failed => 1,
            Self::Passed => 2,
        };
        outcomes.into_iter().max_by_key(priority).unwrap_or_default()
    }
}

/// The presence of a member that has answered its ping, while checks are enforced.
impl From<CheckOutcome> for Presence {
    fn from(outcome: CheckOutcome) -> Self {
        Self::from_code(outcome.code())
    }
}

/// The verdict on one check, by the component or by the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Verdict {
    #[n(0)]
    pub outcome: CheckOutcome,
    /// 0, a code of the component, or the code of a [`HostReason`].
    #[n(1)]
    pub reason: u16,
    #[n(2)]
    pub value: i64,
}

impl Verdict {
    /// The reason with the value, such as `3 days behind, limit 6 h`; empty if there is no reason. `reasons` are the texts
    /// of the component.
    pub fn text(&self, reasons: &[String]) -> String {
        let own = || reasons.get(usize::from(self.reason).checked_sub(1)?).map(String::as_str);
        let Some(template) = HostReason::from_code(self.reason).map(HostReason::template).or_else(own) else {
            return if self.reason == 0 { String::new() } else { format!("reason {}", self.reason) };
        };

        let value = i128::from(self.value);
        template
            .replace("{number}", &value.to_string())
            .replace("{seconds}", &duration(value * 1_000_000))
            .replace("{micros}", &duration(value))
    }

    /// Whether the component has graded a reply. Otherwise the host has ended the check.
    pub fn is_by_component(&self) -> bool {
        HostReason::from_code(self.reason).is_none()
    }

    /// The unit of the value in µs, if the component declares it as a time with the placeholder in its reason.
    pub(crate) fn time_unit_us(&self, reasons: &[String]) -> Option<u64> {
        let template = reasons.get(usize::from(self.reason).checked_sub(1)?)?;
        let units = [("{seconds}", 1_000_000), ("{micros}", 1)];
        units.into_iter().find(|(placeholder, _)| template.contains(placeholder)).map(|(_, unit_us)| unit_us)
    }

    /// Whether the check failed without any answer of the service, so that the super's link can be the cause.
    pub fn is_silence(&self) -> bool {
        self.is_failed_lookup() || [HostReason::Timeout.code(), HostReason::Unreachable.code()].contains(&self.reason)
    }

    pub(crate) fn is_failed_lookup(&self) -> bool {
        [HostReason::NoAddress.code(), HostReason::NoSuchName.code()].contains(&self.reason)
    }
}

/// A duration in its largest unit, with one decimal below 10. It is rounded away from zero, so that a value above a limit
/// never reads as the limit itself.
fn duration(us: i128) -> String {
    const UNITS: [(u128, u128, &str); 6] = [
        (2 * 86_400_000_000, 86_400_000_000, "days"),
        (3_600_000_000, 3_600_000_000, "h"),
        (60_000_000, 60_000_000, "min"),
        (1_000_000, 1_000_000, "s"),
        (1_000, 1_000, "ms"),
        (1, 1, "µs"),
    ];

    let sign = if us < 0 { "-" } else { "" };
    let us = us.unsigned_abs();
    let Some((_, size, unit)) = UNITS.into_iter().find(|(from, ..)| us >= *from) else { return "0 s".into() };
    // A hundredth of the unit is ignored, so that three days and a few seconds are three days.
    match (us - size / 100).saturating_mul(10).div_ceil(size) {
        tenths @ ..100 if tenths % 10 != 0 => format!("{sign}{}.{} {unit}", tenths / 10, tenths % 10),
        tenths => format!("{sign}{} {unit}", tenths.div_ceil(10)),
    }
}

/// A verdict with the duration of its exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct CheckResult {
    #[n(0)]
    pub verdict: Verdict,
    /// Time from connecting to the end of the reply, µs; 0 = no exchange. Reports round it to a logarithmic scale.
    #[n(1)]
    pub duration_us: u32,
}

impl From<Verdict> for CheckResult {
    fn from(verdict: Verdict) -> Self {
        Self { verdict, duration_us: 0 }
    }
}

macro_rules! host_reasons {
    ($($code:literal $case:ident $outcome:ident $name:literal $text:literal;)*) => {
        /// Why the host ended a check without the component's verdict. The codes are stored, and lie above those of
        /// components.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum HostReason {
            $(#[doc = $text] $case,)*
        }

        impl HostReason {
            pub const ALL: &[Self] = &[$(Self::$case,)*];

            pub const fn code(self) -> u16 {
                match self { $(Self::$case => $code,)* }
            }

            /// The name in metrics and the API.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$case => $name,)* }
            }

            /// Failed if the member is responsible, and unknown if the super or its operator is.
            pub const fn outcome(self) -> CheckOutcome {
                match self { $(Self::$case => CheckOutcome::$outcome,)* }
            }

            const fn template(self) -> &'static str {
                match self { $(Self::$case => $text,)* }
            }
        }
    };
}

// A super of the previous release takes a new reason for the component's, so report one only from a new feature level on.
// Visitors read these texts, so they name no config key. `doctor` and the alerts give that advice.
host_reasons! {
    2001 NoService Failed "no_service" "the node declares no service";
    2002 PortNotAllowed Failed "port_not_allowed" "the super does not check port {number}; use another, or ask the operator";
    2003 EndpointTaken Failed "endpoint_taken" "another node has the same address and port";
    2004 Refused Failed "refused" "connection refused on port {number}";
    2005 Unreachable Failed "unreachable" "the address is unreachable";
    2006 Timeout Failed "timeout" "no complete reply within {micros}";
    2007 Closed Failed "closed" "the connection ended before the reply was complete";
    2008 Tls Failed "tls" "the TLS handshake failed; the check needs TLS on this port";
    2009 CertificateExpired Failed "certificate_expired" "the certificate has expired, or is not valid yet";
    2010 CertificateName Failed "certificate_name" "the certificate is for another name";
    2011 CertificateUntrusted Failed "certificate_untrusted" "the certificate is not from a trusted authority, or its chain is incomplete";
    2012 NotHttp Failed "not_http" "the reply is not valid HTTP/1.1";
    2013 HeadersTooLong Failed "headers_too_long" "the reply has more than 256 headers or 16 KiB of them; send fewer or shorter ones";
    2014 NoSuchName Failed "no_such_name" "the name does not exist in the DNS; restore its record";
    2015 TlsUnsupported Failed "tls_unsupported" "the server accepts none of the offered TLS settings; enable TLS 1.3, or 1.2 with ECDHE and AES-GCM, with X25519, P-256 or P-384 for the key exchange";
    2016 CertificateAlgorithm Failed "certificate_algorithm" "the certificate or its chain is signed with an unsupported algorithm, such as SHA-1; use RSA or ECDSA with SHA-256";
    2017 CertificatePurpose Failed "certificate_purpose" "the certificate is not for a server; issue one with CA:FALSE and the usage serverAuth";
    2018 CertificateNoNames Failed "certificate_no_names" "the certificate has no subjectAltName, and a common name does not count; issue one that has it";
    2019 CertificateInvalid Failed "certificate_invalid" "the certificate or its chain is malformed, has an unknown critical extension, or breaks a constraint of its authority; issue a new one";
    2020 CertificateSignature Failed "certificate_signature" "a signature is wrong: an RSA key has fewer than 2048 bits, or the issuer only has the name of a trusted authority; issue a new certificate";
    2021 NoAddress Failed "no_address" "the DNS gives no usable address for the name; check its records and its name servers";
    2022 HandshakeClosed Failed "handshake_closed" "the connection closed during the TLS handshake";
    2101 AddressNotAllowed Unknown "address_not_allowed" "the address is private or special, and the super may not check it";
    2102 NoRoute Unknown "no_route" "the checking machine has no route to the address";
    2103 Unresolved Unknown "unresolved" "the checking machine cannot resolve the name";
    2104 Busy Unknown "busy" "the checking machine was overloaded or delayed";
    2105 Fault Unknown "fault" "the check component failed";
    2106 NotPrepared Unknown "not_prepared" "the super has not compiled the check component";
    2107 WrongClock Unknown "wrong_clock" "the super's clock differs from the cluster's time";
    2108 NoAuthorities Unknown "no_authorities" "the checking machine has no certificate authorities";
    2109 Replaced Unknown "replaced" "the check component was replaced during the round";
    2120 Inconclusive Unknown "inconclusive" "the replies of several services in a row permitted no judgement; the super's network may be slow, or its clock wrong";
    2121 TimeJumped Unknown "time_jumped" "the service passes by the time without an unconfirmed jump of the supers' clocks";
    2122 NoSecret Unknown "no_secret" "the check needs a secret, and the super has none";
}

impl HostReason {
    pub fn from_code(code: u16) -> Option<Self> {
        Self::ALL.iter().copied().find(|reason| reason.code() == code)
    }

    /// Whether another certificate authority can cure it. The signature is wrong if an authority was created again with
    /// the same name.
    pub const fn lacks_authority(self) -> bool {
        matches!(self, Self::CertificateUntrusted | Self::CertificateSignature | Self::NoAuthorities)
    }

    /// Whether the service answered in a way that no bad route explains.
    pub(crate) const fn is_wrong_answer(self) -> bool {
        matches!(
            self,
            Self::Tls
                | Self::HandshakeClosed
                | Self::TlsUnsupported
                | Self::NotHttp
                | Self::HeadersTooLong
                | Self::CertificateExpired
                | Self::CertificateName
                | Self::CertificateUntrusted
                | Self::CertificateAlgorithm
                | Self::CertificatePurpose
                | Self::CertificateNoNames
                | Self::CertificateInvalid
                | Self::CertificateSignature
        )
    }

    /// The verdict with a value: the port for `PortNotAllowed` and `Refused`, the limit in µs for `Timeout`.
    pub const fn with(self, value: i64) -> Verdict {
        Verdict { outcome: self.outcome(), reason: self.code(), value }
    }
}

impl From<HostReason> for Verdict {
    fn from(reason: HostReason) -> Self {
        reason.with(0)
    }
}

/// The result of a visit.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Conclusion {
    pub result: CheckResult,
    /// The address to which the result applies; `None` if nothing was dialled.
    pub address: Option<SocketAddr>,
    /// The position of the deciding reply among those of that address.
    pub request: usize,
    /// The addresses that passed, ascending; empty unless the service has passed.
    pub passed: Vec<Ip>,
    /// Whether an address of IPv6 neither accepted nor refused a connection. The super's link can cause that.
    pub is_ipv6_silent: bool,
    /// The earliest of all addresses.
    pub expiry: Option<Expiry>,
    /// See [`Attempt::is_reached`](crate::observe::checks::visit::Attempt::is_reached), for the deciding attempt.
    pub is_reached: bool,
    /// Whether the last connection of the deciding attempt completed a TLS handshake.
    pub has_handshake: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_shows_the_value_in_the_form_that_it_names() {
        let reasons = ["answered {number}", "{seconds} behind, limit 6 h", "clock is {micros} off"].map(String::from);
        for (reason, value, text) in [
            (0, 7, ""),
            (1, 404, "answered 404"),
            (2, 3 * 86_400 + 9, "3 days behind, limit 6 h"),
            (2, 6 * 3_600 + 120, "6.1 h behind, limit 6 h"),
            (2, 30 * 3_600, "30 h behind, limit 6 h"),
            (2, 0, "0 s behind, limit 6 h"),
            (2, i64::MIN, "-106751991167301 days behind, limit 6 h"),
            (3, -5_000_300, "clock is -5 s off"),
            (3, 1_250, "clock is 1.3 ms off"),
            (3, 1, "clock is 1 µs off"),
            (4, 0, "reason 4"),
        ] {
            assert_eq!(Verdict { outcome: CheckOutcome::Failed, reason, value }.text(&reasons), text);
        }
        assert_eq!(HostReason::Timeout.with(2_000_000).text(&[]), "no complete reply within 2 s");
    }

    #[test]
    fn no_reason_of_the_host_names_a_config_key() {
        for text in HostReason::ALL.iter().map(|reason| reason.template()) {
            assert!(["`", "_", "service.", "checks."].iter().all(|sign| !text.contains(sign)), "{text}");
        }
    }

    #[test]
    fn every_reason_of_the_host_has_its_own_code() {
        for reason in HostReason::ALL {
            assert_eq!(HostReason::from_code(reason.code()), Some(*reason));
        }
    }
}
