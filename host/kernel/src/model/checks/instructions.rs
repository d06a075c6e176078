//! What a component asks of the host beyond one request. See `plugins/reference.md#instructions-for-the-host`.
//!
//! The contract is frozen, so instructions are headers of the request, which the host takes out. A component without
//! them gets one reply to one request. A super of an earlier release sends them to the service, which ignores them.

use super::exchange::{Reply, Request, is_path};

/// Has the name of one of the [`Redirects`].
pub const REDIRECTS: &str = "pingward-redirects";
const PATH: &str = "pingward-path";
const SECOND_PATH: &str = "pingward-second-path";
/// The host adds this header and the next one to replies.
const NOT_FOLLOWED: &str = "pingward-not-followed";
const REPLY: &str = "pingward-reply";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Instructions<'a> {
    pub redirects: Redirects,
    /// Whether the member's URL is requested as it is written, instead of the request's path below it.
    pub is_url_itself: bool,
    /// A path to get after the first reply, from the same address.
    pub second_path: Option<&'a str>,
}

impl<'a> Instructions<'a> {
    /// # Errors
    /// The name of a header with an invalid value.
    pub fn of(request: &'a Request) -> Result<Self, &'a str> {
        let mut instructions = Self::default();
        for (name, value) in &request.headers {
            match name.as_str() {
                REDIRECTS => instructions.redirects = Redirects::parse(value).ok_or(REDIRECTS)?,
                PATH if value == "as-written" => instructions.is_url_itself = true,
                SECOND_PATH if is_path(value) => instructions.second_path = Some(value),
                PATH | SECOND_PATH => return Err(name),
                _ => {}
            }
        }
        Ok(instructions)
    }
}

impl Request {
    /// The headers that are meant for the service.
    pub fn service_headers(&self) -> impl Iterator<Item = &(String, String)> {
        self.headers.iter().filter(|(name, _)| ![REDIRECTS, PATH, SECOND_PATH].contains(&name.as_str()))
    }
}

impl Reply {
    /// Removes the headers with which a service could speak for the host.
    pub fn remove_marks(&mut self) {
        self.headers.retain(|(name, _)| name != NOT_FOLLOWED && name != REPLY);
    }

    pub fn mark_not_followed(&mut self, why: NotFollowed) {
        self.headers.push((NOT_FOLLOWED.into(), why.name().into()));
    }

    pub fn mark_second(&mut self) {
        self.headers.push((REPLY.into(), "second".into()));
    }

    pub fn not_followed(&self) -> Option<NotFollowed> {
        NotFollowed::parse(self.header(NOT_FOLLOWED)?)
    }
}

crate::named_enum! {
    /// The redirects that the host follows.
    #[derive(Default)]
    pub enum Redirects {
        #[default]
        None = "none",
        /// Only from HTTP to HTTPS, at the same host and path.
        ToHttps = "to-https",
        SameHost = "same-host",
        AnyHost = "any-host",
    }
}

impl Redirects {
    /// Whether the host tries to follow a reply with this status, and so does not read its body.
    pub fn apply_to(self, status: u16) -> bool {
        self != Self::None && matches!(status, 301..=303 | 307 | 308)
    }
}

crate::named_enum! {
    /// Why the host has not followed a redirect.
    pub enum NotFollowed {
        Invalid = "invalid",
        LeavesTls = "leaves-tls",
        OtherHost = "other-host",
        /// Only for [`Redirects::ToHttps`].
        OtherUrl = "other-url",
        Credential = "credential",
        TooMany = "too-many",
        Filtered = "filtered",
    }
}
