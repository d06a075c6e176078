//! An operator's token, and when a client sends it.

/// A token, and the requests that carry it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Token {
    Always(String),
    /// If the node refuses the token, the request is repeated without it.
    UnlessRefused(String),
    /// Only in the repetition of a request for which the node has demanded a token.
    OnRequest(String),
}

impl Token {
    /// Holds back a token that the user has not named for this address.
    pub(crate) fn only_on_request(self) -> Self {
        match self {
            Self::UnlessRefused(token) => Self::OnRequest(token),
            Self::Always(_) | Self::OnRequest(_) => self,
        }
    }
}
