//! Checks a service over HTTP or HTTPS. It requests a page, one of several files with known hashes, or both.
//!
//! | key | default | meaning |
//! |---|---|---|
//! | `tls` | false | use HTTPS |
//! | `statuses` | 200 to 299 | list of the statuses that pass |
//! | `headers` | none | table of further request headers |
//! | `redirects` | `same-host` | the redirects to follow: `none`, `same-host` or `any-host` |
//! | `path` | the member's URL itself | path and query of the page, below that URL |
//! | `method` | `GET`, or `POST` with a `body` | `GET`, `HEAD` or `POST` |
//! | `body` | none | text to send |
//! | `contains` | none | text that the first 64 KiB of the page must contain |
//! | `number` | none | where the page has a number, which becomes the value: `body`, or a JSON pointer |
//! | `max_age` | none | the number, by default the body, is a time of at most this age; the age becomes the value |
//! | `time_after` | none | for `max_age`: text in the first 64 KiB of the page that the time follows |
//! | `chain_id` | none | asks a JSON-RPC node for its chain, which must be this one; its height becomes the value |
//! | `files` | none | table of paths with the SHA-256 of their first 64 KiB |
//!
//! With `files` and a key of the page, each check requests the page and then a file. Both must pass.

mod chain;
mod config;
mod number;
mod search;
mod time;

use pingward_sdk::check::{Check, Limit, REPLY_BYTES, Reply, Request, Seed, Transport, Verdict, excerpt};
use pingward_sdk::{About, Config, Policy, Reasons, reasons};
use sha2::{Digest, Sha256};

use crate::search::Page;

/// How far a time may lie in the future, because the origin's clock differs from the super's. Without a bound, a time
/// far ahead would never become stale.
const MAX_AHEAD: Limit = Limit { us: 300_000_000 };
/// A time that is ahead by up to this many seconds gives no strike. The origin writes it, and the super compares it, so
/// one of their clocks or time zones is the likely cause.
const CLOCK_ERROR_S: i64 = 86_400;
/// How much of a body the host reads if only the status matters. A broken server can send the headers and then nothing.
const START_BYTES: u32 = 1;
/// How much of a body the host reads if it must be a single number.
const NUMBER_BYTES: u32 = 256;
/// How much of a body is searched for a time, unless the config says where it is.
const TIME_BYTES: u32 = 4_096;

/// Headers with instructions for the host.
const REDIRECTS: &str = "pingward-redirects";
const PATH: &str = "pingward-path";
const SECOND_PATH: &str = "pingward-second-path";

/// The check with its config.
#[derive(Clone, Debug)]
pub struct Http {
    tls: bool,
    /// Empty = 200 to 299.
    statuses: Vec<u16>,
    /// False if the config has only `files`. The seed then chooses the path of the request.
    has_page: bool,
    request: Request,
    contains: String,
    number: Option<Source>,
    max_age: Option<Limit>,
    files: Vec<File>,
}

/// Where a page has its number.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Source {
    Body,
    Pointer(String),
    /// A time that follows this text.
    After(String),
    /// The height of a node that must follow the chain with this ID.
    Chain(i64),
}

#[derive(Clone, Debug)]
struct File {
    /// Position in [`Http::files`].
    index: u16,
    path: String,
    sha256: [u8; 32],
}

reasons! {
    /// Reasons for a verdict. Those of the files follow them.
    enum Why of rule: &Http {
        Status: "answered {number}",
        Redirect: "answered {number}, a redirect, which this check does not follow",
        Compressed: "the body is compressed, although the request did not ask for that",
        NoText: format!("the body lacks {}", rule.required_text()),
        NoTextAtStart: format!("the first 64 KiB of the body lack {}", rule.required_text()),
        NoNumber: rule.no_number_text(),
        Number: "reported {number}",
        Age: rule.max_age.map_or("{seconds} behind".into(), |limit| format!("{{seconds}} behind, limit {limit}")),
        Ahead: format!("the time is {{seconds}} in the future, limit {MAX_AHEAD}"),
        OtherChain: rule.other_chain_text(),
        WebPage: "serves a web page instead of a time",
        ToOtherHost: "answered {number}, a redirect to another host",
        ToPlainHttp: "answered {number}, a redirect from HTTPS to HTTP",
        ToFiltered: "answered {number}, a redirect to an address or port that the super may not check",
        WithCredential: "answered {number}, a redirect that would send the credential to another host",
        Endless: "answered {number}, a redirect in a loop or in too long a chain",
        ToNowhere: "answered {number}, a redirect without a valid target",
        OtherEncoding: "the body is not UTF-8, so the check cannot find the required text",
    }
}

/// A reason that names a file, so that the node's owner knows which one to repair.
#[derive(Clone, Copy, Debug)]
struct FileReason {
    file: u16,
    kind: FileVerdict,
}

#[derive(Clone, Copy, Debug)]
enum FileVerdict {
    Status,
    WrongHash,
    WrongHashAtStart,
}

impl File {
    /// In the order of [`FileVerdict`].
    fn reason_texts(&self) -> [String; 3] {
        let path = excerpt(&self.path);
        [
            format!("answered {{number}} for {path}"),
            format!("{path} has another SHA-256"),
            format!("the first 64 KiB of {path} have another SHA-256"),
        ]
    }

    const fn reason(&self, kind: FileVerdict) -> FileReason {
        FileReason { file: self.index, kind }
    }
}

impl Reasons for FileReason {
    fn place(self) -> u16 {
        Why::OtherEncoding.place() + 1 + self.file * 3 + self.kind as u16
    }
}

impl Http {
    fn required_text(&self) -> String {
        if self.contains.is_empty() { "the required text".into() } else { format!("\"{}\"", excerpt(&self.contains)) }
    }

    fn no_number_text(&self) -> String {
        let what = if self.max_age.is_some() { "a time" } else { "a number" };
        match &self.number {
            Some(Source::Pointer(pointer)) => format!("the body is not JSON with {what} at {}", excerpt(pointer)),
            Some(Source::After(marker)) => {
                format!("the first 64 KiB of the body have no time after \"{}\"", excerpt(marker))
            }
            Some(Source::Chain(_)) => "the body lacks the results of eth_blockNumber and eth_chainId; allow both, \
                                       and batches of requests"
                .into(),
            Some(Source::Body) if self.max_age.is_some() => "serves a file without a readable time".into(),
            Some(Source::Body) | None => "the body is not a number".into(),
        }
    }

    fn other_chain_text(&self) -> String {
        match self.number {
            Some(Source::Chain(id)) => format!("follows another chain: its chain ID is {{number}}, and must be {id}"),
            Some(Source::Body | Source::Pointer(_) | Source::After(_)) | None => "follows another chain".into(),
        }
    }

    fn request_for(&self, file: Option<&File>) -> Request {
        let request = self.request.clone().read(self.reply_bytes());
        match file {
            None => request,
            Some(file) if self.has_page => request.header(SECOND_PATH, &file.path),
            Some(file) => Request { path: file.path.clone(), ..request },
        }
    }

    /// The host reads no more than the verdict needs.
    fn reply_bytes(&self) -> u32 {
        match self.number {
            _ if !self.contains.is_empty() || !self.files.is_empty() => REPLY_BYTES,
            Some(Source::Pointer(_) | Source::After(_) | Source::Chain(_)) => REPLY_BYTES,
            Some(Source::Body) if self.max_age.is_some() => TIME_BYTES,
            Some(Source::Body) => NUMBER_BYTES,
            None => START_BYTES,
        }
    }

    fn accepts(&self, status: u16) -> bool {
        if self.statuses.is_empty() { (200..300).contains(&status) } else { self.statuses.contains(&status) }
    }

    /// Judges the body of a page. `status` is the verdict if the config asks for no number.
    fn judge_page(&self, reply: &Reply, status: Verdict) -> Verdict {
        if !reply.contains(&self.contains) {
            let why = match reply.truncated {
                _ if is_hidden_by_encoding(&self.contains, &reply.body) => Why::OtherEncoding,
                true => Why::NoTextAtStart,
                false => Why::NoText,
            };
            return wrong_body(reply, Verdict::failed(why));
        }

        let judge_text = |text| match self.max_age {
            None => Some(Verdict::passed(Why::Number).value(number::integer(number::unquote(text))?)),
            Some(limit) => {
                Some(judge_age(Page { bytes: str::as_bytes(text), is_cut: false }.find_time()?, reply, limit))
            }
        };

        let verdict = match &self.number {
            None => return status,
            Some(Source::Body) if self.max_age.is_some() => self.judge_time(reply, TIME_BYTES, |page| page.find_time()),
            Some(Source::After(marker)) => self.judge_time(reply, REPLY_BYTES, |page| page.time_after(marker)),
            Some(Source::Body) => reply.text().filter(|_| !reply.truncated).and_then(judge_text),
            Some(Source::Pointer(pointer)) => reply.json(pointer).and_then(judge_text),
            Some(Source::Chain(id)) => chain::judge(reply, *id),
        };

        verdict.unwrap_or_else(|| wrong_body(reply, Verdict::failed(self.why_no_number(reply))))
    }

    /// A parked domain answers every request with a web page.
    fn why_no_number(&self, reply: &Reply) -> Why {
        if let Some(Source::After(marker)) = &self.number
            && is_hidden_by_encoding(marker, &reply.body)
        {
            return Why::OtherEncoding;
        }

        let expects_time_file = self.max_age.is_some() && self.number == Some(Source::Body);
        if expects_time_file && search::is_web_page(&reply.body) { Why::WebPage } else { Why::NoNumber }
    }

    /// Judges the time that `find` returns for the first bytes of the body.
    fn judge_time(&self, reply: &Reply, bytes: u32, find: impl Fn(Page<'_>) -> Option<i64>) -> Option<Verdict> {
        let read = reply.body.get(..bytes as usize).unwrap_or(&reply.body);
        let is_cut = reply.truncated || read.len() < reply.body.len();
        let time = find(Page { bytes: read, is_cut })?;
        Some(judge_age(time, reply, self.max_age?))
    }
}

/// Whether a body may have a text in another encoding than UTF-8. Only UTF-16 changes the letters of ASCII.
fn is_hidden_by_encoding(text: &str, body: &[u8]) -> bool {
    let is_utf16 = matches!(body, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, b'<', ..] | [b'<', 0, ..]);
    // A body that was read in part can end within a character.
    is_utf16 || !text.is_ascii() && str::from_utf8(body).is_err_and(|error| error.error_len().is_some())
}

fn why_not_followed(reply: &Reply) -> Why {
    match reply.header("pingward-not-followed") {
        Some("other-host") => Why::ToOtherHost,
        Some("leaves-tls") => Why::ToPlainHttp,
        Some("filtered") => Why::ToFiltered,
        Some("credential") => Why::WithCredential,
        Some("too-many") => Why::Endless,
        Some("invalid") => Why::ToNowhere,
        Some(_) | None => Why::Redirect,
    }
}

const fn is_redirect(status: u16) -> bool {
    matches!(status, 301..=303 | 307 | 308)
}

fn judge_age(time: i64, reply: &Reply, limit: Limit) -> Verdict {
    // The age counts from the request, so that a slow reply does not look older.
    let age = ((reply.sent_us / 1_000_000) as i64).saturating_sub(time);
    if age < -MAX_AHEAD.us / 1_000_000 {
        let verdict = if age < -CLOCK_ERROR_S { Verdict::failed(Why::Ahead) } else { Verdict::unknown(Why::Ahead) };
        return verdict.value(age.saturating_neg());
    }
    Verdict::passed_if(age <= limit.us / 1_000_000, Why::Age).value(age.max(0))
}

/// The verdict on a body that is not as expected. If it is compressed, that is the more useful reason. The header alone
/// is no failure: some servers send it with every `.gz` file.
fn wrong_body(reply: &Reply, verdict: Verdict) -> Verdict {
    match reply.header("content-encoding").map(str::trim_ascii) {
        Some(name) if !name.is_empty() && !name.eq_ignore_ascii_case("identity") => Verdict::failed(Why::Compressed),
        Some(_) | None => verdict,
    }
}

impl Policy for Http {
    fn configure(config: &mut Config) -> Result<Self, String> {
        config::read(config)
    }

    fn about(&self) -> About {
        let mut texts = Why::texts(self);
        texts.extend(self.files.iter().flat_map(File::reason_texts));
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(texts)
    }
}

impl Check for Http {
    fn transport(&self) -> Transport {
        if self.tls { Transport::Https } else { Transport::Http }
    }

    fn prepare(&self, seed: &Seed, _now_ms: u64) -> Request {
        self.request_for(seed.choose(&self.files))
    }

    fn judge(&self, reply: &Reply) -> Verdict {
        let is_file = !self.has_page || reply.header("pingward-reply") == Some("second");
        let file = reply.seed.choose(&self.files).filter(|_| is_file);
        let is_accepted = self.accepts(reply.status);
        let status = match file {
            _ if !is_accepted && is_redirect(reply.status) => Verdict::failed(why_not_followed(reply)),
            Some(file) => Verdict::passed_if(is_accepted, file.reason(FileVerdict::Status)),
            None => Verdict::passed_if(is_accepted, Why::Status),
        };
        let status = status.value(reply.status.into());

        match file {
            _ if !is_accepted => status,
            None => self.judge_page(reply, status),
            Some(file) if Sha256::digest(&reply.body) == file.sha256 => status,
            Some(file) => {
                let kind = if reply.truncated { FileVerdict::WrongHashAtStart } else { FileVerdict::WrongHash };
                wrong_body(reply, Verdict::failed(file.reason(kind)))
            }
        }
    }
}

pingward_sdk::export_check!(Http);

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]
mod tests;
