//! The texts of the network's first page, and their limits.

use minicbor::{Decode, Encode};

use crate::base::plain;
use crate::model::members::labels::check_key;
use crate::{Feature, Rejection};

pub const TITLE_CHARS: usize = 80;
/// The text is in the row that every command writes, so it is an introduction and no document.
pub const TEXT_CHARS: usize = 1_000;
pub const NOTICE_CHARS: usize = 500;
pub const LINK_CHARS: usize = 200;

/// The texts of the page. An empty one is not set.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Page {
    #[n(0)]
    pub title: String,
    /// May have line breaks.
    #[n(1)]
    pub text: String,
    /// A current announcement, such as a known outage. May have line breaks.
    #[n(2)]
    pub notice: String,
    /// When the notice was last changed, ms since 1970.
    #[n(3)]
    pub notice_ms: u64,
    /// The key of the label by which the page groups nodes.
    #[n(4)]
    pub group_by: String,
    /// The URL of the project's site. It is never empty, so a page without a link has the bytes of earlier levels.
    #[n(5)]
    pub link: Option<String>,
}

impl Page {
    pub(crate) fn texts(&self) -> [(&'static str, &str); 5] {
        [
            ("title", self.title.as_str()),
            ("text", self.text.as_str()),
            ("notice", self.notice.as_str()),
            ("group_by", self.group_by.as_str()),
            ("link", self.link.as_deref().unwrap_or_default()),
        ]
    }

    pub(crate) fn check(&self) -> Result<(), Rejection> {
        let invalid = |name: &str, error: &dyn core::fmt::Display| Rejection::malformed(format!("the {name}: {error}"));
        plain::check_chars(&self.title, TITLE_CHARS).map_err(|error| invalid("title", &error))?;
        for (name, text, longest) in [("text", &self.text, TEXT_CHARS), ("notice", &self.notice, NOTICE_CHARS)] {
            plain::check_chars(&text.replace('\n', " "), longest).map_err(|error| invalid(name, &error))?;
        }

        if let Some(link) = &self.link {
            plain::check_chars(link, LINK_CHARS).map_err(|error| invalid("link", &error))?;
            if !is_web_url(link) {
                return Err(invalid("link", &"expected a URL such as https://example.org/mirrors"));
            }
        }

        if self.group_by.is_empty() {
            return Ok(());
        }
        check_key(&self.group_by).map_err(|error| invalid("label to group by", &error))
    }
}

/// See [`Operation::SetPage`](crate::Operation::SetPage). `None` keeps a text, and an empty one clears it.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct PageChange {
    #[n(0)]
    pub title: Option<String>,
    #[n(1)]
    pub text: Option<String>,
    #[n(2)]
    pub notice: Option<String>,
    #[n(3)]
    pub group_by: Option<String>,
    #[n(4)]
    pub link: Option<String>,
}

impl PageChange {
    /// The newest feature that this change needs. Supers of earlier releases would ignore a link.
    pub const fn feature(&self) -> Feature {
        // A new field must not compile without a decision about its feature.
        let Self { title: _, text: _, notice: _, group_by: _, link } = self;
        if link.is_some() { Feature::PageLink } else { Feature::PageTexts }
    }
}

/// Other schemes could run code in a visitor's browser, and a user name could pass for the host.
fn is_web_url(text: &str) -> bool {
    let Some(("http" | "https", rest)) = text.split_once("://") else { return false };
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
    !host.is_empty() && !host.contains('@') && !text.contains(char::is_whitespace)
}
