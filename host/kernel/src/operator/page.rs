//! What the network's first page tells visitors. These are plain texts, and no rule reads them.

use alloc::format;
use alloc::string::String;

use minicbor::{Decode, Encode};

use crate::base::plain;
use crate::members::labels;
use crate::operator::operate::Decision;
use crate::{ChangeSubject, Effects, Rejection, Reply, State};

pub const TITLE_CHARS: usize = 80;
/// The text is in the row that every command writes, so it is an introduction and no document.
pub const TEXT_CHARS: usize = 1_000;
pub const NOTICE_CHARS: usize = 500;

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
}

impl Page {
    fn texts(&self) -> [(&'static str, &String); 4] {
        [("title", &self.title), ("text", &self.text), ("notice", &self.notice), ("group_by", &self.group_by)]
    }

    fn check(&self) -> Result<(), Rejection> {
        let invalid =
            |name: &str, error: &dyn core::fmt::Display| Rejection::Malformed { what: format!("the {name}: {error}") };
        plain::check_chars(&self.title, TITLE_CHARS).map_err(|error| invalid("title", &error))?;
        for (name, text, longest) in [("text", &self.text, TEXT_CHARS), ("notice", &self.notice, NOTICE_CHARS)] {
            plain::check_chars(&text.replace('\n', " "), longest).map_err(|error| invalid(name, &error))?;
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
        fx: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let before = self.meta.page.clone().unwrap_or_default();
        let new_or = |new: &Option<String>, old: &String| {
            new.as_ref().map_or_else(|| old.clone(), |new| new.replace("\r\n", "\n").trim().into())
        };
        let notice = new_or(&change.notice, &before.notice);
        let page = Page {
            title: new_or(&change.title, &before.title),
            text: new_or(&change.text, &before.text),
            notice_ms: if notice == before.notice { before.notice_ms } else { decision.now_ms },
            notice,
            group_by: new_or(&change.group_by, &before.group_by),
        };
        page.check()?;
        let mut count = 0;
        for ((name, from), (_, to)) in before.texts().into_iter().zip(page.texts()).filter(|(old, new)| old != new) {
            decision.log_change(ChangeSubject::Page(name.into()), from.replace('\n', " "), to.replace('\n', " "), fx);
            count += 1;
        }
        self.meta.page = Some(page).filter(|page| page.texts().iter().any(|(_, text)| !text.is_empty()));
        Ok(Reply::Changed { count })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripts::world::World;
    use crate::{Operation, Settings};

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
}
