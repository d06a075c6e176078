//! What the network's first page tells visitors. These are plain texts, and no rule reads them.

use minicbor::{Decode, Encode};

use crate::base::plain;
use crate::members::labels;
use crate::operator::operate::Decision;
use crate::{ChangeSubject, Effects, Feature, Rejection, Reply, State};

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

impl Page {
    fn texts(&self) -> [(&'static str, &str); 5] {
        [
            ("title", self.title.as_str()),
            ("text", self.text.as_str()),
            ("notice", self.notice.as_str()),
            ("group_by", self.group_by.as_str()),
            ("link", self.link.as_deref().unwrap_or_default()),
        ]
    }

    fn check(&self) -> Result<(), Rejection> {
        let invalid =
            |name: &str, error: &dyn core::fmt::Display| Rejection::Malformed { what: format!("the {name}: {error}") };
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
        labels::check_key(&self.group_by).map_err(|error| invalid("label to group by", &error))
    }
}

impl State {
    pub(crate) fn set_page(
        &mut self,
        change: &PageChange,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let before = self.meta.page.clone().unwrap_or_default();
        let new_or = |new: &Option<String>, old: &String| match new {
            Some(new) => new.replace("\r\n", "\n").trim().into(),
            None => old.clone(),
        };

        let notice = new_or(&change.notice, &before.notice);
        let link = new_or(&change.link, &before.link.clone().unwrap_or_default());
        let page = Page {
            title: new_or(&change.title, &before.title),
            text: new_or(&change.text, &before.text),
            notice_ms: if notice == before.notice { before.notice_ms } else { decision.now_ms },
            notice,
            group_by: new_or(&change.group_by, &before.group_by),
            link: Some(link).filter(|link| !link.is_empty()),
        };
        page.check()?;

        let mut count = 0;
        for ((name, from), (_, to)) in before.texts().into_iter().zip(page.texts()).filter(|(old, new)| old != new) {
            decision.log_change(
                ChangeSubject::Page(name.into()),
                from.replace('\n', " "),
                to.replace('\n', " "),
                effects,
            );
            count += 1;
        }

        self.meta.page = Some(page).filter(|page| page.texts().iter().any(|(_, text)| !text.is_empty()));
        Ok(Reply::Changed { count })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcripts::world::World;
    use crate::{FeatureLevel, Operation, Settings};

    #[test]
    fn each_text_is_set_kept_or_cleared_alone_and_stays_plain() {
        let mut world = World::create(Settings::default(), &[]);
        let mut set = |change: PageChange| {
            let reply = world.operate("", Operation::SetPage(change.into())).reply;
            reply.map(|_| world.state.meta.page.clone().unwrap_or_default())
        };
        let text = |text: &str| Some(String::from(text));

        set(PageChange { title: text(" Mirrors "), text: text("One.\r\nTwo."), ..PageChange::default() }).unwrap();
        let page = set(PageChange { notice: text("The origin is down."), ..PageChange::default() }).unwrap();
        assert_eq!((page.title.as_str(), page.text.as_str(), page.notice_ms > 0), ("Mirrors", "One.\nTwo.", true));

        for invalid in [
            PageChange { title: text("two\nlines"), ..PageChange::default() },
            PageChange { notice: text("\u{1b}[31m"), ..PageChange::default() },
            PageChange { text: Some("x".repeat(TEXT_CHARS + 1)), ..PageChange::default() },
            PageChange { group_by: text("Country"), ..PageChange::default() },
        ] {
            assert!(matches!(set(invalid), Err(Rejection::Malformed { .. })));
        }

        let cleared = set(PageChange { notice: text(""), ..PageChange::default() }).unwrap();
        assert_eq!((cleared.title.as_str(), cleared.notice.as_str()), ("Mirrors", ""));
    }

    #[test]
    fn a_link_is_a_web_url_and_needs_level_eight() {
        let link =
            |url: &str| Operation::SetPage(PageChange { link: Some(url.into()), ..PageChange::default() }.into());
        let mut world = World::at_level(FeatureLevel::SEVEN, Settings::default(), &[]);
        world.operate("", link("https://example.org")).reply.unwrap_err();

        world.raise_level(FeatureLevel::EIGHT);
        world.operate("", link("https://example.org/@team?a#b")).reply.unwrap();
        for invalid in ["example.org", "javascript://a", "https:///a", "https://a.org@b.org", "http://a b"] {
            assert!(matches!(world.operate("", link(invalid)).reply, Err(Rejection::Malformed { .. })), "{invalid}");
        }

        world.operate("", link("")).reply.unwrap();
        assert_eq!(world.state.meta.page, None);
    }
}
