//! The interface between the host and a check component: requests, replies, and the calls with their validation.

use minicbor::{Decode, Encode};
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};

use super::instructions::Instructions;
use super::result::{CheckOutcome, HostReason, Verdict};
use crate::model::policies::{Description, Evaluation, Fault, FaultKind, LogLine, Policy};

/// The time limit of a check where no round shortens it, ms. pacman waits this long, and apt and dnf longer.
pub const CLIENT_TIMEOUT_MS: u64 = 10_000;
/// Most bytes of a reply's body that the host reads.
pub const REPLY_BYTES: u32 = 64 << 10;
/// Most bytes of all texts and bytes of a request.
pub const REQUEST_BYTES: usize = 4 << 10;
/// Most seeds or replies in one call.
pub const BATCH_CHECKS: usize = 256;
/// Most bytes of replies in one call.
pub const BATCH_BYTES: usize = 1 << 20;

/// Headers that decide where a request goes and how its reply is framed.
const HOST_HEADERS: [&str; 7] =
    ["host", "connection", "content-length", "transfer-encoding", "upgrade", "expect", "accept-encoding"];

/// The random bytes from which a component builds a request.
pub type Seed = [u8; 32];

crate::named_enum! {
    /// How the host carries a check. The numbers are those of the WIT.
    #[derive(Encode, Decode)]
    #[cbor(index_only)]
    pub enum Transport {
        #[n(0)]
        Http = "http",
        #[n(1)]
        Https = "https",
        #[n(2)]
        Tcp = "tcp",
        #[n(3)]
        Tls = "tls",
        #[n(4)]
        Udp = "udp",
    }
}

impl Transport {
    /// Whether requests have a method, a path and headers.
    pub const fn is_http(self) -> bool {
        matches!(self, Self::Http | Self::Https)
    }

    pub const fn has_tls(self) -> bool {
        matches!(self, Self::Https | Self::Tls)
    }
}

/// One exchange that a component asks for. `wit/check/check.wit` describes the fields.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Request {
    pub method: String,
    pub path: String,
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
    pub reply_bytes: u32,
    pub reply_end: Vec<u8>,
}

impl Request {
    /// What is wrong with the request for this transport; `None` if the host can send it.
    fn flaw(&self, transport: Transport) -> Option<String> {
        let texts = self.method.len() + self.path.len() + header_bytes(&self.headers);
        if texts + self.body.len() + self.reply_end.len() > REQUEST_BYTES {
            return Some(format!("it has more than {REQUEST_BYTES} bytes"));
        }
        if self.reply_bytes > REPLY_BYTES {
            return Some(format!("reply-bytes is above {REPLY_BYTES}"));
        }

        if !transport.is_http() {
            if texts > 0 {
                return Some("only HTTP and HTTPS have a method, a path and headers".into());
            }
            return None;
        }

        if !["GET", "HEAD", "POST"].contains(&self.method.as_str()) {
            return Some("the method must be GET, HEAD or POST".into());
        }
        if let Err(header) = Instructions::of(self) {
            return Some(format!("the header `{header}` has an invalid value"));
        }
        if !is_path(&self.path) {
            return Some("the path must begin with `/`, and be percent-encoded".into());
        }

        self.headers.iter().find_map(|(name, value)| {
            let is_name = !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b));
            if !is_name || !crate::model::members::is_printable(value, REQUEST_BYTES) {
                return Some("a header has an invalid name, or a value that is not printable ASCII".into());
            }
            let reserved = HOST_HEADERS.iter().find(|own| own.eq_ignore_ascii_case(name))?;
            Some(format!("the host sets the header `{reserved}` itself"))
        })
    }
}

/// The bytes that [`is_path`] refuses.
pub(crate) const NOT_IN_PATH: &AsciiSet = &CONTROLS.add(b' ').add(b'#').add(b'<').add(b'>').add(b'`');
/// The bytes that have a special meaning in some part of a URL.
pub(crate) const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub(super) fn is_path(path: &str) -> bool {
    path.starts_with('/') && is_plain(path, NOT_IN_PATH)
}

/// Whether a text is ASCII, and has none of these bytes.
pub(super) fn is_plain(text: &str, escaped: &'static AsciiSet) -> bool {
    utf8_percent_encode(text, escaped).map(str::len).sum::<usize>() == text.len()
}

/// The answer of a service. `wit/check/check.wit` describes the fields.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Reply {
    pub seed: Seed,
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
    pub truncated: bool,
    pub sent_us: u64,
    pub received_us: u64,
}

impl Reply {
    /// The value of the first header with this name, which is in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    /// Size of its headers and body, bytes.
    pub fn bytes(&self) -> usize {
        header_bytes(&self.headers) + self.body.len()
    }
}

fn header_bytes(headers: &[(String, String)]) -> usize {
    headers.iter().map(|(name, value)| name.len() + value.len()).sum()
}

/// Calls `prepare` with at most [`BATCH_CHECKS`] seeds, and checks that the host can send every request.
pub fn prepare(check: &dyn Policy, config: &str, now_ms: u64, seeds: &[Seed]) -> Evaluation<Vec<Request>> {
    let run = check.prepare_checks(config, now_ms, seeds);
    let result = run.result.and_then(|requests| {
        check_count("requests", requests.len(), seeds.len())?;
        let transport = check.description().transport.unwrap_or(Transport::Tcp);
        match requests.iter().find_map(|request| request.flaw(transport)) {
            Some(flaw) => Err(Fault::new(FaultKind::Code, &format!("a request is invalid: {flaw}"))),
            None => Ok(requests),
        }
    });
    Evaluation { result, fuel: run.fuel, log: run.log }
}

/// Calls the component's export `judge` once, with at most [`BATCH_CHECKS`] replies and [`BATCH_BYTES`], and
/// checks the verdicts.
pub fn grade(check: &dyn Policy, config: &str, replies: &[Reply]) -> Evaluation<Vec<Verdict>> {
    let run = check.grade_replies(config, replies);
    let result = run.result.and_then(|verdicts| {
        check_count("verdicts", verdicts.len(), replies.len())?;
        verdicts.iter().try_for_each(|verdict| check_reason(verdict.reason, check.description()))?;
        Ok(verdicts)
    });
    Evaluation { result, fuel: run.fuel, log: run.log }
}

/// The verdicts on a batch of replies.
#[derive(Clone, Debug, Default)]
pub struct Grades {
    /// One for each reply.
    pub verdicts: Vec<Verdict>,
    /// The first fault that a single reply caused.
    pub fault: Option<Fault>,
    pub log: Vec<LogLine>,
}

/// Like [`grade`], but after a fault it grades each reply alone, so that one member's reply cannot void the checks of
/// others. It stops repeating when `has_time` returns false.
pub fn grade_each(check: &dyn Policy, config: &str, replies: &[Reply], mut has_time: impl FnMut() -> bool) -> Grades {
    let run = grade(check, config, replies);
    let mut graded = Grades { log: run.log, ..Grades::default() };
    let batch_fault = match run.result {
        Ok(verdicts) => return Grades { verdicts, ..graded },
        Err(fault) => fault,
    };

    for reply in replies.chunks(1) {
        let result = match replies.len() {
            1 => Err(batch_fault.clone()),
            _ if has_time() => grade(check, config, reply).result,
            _ => Ok(Vec::from([HostReason::Busy.into()])),
        };
        match result {
            Ok(verdicts) => graded.verdicts.extend(verdicts),
            Err(fault) => {
                graded.verdicts.push(HostReason::Fault.into());
                graded.fault.get_or_insert(fault);
            }
        }
    }
    graded
}

/// Voids the failures among the `verdicts` on these replies that pass if the clock is moved by one of `offsets_ms`.
pub fn void_failures_by_clock(
    check: &dyn Policy,
    config: &str,
    replies: &[Reply],
    verdicts: &mut [Verdict],
    offsets_ms: &[i64],
) {
    for offset_ms in offsets_ms {
        let shift = |us: u64| us.saturating_add_signed(offset_ms.saturating_mul(1_000));
        let shifted = |reply: &Reply| Reply {
            sent_us: shift(reply.sent_us),
            received_us: shift(reply.received_us),
            ..reply.clone()
        };

        let failed = verdicts.iter_mut().zip(replies).filter(|(verdict, _)| verdict.outcome == CheckOutcome::Failed);
        let (failed, replies): (Vec<_>, Vec<_>) = failed.map(|(verdict, reply)| (verdict, shifted(reply))).unzip();
        if failed.is_empty() {
            return;
        }

        for (verdict, again) in failed.into_iter().zip(grade(check, config, &replies).result.unwrap_or_default()) {
            if again.outcome == CheckOutcome::Passed {
                *verdict = HostReason::TimeJumped.into();
            }
        }
    }
}

fn check_count(what: &str, found: usize, expected: usize) -> Result<(), Fault> {
    if found == expected {
        return Ok(());
    }
    Err(Fault::new(FaultKind::Length, &format!("the number of {what} is {found}, and must be {expected}")))
}

fn check_reason(reason: u16, description: &Description) -> Result<(), Fault> {
    let known = description.reasons.len();
    if usize::from(reason) <= known {
        return Ok(());
    }
    Err(Fault::new(FaultKind::Code, &format!("a verdict has the reason {reason}, but the description lists {known}")))
}
