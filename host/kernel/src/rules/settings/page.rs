//! What the network's first page tells visitors. These are plain texts, and no rule reads them.

use crate::model::settings::page::{Page, PageChange};
use crate::{ChangeSubject, Decision, Effects, Rejection, Reply, State};

impl State {
    pub(crate) fn set_page(
        &mut self,
        change: &PageChange,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let before = self.settings.page.clone().unwrap_or_default();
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

        let has_text = page.texts().iter().any(|(_, text)| !text.is_empty());
        self.settings.set_page(has_text.then_some(page));
        Ok(Reply::Changed { count })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::settings::page::TEXT_CHARS;
    use crate::transcripts::world::World;
    use crate::{FeatureLevel, Operation, Settings};

    #[test]
    fn each_text_is_set_kept_or_cleared_alone_and_stays_plain() {
        let mut world = World::create(Settings::default(), &[]);
        let mut set = |change: PageChange| {
            let reply = world.operate("", Operation::SetPage(change.into())).reply;
            reply.map(|_| world.state.settings.page.clone().unwrap_or_default())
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
        assert_eq!(world.state.settings.page, None);
    }
}
