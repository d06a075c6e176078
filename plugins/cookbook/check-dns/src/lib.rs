//! Checks a name server with one query over UDP. If the answer is an SOA record, its serial is the value.
//!
//! Config: `name` (`.`), `type` (`SOA`; or `A`, `AAAA`, `CNAME`, `MX`, `NS`, `PTR`, `TXT`), `code` (`NOERROR`; or
//! `NXDOMAIN`, `REFUSED`), `answer` (none: any record of the type), `authoritative` (false).

mod message;

use std::net::{Ipv4Addr, Ipv6Addr};

use message::{Data, Name, Response, Type};
use pingward_sdk::check::{Check, Reply, Request, Seed, Transport, Verdict, excerpt};
use pingward_sdk::{About, Config, Policy, reasons};

const NO_ERROR: u8 = 0;
const SERVER_FAILURE: u8 = 2;
const NO_SUCH_NAME: u8 = 3;
const REFUSED: u8 = 5;
const CODES: [(&str, u8); 3] = [("NOERROR", NO_ERROR), ("NXDOMAIN", NO_SUCH_NAME), ("REFUSED", REFUSED)];
const TYPES: [(&str, Type); 8] = [
    ("A", Type::A),
    ("AAAA", Type::Aaaa),
    ("CNAME", Type::Cname),
    ("MX", Type::Mx),
    ("NS", Type::Ns),
    ("PTR", Type::Ptr),
    ("SOA", Type::Soa),
    ("TXT", Type::Txt),
];

/// The check with its config.
#[derive(Clone, Debug)]
pub struct Dns {
    name: Name,
    kind: (&'static str, Type),
    code: u8,
    /// As in the config, and as in a record.
    answer: Option<(String, Data)>,
    authoritative: bool,
}

reasons! {
    /// Reasons for a verdict.
    enum Why of rule: &Dns {
        Expected: "gave the expected answer",
        Serial: "serial {number}",
        NoError: "answered with the unexpected code NOERROR",
        ServerFailure: "answered with the unexpected code SERVFAIL",
        NoSuchName: "answered with the unexpected code NXDOMAIN",
        Refused: "answered with the unexpected code REFUSED",
        OtherCode: "answered with the unexpected code {number}",
        NotAuthoritative: "the answer is not authoritative",
        NoRecord: match &rule.answer {
            Some((text, _)) => format!("the answer has no {} record \"{}\"", rule.kind.0, excerpt(text)),
            None => format!("the answer has no {} record", rule.kind.0),
        },
        Truncated: "the server truncated its answer: it is too large for UDP, or the server limits its rate",
        NotDns: "the reply is not a valid DNS response to the query",
    }
}

/// Reads a key whose value is one of some words, in any case.
fn word<T: Copy>(
    config: &mut Config,
    key: &'static str,
    default: &str,
    words: &[(&'static str, T)],
) -> Result<(&'static str, T), String> {
    let given = config.string(key, default)?;
    words.iter().copied().find(|(word, _)| word.eq_ignore_ascii_case(&given)).ok_or_else(|| {
        let all: Vec<_> = words.iter().map(|(word, _)| *word).collect();
        format!("`{key}` is \"{}\"; it may be {}", excerpt(&given), all.join(", "))
    })
}

fn parse_answer(text: &str, kind: Type) -> Result<Data, String> {
    let (data, expected) = match kind {
        Type::A => (text.parse().ok().map(|ip: Ipv4Addr| Data::Bytes(ip.octets().into())), "an IPv4 address"),
        Type::Aaaa => (text.parse().ok().map(|ip: Ipv6Addr| Data::Bytes(ip.octets().into())), "an IPv6 address"),
        Type::Cname | Type::Mx | Type::Ns | Type::Ptr => (Name::parse(text).map(Data::Name), "a domain name"),
        Type::Soa => (text.parse().ok().map(Data::Serial), "a serial"),
        Type::Txt => return Ok(Data::Bytes(text.into())),
    };
    data.ok_or_else(|| format!("`answer` is \"{}\"; with this `type` it must be {expected}", excerpt(text)))
}

const fn query_id(seed: &Seed) -> [u8; 2] {
    let [high, low, ..] = seed.nonce();
    [high, low]
}

impl Policy for Dns {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let name = config.string("name", ".")?;
        let name = Name::parse(&name).ok_or_else(|| {
            format!("`name` is \"{}\"; it must be a domain name in ASCII, such as \"example.org\"", excerpt(&name))
        })?;

        let kind = word(config, "type", "SOA", &TYPES)?;
        let (_, code) = word(config, "code", "NOERROR", &CODES)?;

        let answer = match config.optional_string("answer")? {
            Some(_) if code != NO_ERROR => return Err("`answer` needs the `code` NOERROR".into()),
            Some(text) => Some((text.clone(), parse_answer(&text, kind.1)?)),
            None => None,
        };
        Ok(Self { name, kind, code, answer, authoritative: config.boolean("authoritative", false)? })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self))
    }
}

impl Check for Dns {
    fn transport(&self) -> Transport {
        Transport::Udp
    }

    fn prepare(&self, seed: &Seed, _now_ms: u64) -> Request {
        let query = message::query(query_id(seed), &self.name, self.kind.1, !self.authoritative);
        Request::send(query).read(message::DATAGRAM_BYTES.into())
    }

    fn judge(&self, reply: &Reply) -> Verdict {
        let Some(response) = Response::parse(&reply.body, query_id(&reply.seed), &self.name, self.kind.1) else {
            return Verdict::failed(Why::NotDns);
        };
        // If this were unknown, a server could stay in the pool without ever answering.
        if response.is_truncated {
            return Verdict::failed(Why::Truncated);
        }

        match response.code {
            code if code == self.code => {}
            NO_ERROR => return Verdict::failed(Why::NoError),
            SERVER_FAILURE => return Verdict::failed(Why::ServerFailure),
            NO_SUCH_NAME => return Verdict::failed(Why::NoSuchName),
            REFUSED => return Verdict::failed(Why::Refused),
            code => return Verdict::failed(Why::OtherCode).value(code.into()),
        }

        if self.authoritative && !response.is_authoritative && response.code != REFUSED {
            return Verdict::failed(Why::NotAuthoritative);
        }

        let is_expected = |data: &&Data| self.answer.as_ref().is_none_or(|(_, expected)| expected == *data);
        match response.answers.iter().find(is_expected) {
            Some(Data::Serial(serial)) => Verdict::passed(Why::Serial).value((*serial).into()),
            None if response.code == NO_ERROR => Verdict::failed(Why::NoRecord),
            Some(Data::Bytes(_) | Data::Name(_)) | None => Verdict::passed(Why::Expected),
        }
    }
}

pingward_sdk::export_check!(Dns);

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]
mod tests;
